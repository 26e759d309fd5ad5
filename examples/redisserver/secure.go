package main

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"

	"github.com/hessonite/kv/internal/auth/certfile"
)

// clientTLS is the configuration of the listeners for clients and browsers; nil without TLS.
// Clients need no certificate; one that they show must be valid. Changed files are used while they
// are good, and otherwise those of before.
func (s *server) clientTLS() (*tls.Config, error) {
	if s.cfg.tlsCert == "" {
		return nil, nil
	}
	files, err := certfile.Open(certfile.Options{
		Cert: s.cfg.tlsCert, Key: s.cfg.tlsKey, CA: s.cfg.tlsCA, Log: s.log.Named("clients"),
		Config: func(own tls.Certificate, authorities *x509.CertPool) *tls.Config {
			return &tls.Config{MinVersion: tls.VersionTLS12, Certificates: []tls.Certificate{own},
				ClientCAs: authorities, ClientAuth: tls.VerifyClientCertIfGiven}
		},
	})
	if err != nil {
		return nil, fmt.Errorf("-tls-cert, -tls-key, -tls-ca: %w", err)
	}
	s.background.Go(func() { files.Watch(s.ctx) })
	return &tls.Config{
		GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) { return files.Config(), nil },
	}, nil
}

// rootsOf is the configuration of a client that trusts the authorities in a file.
func rootsOf(file string) (*tls.Config, error) {
	authorities, err := certfile.Authorities(file)
	if err != nil {
		return nil, fmt.Errorf("-tls-ca: %w", err)
	}
	return &tls.Config{RootCAs: certfile.Pool(authorities), MinVersion: tls.VersionTLS12}, nil
}
