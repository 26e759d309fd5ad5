package transport

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"net"
	"net/url"
	"strings"
	"time"

	"github.com/hessonite/kv/internal/auth/secret"
)

// This file makes TLS of a list of secrets, and explains the handshakes that fail under it.

// secretTLS returns mutual TLS among the processes that have one of the keys. This process draws a
// key of its own, and signs a certificate for it with the first. Nothing depends on a clock.
func secretTLS(keys []secret.Key, name *url.URL) (*tls.Config, error) {
	from := time.Unix(0, 0)
	until := time.Date(9999, 12, 31, 23, 59, 59, 0, time.UTC)
	authorities := make([]*x509.Certificate, len(keys))
	trusted := x509.NewCertPool()
	for i, key := range keys {
		template := &x509.Certificate{Subject: pkix.Name{CommonName: key.Name()},
			NotBefore: from, NotAfter: until,
			IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign}
		authority, err := sign(template, key.Authority(), template, key.Authority())
		if err != nil {
			return nil, err
		}
		authorities[i] = authority
		trusted.AddCert(authority)
	}
	_, own, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		return nil, err
	}
	template := &x509.Certificate{URIs: []*url.URL{name}, NotBefore: from, NotAfter: until}
	leaf, err := sign(template, own, authorities[0], keys[0].Authority())
	if err != nil {
		return nil, err
	}
	c := mutualTLS(tls.Certificate{Certificate: [][]byte{leaf.Raw}, PrivateKey: own, Leaf: leaf},
		trusted)
	c.Time = func() time.Time { return from.Add(time.Hour) }
	return c, nil
}

func sign(
	template *x509.Certificate, key ed25519.PrivateKey, by *x509.Certificate, byKey ed25519.PrivateKey,
) (*x509.Certificate, error) {
	der, err := x509.CreateCertificate(rand.Reader, template, by, key.Public(), byKey)
	if err != nil {
		return nil, err
	}
	return x509.ParseCertificate(der)
}

// dialWithSecret performs the dialling end's TLS handshake, under a configuration of its own.
func (t *tcpTransport) dialWithSecret(
	ctx context.Context, raw net.Conn, c *tls.Config,
) (*tls.Conn, error) {
	// In TLS 1.3 a dialler finishes before the peer has judged it. But the peer's request names the
	// secrets that it accepts. It gets the certificate anyway, so that its log names this secret.
	var refusal error
	c.GetClientCertificate = func(r *tls.CertificateRequestInfo) (*tls.Certificate, error) {
		if r.SupportsCertificate(&c.Certificates[0]) != nil {
			var accepted []string
			for _, name := range r.AcceptableCAs {
				accepted = append(accepted, secret.FingerprintIn(string(name)))
			}
			refusal = withKind(ErrSecret, "it accepts only the secret %.200s, and this end dials with "+
				"%s: %s", strings.Join(accepted, " and "), t.secrets.Keys[0].Fingerprint, sameSecret)
		}
		return &c.Certificates[0], nil
	}
	conn := tls.Client(raw, c)
	err := conn.HandshakeContext(ctx)
	if errors.As(err, new(tls.RecordHeaderError)) {
		return nil, withKind(ErrSecret, "it has no secret, and this end dials with %s: %s; "+
			"until all have it, put %s first in the list",
			t.secrets.Keys[0].Fingerprint, sameSecret, secret.Plaintext)
	}
	if err != nil {
		return nil, t.explainSecret(err)
	}
	return conn, refusal
}

// explainSecret returns the cause of a failed TLS handshake in terms of secrets, if this end has
// one and the cause lies there. Otherwise it returns err.
func (t *tcpTransport) explainSecret(err error) error {
	if len(t.secrets.Keys) == 0 {
		return err
	}
	if e, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		theirs := "certificates in place of a secret"
		issuer := e.UnverifiedCertificates[0].Issuer.CommonName
		if fingerprint := secret.FingerprintIn(issuer); fingerprint != "" {
			theirs = "the secret " + fingerprint
		}
		return withKind(ErrSecret, "it uses %s, and this end accepts only %s: %s",
			theirs, t.secrets.Fingerprints(), sameSecret)
	}
	if e, ok := errors.AsType[*net.OpError](err); ok && e.Err.Error() == errBadCertificate {
		return withKind(ErrSecret, "it refuses this end, which uses the secret %s: unless it "+
			"looked for another node, %s", t.secrets.Keys[0].Fingerprint, sameSecret)
	}
	return err
}

// errBadCertificate is the text of the alert by which a dialler refuses a certificate. Its type is
// not exported. A test notices if the text changes.
const errBadCertificate = "tls: bad certificate"
