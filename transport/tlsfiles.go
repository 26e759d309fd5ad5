package transport

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"

	"github.com/hessonite/kv/internal/auth/certfile"
)

// TLSFiles are the files for mutual TLS. All three are required. Each node shows its certificate,
// and accepts peers whose certificate was signed by an authority in CAFile. The certificate must be
// valid for both roles (extended key usages serverAuth and clientAuth, or none), and name this
// node: see NodeURI. The files are in PEM or DER form. A file is refused if any part of it cannot
// be read.
//
// When the files change, new connections use the new content. The files are checked when a
// connection is made, at most once a second, and otherwise every ten seconds.
//
// New content is ignored if it cannot be used: a file is half-written, the key belongs to another
// certificate, or the certificate to another node. While the previous certificate is good, a new
// one is also ignored if peers would refuse it: because it is not valid now, is not signed by an
// authority in CAFile, or is not valid for both roles. In these cases the node keeps what it has,
// logs the problem, and counts it in Stats.
//
// Existing connections are not affected, even if their certificate or authority has been removed
// since. To change the authority without an interruption, let CAFile contain the old and the new
// one until every node has a new certificate.
//
// PEM may be UTF-8, or UTF-16 with a byte-order mark.
type TLSFiles struct {
	// CertFile holds the node's certificate, followed by intermediate ones, if any.
	CertFile string
	// KeyFile holds the certificate's private key, which must not be encrypted.
	KeyFile string
	// CAFile holds the certificates of the authorities that sign the peers' certificates.
	CAFile string
}

// openTLSFiles reads the files for the first time.
func openTLSFiles(o *TCPOptions, count *counters) (*certfile.Source, error) {
	var lastRead *tls.Config
	f, err := certfile.Open(certfile.Options{
		Cert: o.TLSFiles.CertFile, Key: o.TLSFiles.KeyFile, CA: o.TLSFiles.CAFile,
		Mutual: true,
		Fits:   func(c *x509.Certificate) error { return names(c, o.ClusterID, o.nameIn(c)) },
		Log:    o.Logger,
		Config: func(own tls.Certificate, authorities *x509.CertPool) *tls.Config {
			lastRead = mutualTLS(own, authorities)
			return lastRead
		},
		Changed: func(err error) {
			if err != nil {
				count.badReload.Add(1)
			} else {
				count.expires.Store(expiry(lastRead))
				count.reloaded.Add(1)
			}
		},
	})
	if err != nil {
		return nil, fmt.Errorf("TLSFiles: %w", err)
	}
	count.expires.Store(expiry(lastRead))
	return f, nil
}

func mutualTLS(own tls.Certificate, authorities *x509.CertPool) *tls.Config {
	return &tls.Config{
		Certificates: []tls.Certificate{own},
		RootCAs:      authorities, ClientCAs: authorities, ClientAuth: tls.RequireAndVerifyClientCert,
		MinVersion:             tls.VersionTLS13,
		SessionTicketsDisabled: true, // the current files decide which peers are accepted
		// Streams are long, and nobody waits for the first byte of a block.
		DynamicRecordSizingDisabled: true,
	}
}
