package transport_test

import (
	"crypto/x509"
	"errors"
	"strings"
	"testing"

	"github.com/hessonite/kv/internal/testing/testsize"
	"github.com/hessonite/kv/transport"
)

func TestRequireURI(t *testing.T) {
	testsize.RealTime(t)
	ca := newAuthority(t)
	files := func(require bool, name func(*x509.Certificate)) transport.TLSFiles {
		f := ca.files(t, ca.issue(t, name))
		f.RequireURI = require
		return f
	}
	host := func(f transport.TLSFiles) transport.Transport {
		b := listenFiles(t, "b", f, nil)
		b.Handle("test", func(s transport.Stream) { s.Recv(t.Context()) })
		return b
	}
	worker := func(f transport.TLSFiles, to transport.Transport) error {
		w, err := transport.NewTCPClient(
			transport.TCPOptions{NodeID: "w", ClusterID: "prod", TLSFiles: f})
		if err != nil {
			return err
		}
		defer w.Close()
		return dialable(t, w, to)
	}
	lacks := func(what string, err error, uri string) {
		t.Helper()
		if !errors.Is(err, transport.ErrWrongPeer) ||
			!strings.Contains(err.Error(), "lacks the URI "+uri) {
			t.Errorf("%s: %v, want an error that names %s", what, err, uri)
		}
	}
	strict, lax := host(files(true, uri("prod", "b"))), host(files(false, dns("b")))
	for what, name := range map[string]func(*x509.Certificate){
		"a DNS name": dns("www"), "a common name": commonName("www"),
		"another kind of URI": func(c *x509.Certificate) {
			dns("www")(c)
			link("spiffe://prod/www")(c)
		},
	} {
		if err := worker(files(false, name), lax); err != nil {
			t.Errorf("%s, by default: %v", what, err)
		}
		lacks(what, worker(files(false, name), strict), "hessonite://prod/www")
		lacks(what+" of its own", worker(files(true, name), strict), "hessonite://prod/www")
	}
	lacks("a dialled host", worker(files(true, uri("prod", "w")), lax), "hessonite://prod/b")
	for _, require := range []bool{false, true} {
		if err := worker(files(require, uri("prod", "shared")), strict); err != nil {
			t.Errorf("a shared certificate: %v", err)
		}
	}
	if worker(transport.TLSFiles{RequireURI: true}, host(transport.TLSFiles{})) == nil {
		t.Error("RequireURI without files runs without TLS")
	}
}
