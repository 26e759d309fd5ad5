package certfile

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"time"
)

// refused says why a peer that trusts these authorities would refuse the certificate now, for any
// of these usages. It returns nil if the peer would accept it.
func refused(c *tls.Certificate, trusted *x509.CertPool, usages []x509.ExtKeyUsage, now time.Time) error {
	if err := outOfTime(c.Leaf, now); err != nil {
		return err
	}
	o := x509.VerifyOptions{Roots: trusted, Intermediates: x509.NewCertPool(), CurrentTime: now}
	for _, der := range c.Certificate[1:] {
		if cert, err := x509.ParseCertificate(der); err == nil { // always: it was parsed before
			o.Intermediates.AddCert(cert)
		}
	}
	for _, usage := range usages {
		o.KeyUsages = []x509.ExtKeyUsage{usage}
		if _, err := c.Leaf.Verify(o); err != nil {
			return explain(err, usage)
		}
	}
	return nil
}

func outOfTime(c *x509.Certificate, now time.Time) error {
	switch {
	case now.Before(c.NotBefore):
		return fmt.Errorf("it is not valid before %s: wait, or correct the clock of this machine",
			c.NotBefore.Format(time.RFC3339))
	case now.After(c.NotAfter):
		return fmt.Errorf("it expired at %s: issue a new one, or correct the clock of this machine",
			c.NotAfter.Format(time.RFC3339))
	}
	return nil
}

// explain adds to a verification error what to do about it.
func explain(err error, usage x509.ExtKeyUsage) error {
	var invalid x509.CertificateInvalidError
	var unknown x509.UnknownAuthorityError
	switch {
	case errors.As(err, &unknown) && unknown.Cert != nil:
		return fmt.Errorf("no authority that is trusted here has signed it, nor %q: "+
			"if that is an intermediate one, put its certificate behind the node's; "+
			"if it is a new one, add it to the trusted ones on all hosts first", unknown.Cert.Issuer)
	case errors.As(err, &invalid) && invalid.Reason == x509.IncompatibleUsage:
		name := "serverAuth"
		if usage == x509.ExtKeyUsageClientAuth {
			name = "clientAuth"
		}
		return fmt.Errorf("its extended key usage lacks %s: issue one with serverAuth and clientAuth", name)
	case errors.As(err, &invalid) && invalid.Reason == x509.Expired && invalid.Cert != nil:
		return fmt.Errorf("the certificate of its authority %q is valid only from %s to %s: renew it",
			invalid.Cert.Subject, invalid.Cert.NotBefore.Format(time.RFC3339),
			invalid.Cert.NotAfter.Format(time.RFC3339))
	}
	return err
}
