package transport

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"

	"github.com/hessonite/kv/cluster"
)

// tlsSource returns the current configuration, which nobody changes. It is nil if TLS is not used.
type tlsSource func() *tls.Config

// newTLSSource returns a source for the options, in which defaults are filled in. If watch is not
// nil, the caller runs it until its context ends.
func newTLSSource(
	o *TCPOptions, count *counters,
) (now tlsSource, watch func(context.Context), err error) {
	switch {
	case o.TLS != nil:
		c := o.TLS.Clone()
		if c.MinVersion == 0 {
			c.MinVersion = tls.VersionTLS13
		}
		// Streams are long, and nobody waits for the first byte of a block.
		c.DynamicRecordSizingDisabled = true
		count.expires.Store(expiry(c))
		return func() *tls.Config { return c }, nil, nil
	case o.TLSFiles != TLSFiles{}:
		f, err := openTLSFiles(o, count)
		if err != nil {
			return nil, nil, err
		}
		return f.Config, f.Watch, nil
	}
	return nil, nil, nil
}

// secureClient adds TLS to a dialled connection, if this transport uses TLS.
func (t *tcpTransport) secureClient(ctx context.Context, raw net.Conn, to Peer) (net.Conn, error) {
	if t.tls == nil {
		return raw, nil
	}
	conn := tls.Client(raw, t.o.clientConfig(t.tls(), to.ID))
	if err := conn.HandshakeContext(ctx); err != nil {
		if isIdentityError(err) {
			return nil, err
		}
		if notTLS := (tls.RecordHeaderError{}); errors.As(err, &notTLS) {
			err = fmt.Errorf("it does not speak TLS, this end does: %w", err)
		}
		return nil, fmt.Errorf("%w: %w", ErrUnreachable, err)
	}
	return conn, nil
}

// clientConfig returns base, adapted for a dial to a node. The standard library verifies that a
// certificate has the name of a host. Here the certificate has to name a node, on whatever host it
// runs. So clientConfig switches the standard verification off, and verifies everything itself. If
// id is "", the certificate may name any node: which one it must name is known only when the peer
// has said which node it is.
func (o *TCPOptions) clientConfig(base *tls.Config, id cluster.NodeID) *tls.Config {
	c := base.Clone()
	if c.ServerName == "" && hostLike(string(id)) {
		c.ServerName = string(id)
	}
	c.InsecureSkipVerify = true
	c.VerifyPeerCertificate = nil // called below, with the arguments that it expects
	c.VerifyConnection = func(cs tls.ConnectionState) error {
		if !base.InsecureSkipVerify {
			chains, err := verifyChain(base, cs.PeerCertificates)
			if err != nil {
				return err
			}
			cs.VerifiedChains = chains
		}
		if id != "" {
			if err := o.certified(cs, id); err != nil {
				// It is the peer's certificate, so the text of the kind is right.
				return fmt.Errorf("%w: %w", errors.Unwrap(err), err)
			}
		}
		if f := base.VerifyPeerCertificate; f != nil {
			raw := make([][]byte, len(cs.PeerCertificates))
			for i, cert := range cs.PeerCertificates {
				raw[i] = cert.Raw
			}
			if err := f(raw, cs.VerifiedChains); err != nil {
				return err
			}
		}
		if f := base.VerifyConnection; f != nil {
			return f(cs)
		}
		return nil
	}
	return c
}

// verifyChain does what the standard library does with a server's certificates. It verifies the
// host name only if the configuration asks for one.
func verifyChain(c *tls.Config, certs []*x509.Certificate) ([][]*x509.Certificate, error) {
	if len(certs) == 0 {
		return nil, errors.New("the peer showed no certificate")
	}
	o := x509.VerifyOptions{Roots: c.RootCAs, Intermediates: x509.NewCertPool(),
		DNSName: c.ServerName}
	if c.Time != nil {
		o.CurrentTime = c.Time()
	}
	for _, cert := range certs[1:] {
		o.Intermediates.AddCert(cert)
	}
	chains, err := certs[0].Verify(o)
	if err != nil {
		return nil, &tls.CertificateVerificationError{UnverifiedCertificates: certs, Err: err}
	}
	return chains, nil
}

// secureServer adds TLS to an accepted connection, if this transport uses TLS.
func (t *tcpTransport) secureServer(raw net.Conn) (net.Conn, error) {
	if t.tls == nil {
		return raw, nil
	}
	conn := tls.Server(raw, t.tls())
	if err := conn.Handshake(); err != nil { // limited by the deadline of raw
		if notTLS := (tls.RecordHeaderError{}); errors.As(err, &notTLS) &&
			string(notTLS.RecordHeader[:len(handshakeMagic)]) == handshakeMagic {
			err = errWantsTLS
			turnAway(raw, err)
			return nil, refuse(RefusedPlaintext, err)
		}
		return nil, refuse(tlsRefusal(err), fmt.Errorf("TLS: %w", err))
	}
	return conn, nil
}

// tlsRefusal returns why a TLS handshake with a dialler failed.
func tlsRefusal(err error) Refusal {
	notTLS, verification := tls.RecordHeaderError{}, (*tls.CertificateVerificationError)(nil)
	switch {
	case errors.As(err, &notTLS):
		return RefusedPlaintext
	case errors.As(err, &verification), err.Error() == errNoCertificate:
		return RefusedCertificate
	}
	return RefusedTLS
}

// errNoCertificate is the text of the standard library's error for a client that shows no
// certificate. The error has no type of its own. A test notices if the text changes.
const errNoCertificate = "tls: client didn't provide a certificate"

// identify returns an error if the peer showed a certificate that does not name the node that it
// says it is.
func (t *tcpTransport) identify(conn net.Conn, id cluster.NodeID) error {
	c, ok := conn.(*tls.Conn)
	if !ok {
		return nil
	}
	return t.o.certified(c.ConnectionState(), id)
}

func (o *TCPOptions) certified(cs tls.ConnectionState, id cluster.NodeID) error {
	if len(cs.PeerCertificates) == 0 {
		return nil // a dialler that was not asked for a certificate
	}
	return o.checkName(cs.PeerCertificates[0], id)
}

// warnAboutTLS logs what is not protected, and returns it for Stats.Unprotected.
func (t *tcpTransport) warnAboutTLS() string {
	addr := t.listener.Addr().String() // not the one that it advertises, which may be loopback
	host, _, _ := net.SplitHostPort(addr)
	switch c := t.o.TLS; {
	case net.ParseIP(host).IsLoopback():
	case t.tls == nil:
		t.o.Logger.Warn("streams between nodes are neither encrypted nor authenticated: set TLS, "+
			"or listen on loopback", "addr", addr)
		return "listens on " + addr + " without TLS"
	case c != nil && c.ClientAuth != tls.RequireAndVerifyClientCert:
		t.o.Logger.Warn("nodes that dial are not authenticated: set ClientAuth to "+
			"RequireAndVerifyClientCert", "addr", addr)
		return "listens on " + addr + ", and requires no verified certificate there"
	case c != nil && c.InsecureSkipVerify:
		t.o.Logger.Warn("nodes that are dialled are not authenticated: do not set "+
			"InsecureSkipVerify", "addr", addr)
		return "does not verify the certificates of the nodes that it dials"
	}
	return ""
}
