//go:build heavy

package transport_test

import (
	"crypto/tls"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/transport"
)

// renewed returns the same authority with a certificate that ends after d.
func (a *authority) renewed(t *testing.T, d time.Duration) *authority {
	template := *a.Cert
	template.SerialNumber, template.NotAfter = nil, time.Now().Add(d)
	b := &testkit.Authority{Key: a.Key}
	b.Cert = b.Sign(t, &template, b.Key)
	return &authority{b, b.Pool()}
}

func TestCertificateExpires(t *testing.T) {
	testkit.RealTime(t)
	ca, name := newAuthority(t), uri("prod", "a")
	short, long := ca.issue(t, name, lasting(time.Minute)), ca.issue(t, name, lasting(9*time.Hour))
	over, both, deputy := ca.renewed(t, -time.Minute), ca.renewed(t, 5*time.Hour), ca.deputy(t)
	both.pool.AddCert(ca.Cert)
	byDeputy := deputy.shown(deputy.issue(t, name, lasting(9*time.Hour)))
	chosen := ca.config(t, short)
	chosen.GetCertificate = func(*tls.ClientHelloInfo) (*tls.Certificate, error) {
		return &long, nil
	}
	for name, c := range map[string]struct {
		config *tls.Config
		want   time.Time
	}{
		"no TLS":               {},
		"a callback":           {config: chosen},
		"the node's":           {ca.config(t, short), short.Leaf.NotAfter},
		"the authority's":      {ca.config(t, long), ca.Cert.NotAfter},
		"the intermediate's":   {both.config(t, byDeputy), deputy.Cert.NotAfter},
		"a renewed authority":  {both.config(t, long), both.Cert.NotAfter},
		"an expired authority": {over.config(t, long), over.Cert.NotAfter},
		"an unknown authority": {newAuthority(t).config(t, long), long.Leaf.NotAfter},
	} {
		if got := stats(listenTLS(t, "a", c.config)).CertificateExpires; !got.Equal(c.want) {
			t.Errorf("%s: %v, want %v", name, got, c.want)
		}
	}
}

func TestCertificateExpiresFollowsTheFilesInUse(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	ca, name := newAuthority(t), uri("prod", "b")
	first := ca.issue(t, name, lasting(20*time.Minute))
	second := ca.issue(t, name, lasting(40*time.Minute))
	f := ca.files(t, first)
	b := listenFiles(t, "b", f, nil)
	shows := func(want tls.Certificate, when func() bool) {
		t.Helper()
		retry(t, 50*time.Millisecond, func() bool {
			_ = dialable(t, b, b) // a connection makes it look at the files
			return when()
		})
		if got := stats(b).CertificateExpires; !got.Equal(want.Leaf.NotAfter) {
			t.Errorf("%v, want %v", got, want.Leaf.NotAfter)
		}
	}
	writeCert(t, f, ca.issue(t, name, serverOnly))
	shows(first, func() bool { return stats(b).TLSReloadFailed > 0 })
	writeCert(t, f, second)
	shows(second, func() bool { return stats(b).TLSReloaded > 0 })
}

func TestWrongCertificateBlamesItsOwner(t *testing.T) {
	testkit.RealTime(t)
	ca := newAuthority(t)
	start := func(cert tls.Certificate) error {
		_, err := transport.ListenTCP("127.0.0.1:0",
			transport.TCPOptions{NodeID: "a", ClusterID: "prod", TLSFiles: ca.files(t, cert)})
		return err
	}
	wrong := ca.issue(t, uri("prod", "c"))
	a := listenTLS(t, "a", unchecked(ca.config(t, wrong)))
	b := listenTLS(t, "b", ca.config(t, ca.issue(t, uri("prod", "b"))))
	for _, c := range []struct {
		err, kind  error
		blamesPeer bool
	}{
		{start(wrong), transport.ErrWrongPeer, false},
		{start(ca.issue(t, uri("test", "a"))), transport.ErrWrongCluster, false},
		{dialable(t, a, b), transport.ErrWrongPeer, false},
		{dialable(t, b, a), transport.ErrWrongPeer, true},
	} {
		if !errors.Is(c.err, c.kind) || !strings.Contains(c.err.Error(), "issue one with") ||
			strings.Contains(c.err.Error(), c.kind.Error()) != c.blamesPeer {
			t.Errorf("%+v: %v", c, c.err)
		}
	}
}
