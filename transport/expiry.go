package transport

import (
	"crypto/tls"
	"crypto/x509"
	"slices"
	"time"
)

// expiry returns Stats.CertificateExpires for a configuration.
func expiry(c *tls.Config) (first time.Time) {
	if choosesCertificate(c) {
		return time.Time{}
	}
	for _, own := range c.Certificates {
		shown, err := x509.ParseCertificates(slices.Concat(own.Certificate...))
		if err != nil || len(shown) == 0 {
			continue
		}
		if end := trustedUntil(shown, c.RootCAs); first.IsZero() || end.Before(first) {
			first = end
		}
	}
	return first
}

// trustedUntil returns when the last chain ends that leads from a certificate to an authority.
// There are several while an authority is being renewed. If there is none, it goes by the
// certificates that the node shows.
func trustedUntil(shown []*x509.Certificate, authorities *x509.CertPool) time.Time {
	o := x509.VerifyOptions{Roots: authorities, Intermediates: x509.NewCertPool(),
		KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny}}
	for _, cert := range shown[1:] {
		o.Intermediates.AddCert(cert)
	}
	// The second time finds an authority that has expired already.
	for _, o.CurrentTime = range []time.Time{time.Now(), shown[0].NotBefore} {
		if chains, err := shown[0].Verify(o); err == nil {
			return chainEnd(slices.MaxFunc(chains, func(a, b []*x509.Certificate) int {
				return chainEnd(a).Compare(chainEnd(b))
			}))
		}
	}
	return chainEnd(shown)
}

func chainEnd(chain []*x509.Certificate) time.Time {
	return slices.MinFunc(chain, func(a, b *x509.Certificate) int {
		return a.NotAfter.Compare(b.NotAfter)
	}).NotAfter
}
