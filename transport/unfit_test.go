//go:build heavy

package transport_test

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"strings"
	"testing"

	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/transport"
)

// fails checks that an error matches kind, unless that is nil, and holds all the words.
func fails(t *testing.T, what string, err, kind error, words ...string) {
	t.Helper()
	if err == nil || kind != nil && !errors.Is(err, kind) {
		t.Errorf("%s: %v, want %v", what, err, kind)
		return
	}
	for _, word := range words {
		if !strings.Contains(err.Error(), word) {
			t.Errorf("%s: %q is missing in: %v", what, word, err)
		}
	}
}

func TestCertificateWithoutTheURI(t *testing.T) {
	testkit.RealTime(t)
	ca := newAuthority(t)
	good := ca.issue(t, uri("prod", "b"))
	hosts := []transport.Transport{
		listenFiles(t, "b", ca.files(t, good), nil), listenTLS(t, "b", ca.config(t, good)),
	}
	for what, name := range map[string]func(*x509.Certificate){
		"a DNS name": dns("www"), "a common name": commonName("www"),
		"another kind of URI": link("spiffe://prod/www"),
	} {
		cert := ca.issue(t, name)
		for _, o := range []transport.TCPOptions{
			{TLSFiles: ca.files(t, cert)}, {TLS: ca.config(t, cert)},
		} {
			o.NodeID, o.ClusterID = "www", "prod"
			const lacks = "lacks the URI hessonite://prod/www"
			_, err := transport.ListenTCP("127.0.0.1:0", o)
			fails(t, what+" of a host", err, transport.ErrWrongPeer, lacks, "operate.md")
			_, err = transport.NewTCPClient(o)
			fails(t, what+" of a worker", err, transport.ErrWrongPeer, lacks, "operate.md")
		}
		www := listenTLS(t, "www", unchecked(ca.config(t, cert)))
		for _, b := range hosts {
			fails(t, what+" dials", dialable(t, www, b), transport.ErrWrongPeer, "lacks the URI")
		}
	}
}

func TestWorkersShareACertificate(t *testing.T) {
	testkit.RealTime(t)
	ca := newAuthority(t)
	b := listenFiles(t, "b", ca.files(t, ca.issue(t, uri("prod", "b"))), nil)
	b.Handle("test", func(s transport.Stream) { s.Recv(t.Context()) })
	w, err := transport.NewTCPClient(transport.TCPOptions{NodeID: "w", ClusterID: "prod",
		TLSFiles: ca.files(t, ca.issue(t, uri("test", "other"), uri("prod", "shared")))})
	if err != nil {
		t.Fatal(err)
	}
	defer w.Close()
	if err := dialable(t, w, b); err != nil {
		t.Error(err)
	}
}

func TestTLSThatVerifiesNoDialler(t *testing.T) {
	testkit.RealTime(t)
	ca := newAuthority(t)
	anonymous := listenTLS(t, "a", unchecked(&tls.Config{RootCAs: ca.pool,
		ClientAuth: tls.RequireAndVerifyClientCert}))
	c := ca.config(t, ca.issue(t, uri("prod", "b")))
	for _, c.ClientAuth = range []tls.ClientAuthType{
		tls.NoClientCert, tls.RequestClientCert, tls.RequireAnyClientCert,
	} {
		_, err := transport.ListenTCP("127.0.0.1:0",
			transport.TCPOptions{NodeID: "b", ClusterID: "prod", TLS: c})
		fails(t, c.ClientAuth.String(), err, nil, "RequireAndVerifyClientCert", "operate.md")
	}
	c.ClientAuth = tls.VerifyClientCertIfGiven
	fails(t, "no certificate", dialable(t, anonymous, listenTLS(t, "b", c)),
		transport.ErrWrongPeer, "has shown no certificate")
}
