package main

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"net/http"
	"time"

	"github.com/caddyserver/certmagic"
	"go.uber.org/zap"

	"github.com/hessonite/kv/contrib/kvcertmagic"
)

const domain = "shop.test"

// withCertmagic shares certificates among the hosts. It contacts nobody else: the issuer is the
// only one, and OCSP and ARI are off. A real service keeps the defaults of those three.
func withCertmagic(h host, issuer certmagic.Issuer) (magic *certmagic.Config, stop func()) {
	same := func(certmagic.Certificate) (*certmagic.Config, error) { return magic, nil }
	log := zap.NewNop()
	cache := certmagic.NewCache(certmagic.CacheOptions{GetConfigForCert: same, Logger: log})
	magic = certmagic.New(cache, certmagic.Config{
		Storage:    kvcertmagic.New(h.Node(), "shop"),
		Issuers:    []certmagic.Issuer{issuer},
		OCSP:       certmagic.OCSPConfig{DisableStapling: true},
		DisableARI: true,
		Logger:     log,
	})
	return magic, cache.Stop
}

// showCertificate obtains the certificate if no host has yet, and shows its serial number.
func showCertificate(magic *certmagic.Config) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		var cert *tls.Certificate
		err := magic.ManageSync(r.Context(), []string{domain})
		if err == nil {
			hello := &tls.ClientHelloInfo{ServerName: domain}
			cert, err = magic.GetCertificateWithContext(r.Context(), hello)
		}
		if err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
			return
		}
		fmt.Fprintf(w, "serial %x\n", cert.Leaf.SerialNumber)
	}
}

// localIssuer stands in for an authority such as Let's Encrypt. Nobody trusts its certificates.
type localIssuer struct{}

func (localIssuer) IssuerKey() string { return "local" }

func (localIssuer) Issue(
	_ context.Context, request *x509.CertificateRequest,
) (*certmagic.IssuedCertificate, error) {
	_, key, err := ed25519.GenerateKey(nil)
	if err != nil {
		return nil, err
	}
	now := time.Now()
	cert := &x509.Certificate{
		DNSNames: request.DNSNames, NotBefore: now, NotAfter: now.AddDate(0, 3, 0),
	}
	der, err := x509.CreateCertificate(rand.Reader, cert, cert, request.PublicKey, key)
	if err != nil {
		return nil, err
	}
	chain := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
	return &certmagic.IssuedCertificate{Certificate: chain}, nil
}
