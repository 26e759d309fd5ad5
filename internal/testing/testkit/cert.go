package testkit

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"testing"
	"time"
)

// Authority signs certificates. One without Cert signs each certificate with that one's own key.
type Authority struct {
	Cert *x509.Certificate
	Key  *ecdsa.PrivateKey
}

// CertChange alters a certificate before it is signed.
type CertChange = func(*x509.Certificate)

// NewAuthority returns an authority whose certificate is signed by another, or by itself if by is
// nil. That certificate is also good for either end of a connection.
func NewAuthority(t testing.TB, name string, by *Authority, changes ...CertChange) *Authority {
	t.Helper()
	if by == nil {
		by = &Authority{}
	}
	cert, key := by.Issue(t, append([]CertChange{func(c *x509.Certificate) {
		c.Subject.CommonName = name
		c.IsCA = true
		c.BasicConstraintsValid = true
		c.KeyUsage, c.ExtKeyUsage = x509.KeyUsageCertSign, nil
	}}, changes...)...)
	return &Authority{cert, key}
}

// Issue signs a certificate for a new key. Unless changed, it has no names, and is good for both
// ends of a connection from an hour ago until a year from now.
func (a *Authority) Issue(t testing.TB, changes ...CertChange) (*x509.Certificate, *ecdsa.PrivateKey) {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	Must(t, err)
	c := &x509.Certificate{
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
		NotBefore:   time.Now().Add(-time.Hour), NotAfter: time.Now().AddDate(1, 0, 0),
	}
	for _, change := range changes {
		change(c)
	}
	return a.Sign(t, c, key), key
}

// Sign signs a template for a key. A template without a serial number gets a random one.
func (a *Authority) Sign(t testing.TB, c *x509.Certificate, k *ecdsa.PrivateKey) *x509.Certificate {
	t.Helper()
	if a.Cert == nil {
		a = &Authority{c, k}
	}
	der, err := x509.CreateCertificate(rand.Reader, c, a.Cert, &k.PublicKey, a.Key)
	Must(t, err)
	cert, err := x509.ParseCertificate(der)
	Must(t, err)
	return cert
}

// Pool returns a new pool that trusts only this authority.
func (a *Authority) Pool() *x509.CertPool {
	pool := x509.NewCertPool()
	pool.AddCert(a.Cert)
	return pool
}

// PEM encodes certificates as one file.
func PEM(certs ...*x509.Certificate) (b []byte) {
	for _, c := range certs {
		b = append(b, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Raw})...)
	}
	return b
}

// KeyPEM encodes a private key as a file in PKCS #8.
func KeyPEM(t testing.TB, key any) []byte {
	t.Helper()
	der, err := x509.MarshalPKCS8PrivateKey(key)
	Must(t, err)
	return pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der})
}
