package main

import (
	"crypto/tls"
	"crypto/x509"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/transport"
	"github.com/redis/go-redis/v9"
)

// authority signs the certificates of a test's servers.
type authority struct {
	*testkit.Authority
	dir string
}

func newAuthority(t *testing.T) *authority {
	a := &authority{testkit.NewAuthority(t, "authority", nil), t.TempDir()}
	a.write(t, "ca.pem", testkit.PEM(a.Cert))
	return a
}

func (a *authority) write(t *testing.T, file string, b []byte) {
	t.Helper()
	if err := os.WriteFile(filepath.Join(a.dir, file), b, 0o600); err != nil {
		t.Fatal(err)
	}
}

// flags are those of a server with a certificate of this authority.
func (a *authority) flags(t *testing.T, id string) []string {
	t.Helper()
	cert, key := a.Issue(t, func(c *x509.Certificate) {
		c.Subject.CommonName, c.IPAddresses = id, []net.IP{net.IPv4(127, 0, 0, 1)}
		c.URIs = []*url.URL{transport.NodeURI("redisserver", cluster.NodeID(id))}
	})
	a.write(t, id+".pem", testkit.PEM(cert))
	a.write(t, id+".key", testkit.KeyPEM(t, key))
	at := func(f string) string { return filepath.Join(a.dir, f) }
	return []string{"-tls-cert", at(id + ".pem"), "-tls-key", at(id + ".key"), "-tls-ca", at("ca.pem")}
}

// With certificates clients, nodes and browsers speak TLS, and nothing else is understood.
func TestTLS(t *testing.T) {
	a := newAuthority(t)
	n1 := start(t, append(a.flags(t, "n1"), "-id", "n1", "-bootstrap", "-http", "127.0.0.1:0")...)
	n2 := start(t, append(a.flags(t, "n2"), "-id", "n2", "-join", n1.peer)...)
	secure := &tls.Config{RootCAs: a.Pool()}
	c1 := redis.NewClient(&redis.Options{Addr: n1.addr, TLSConfig: secure})
	defer c1.Close()
	c2 := redis.NewClient(&redis.Options{Addr: n2.addr, TLSConfig: secure})
	defer c2.Close()
	for _, err := range []error{
		c1.ClusterAddSlotsRange(t.Context(), 0, 16383).Err(),
		c1.Set(t.Context(), "a", "1", 0).Err(),
		c2.Do(t.Context(), "cluster", "replicate", "n1", "sync").Err(),
		c2.ClusterFailover(t.Context()).Err(),
		c2.Get(t.Context(), "a").Err(),
	} {
		if err != nil {
			t.Error(err)
		}
	}
	plain := redis.NewClient(&redis.Options{Addr: n1.addr, MaxRetries: -1})
	defer plain.Close()
	if err := plain.Ping(t.Context()).Err(); err == nil {
		t.Error("a client without TLS was answered")
	}
	web := &http.Client{Transport: &http.Transport{TLSClientConfig: secure}}
	defer web.CloseIdleConnections()
	r, err := web.Get("https://" + n1.web + "/livez")
	if err != nil {
		t.Fatal(err)
	}
	defer r.Body.Close()
	if _, err := io.Copy(io.Discard, r.Body); err != nil || r.StatusCode != 200 {
		t.Errorf("%d, %v", r.StatusCode, err)
	}
	awaitStatus(t, n1.addr, 0, "replica of n2", "-tls-ca", filepath.Join(a.dir, "ca.pem"))
}

// Clients are served while certificate and key are replaced one after the other, and see the new
// one when both are there.
func TestRenewedCertificate(t *testing.T) {
	t.Parallel()
	a := newAuthority(t)
	n1 := start(t, a.flags(t, "n1")...)
	shown := func() *x509.Certificate {
		t.Helper()
		c, err := tls.Dial("tcp", n1.addr, &tls.Config{RootCAs: a.Pool()})
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		return c.ConnectionState().PeerCertificates[0]
	}
	old := shown()
	key, err := os.ReadFile(filepath.Join(a.dir, "n1.key"))
	if err != nil {
		t.Fatal(err)
	}
	a.flags(t, "n1") // new files in the place of the old ones
	next, err := os.ReadFile(filepath.Join(a.dir, "n1.key"))
	if err != nil {
		t.Fatal(err)
	}
	a.write(t, "n1.key", key)
	tick := time.NewTicker(50 * time.Millisecond)
	defer tick.Stop()
	for range 30 { // longer than it takes until the files are looked at
		if <-tick.C; !shown().Equal(old) {
			t.Fatal("a certificate is in use whose key is not there")
		}
	}
	a.write(t, "n1.key", next)
	for end := time.Now().Add(time.Minute); shown().Equal(old); <-tick.C {
		if time.Now().After(end) {
			t.Fatal("the new certificate is not in use")
		}
	}
}
