package certfile

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"os"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hessonite/kv/internal/testing/testkit"
)

// watched is a Source of files in a directory, whose time is virtual.
type watched struct {
	*Source
	log   bytes.Buffer
	good  int // times that files were taken over
	files Options
}

func open(t *testing.T, root *testkit.Authority, cert *x509.Certificate, key []byte) *watched {
	t.Helper()
	w, dir := &watched{}, t.TempDir()
	w.files = Options{
		Cert: write(t, dir, "node.pem", testkit.PEM(cert)), Key: write(t, dir, "node.key", key),
		CA:     write(t, dir, "ca.pem", testkit.PEM(root.Cert)),
		Mutual: true,
		Config: func(own tls.Certificate, trusted *x509.CertPool) *tls.Config {
			return &tls.Config{Certificates: []tls.Certificate{own}, ClientCAs: trusted}
		},
		Changed: func(err error) {
			if err == nil {
				w.good++
			}
		},
		Log: hclog.New(&hclog.LoggerOptions{Output: &w.log, Level: hclog.Info}),
	}
	var err error
	if w.Source, err = Open(w.files); err != nil {
		t.Fatal(err)
	}
	return w
}

// shows checks which certificate is in use, a while after the files were changed.
func (w *watched) shows(t *testing.T, want *x509.Certificate) {
	t.Helper()
	for range 3 {
		time.Sleep(lookEvery)
		if got := w.Config().Certificates[0].Leaf; !got.Equal(want) {
			t.Fatalf("the certificate in use is %v, want %v\n%s", got.SerialNumber, want.SerialNumber, w.log.String())
		}
	}
}

func (w *watched) put(t *testing.T, file string, b []byte) {
	t.Helper()
	if err := os.WriteFile(file, b, 0o600); err != nil {
		t.Fatal(err)
	}
}

// A certificate that peers would refuse does not replace one that they take, and the log says why.
func TestRefusedRenewal(t *testing.T) {
	for name, tt := range map[string]struct {
		renew func(t *testing.T, root *testkit.Authority) (*x509.Certificate, []byte)
		says  string
	}{
		"not valid yet": {func(t *testing.T, root *testkit.Authority) (*x509.Certificate, []byte) {
			c, key := root.Issue(t, func(c *x509.Certificate) {
				c.NotBefore = time.Now().Add(time.Hour)
			})
			return c, testkit.KeyPEM(t, key)
		}, "it is not valid before"},
		"expired": {func(t *testing.T, root *testkit.Authority) (*x509.Certificate, []byte) {
			c, key := root.Issue(t, func(c *x509.Certificate) {
				c.NotAfter = time.Now().Add(-time.Minute)
			})
			return c, testkit.KeyPEM(t, key)
		}, "it expired at"},
		"another authority": {func(t *testing.T, _ *testkit.Authority) (*x509.Certificate,
			[]byte) {
			c, key := newAuthority(t, "another", nil).Issue(t)
			return c, testkit.KeyPEM(t, key)
		}, `nor \"CN=another\"`},
		"no intermediate": {func(t *testing.T, root *testkit.Authority) (*x509.Certificate,
			[]byte) {
			c, key := newAuthority(t, "middle", root).Issue(t)
			return c, testkit.KeyPEM(t, key)
		}, "put its certificate behind the node's"},
		"for servers only": {func(t *testing.T, root *testkit.Authority) (*x509.Certificate,
			[]byte) {
			c, key := root.Issue(t, func(c *x509.Certificate) { c.ExtKeyUsage = c.ExtKeyUsage[:1] })
			return c, testkit.KeyPEM(t, key)
		}, "lacks clientAuth"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				root := newAuthority(t, "root", nil)
				cert, key := root.Issue(t)
				w := open(t, root, cert, testkit.KeyPEM(t, key))
				bad, badKey := tt.renew(t, root)
				w.put(t, w.files.Cert, testkit.PEM(bad))
				w.put(t, w.files.Key, badKey)
				w.shows(t, cert)
				if log := w.log.String(); strings.Count(log, "[ERROR]") != 1 || !strings.Contains(log, tt.says) || !strings.Contains(log, "node.pem") {
					t.Errorf("the log has no %q, or not one error:\n%s", tt.says, log)
				}
				good, goodKey := root.Issue(t)
				w.put(t, w.files.Cert, testkit.PEM(good))
				w.put(t, w.files.Key, testkit.KeyPEM(t, goodKey))
				w.shows(t, good)
			})
		})
	}
}

// While files are replaced one after the other, what was there before serves, and nobody is
// alarmed.
func TestReplacedOneByOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		root := newAuthority(t, "root", nil)
		cert, key := root.Issue(t)
		w := open(t, root, cert, testkit.KeyPEM(t, key))
		next, nextKey := root.Issue(t)
		w.put(t, w.files.Cert, testkit.PEM(next))
		time.Sleep(lookEvery)
		if got := w.Config().Certificates[0].Leaf; !got.Equal(cert) {
			t.Error("a certificate is in use without its key")
		}
		w.put(t, w.files.Key, testkit.KeyPEM(t, nextKey))
		w.shows(t, next)
		if log := w.log.String(); w.good != 1 || strings.Contains(log, "[ERROR]") || strings.Count(log, "authorities=1") != 2 {
			t.Errorf("taken over %d times:\n%s", w.good, log)
		}
	})
}

// A certificate that is not good yet is taken over when it is; and any is better than one that has
// expired.
func TestRenewalsInTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		root := newAuthority(t, "root", nil)
		cert, key := root.Issue(t, func(c *x509.Certificate) {
			c.NotAfter = time.Now().Add(24 * time.Hour)
		})
		w := open(t, root, cert, testkit.KeyPEM(t, key))
		later, laterKey := root.Issue(t, func(c *x509.Certificate) {
			c.NotBefore, c.NotAfter = time.Now().Add(time.Hour), time.Now().Add(2*time.Hour)
		})
		w.put(t, w.files.Cert, testkit.PEM(later))
		w.put(t, w.files.Key, testkit.KeyPEM(t, laterKey))
		w.shows(t, cert)
		time.Sleep(time.Hour)
		w.shows(t, later)
		time.Sleep(time.Hour)
		another, anotherKey := newAuthority(t, "another", nil).Issue(t)
		w.put(t, w.files.Cert, testkit.PEM(another))
		w.put(t, w.files.Key, testkit.KeyPEM(t, anotherKey))
		w.shows(t, another)
		if log := w.log.String(); !strings.Contains(log, "[WARN]  peers that trust the same authorities refuse this certificate") {
			t.Errorf("no warning:\n%s", log)
		}
	})
}

// Authorities that can be read are taken over also when they do not vouch for this node any more:
// one that was taken out is not trusted. A bundle that cannot be read changes nothing.
func TestReplacedAuthorities(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		root, next := newAuthority(t, "root", nil), newAuthority(t, "next", nil)
		cert, key := root.Issue(t)
		w := open(t, root, cert, testkit.KeyPEM(t, key))
		trusts := func(want ...*testkit.Authority) {
			t.Helper()
			w.shows(t, cert)
			pool := x509.NewCertPool()
			for _, a := range want {
				pool.AddCert(a.Cert)
			}
			if !w.Config().ClientCAs.Equal(pool) {
				t.Errorf("other authorities are trusted\n%s", w.log.String())
			}
		}
		both := testkit.PEM(root.Cert, next.Cert)
		w.put(t, w.files.CA, both[:len(both)-100])
		trusts(root)
		if log := w.log.String(); !strings.Contains(log, "ca.pem: certificate 2 cannot be read") {
			t.Errorf("the log does not name the file and the certificate:\n%s", log)
		}
		w.put(t, w.files.CA, both)
		trusts(root, next)
		if log := w.log.String(); !strings.Contains(log, "authorities=2") {
			t.Errorf("the log does not say how many were read:\n%s", log)
		}
		w.put(t, w.files.CA, testkit.PEM(next.Cert))
		trusts(next)
		if log := w.log.String(); !strings.Contains(log, "[WARN]  peers that trust") {
			t.Errorf("no warning:\n%s", log)
		}
	})
}

// Files are looked at also while no connection is made.
func TestWatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		root := newAuthority(t, "root", nil)
		cert, key := root.Issue(t)
		w := open(t, root, cert, testkit.KeyPEM(t, key))
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { w.Watch(ctx) })
		w.put(t, w.files.Cert, nil)
		time.Sleep(3 * watchEvery)
		cancel()
		running.Wait()
		if log := w.log.String(); !strings.Contains(log, "node.pem holds no certificate: it is empty") {
			t.Errorf("nobody has looked:\n%s", log)
		}
	})
}
