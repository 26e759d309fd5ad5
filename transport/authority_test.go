package transport_test

import (
	"crypto/tls"
	"crypto/x509"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/transport"
)

// authority signs certificates for nodes. They last an hour, as its own does.
type authority struct {
	*testkit.Authority
	pool *x509.CertPool
}

func newAuthority(t testing.TB) *authority {
	a := testkit.NewAuthority(t, "authority", nil, lasting(time.Hour))
	return &authority{a, a.Pool()}
}

// deputy is an intermediate authority. A peer that trusts a needs the deputy's certificate beside
// the one that the deputy has signed.
func (a *authority) deputy(t testing.TB) *authority {
	return &authority{testkit.NewAuthority(t, "deputy", a.Authority, lasting(time.Hour)), a.pool}
}

// shown is a certificate with the deputy's that signed it.
func (a *authority) shown(cert tls.Certificate) tls.Certificate {
	cert.Certificate = append(cert.Certificate, a.Cert.Raw)
	return cert
}

// issue signs a certificate that is good for a node, but for its names and what else is changed.
func (a *authority) issue(t testing.TB, change ...func(*x509.Certificate)) tls.Certificate {
	t.Helper()
	usage := func(c *x509.Certificate) { c.KeyUsage = x509.KeyUsageDigitalSignature }
	cert, key := a.Issue(t, append([]testkit.CertChange{usage, lasting(time.Hour)}, change...)...)
	return tls.Certificate{Certificate: [][]byte{cert.Raw}, PrivateKey: key, Leaf: cert}
}

// config is mutual TLS with a certificate, among the peers that the authority has signed.
func (a *authority) config(_ testing.TB, cert tls.Certificate) *tls.Config {
	return &tls.Config{
		Certificates: []tls.Certificate{cert},
		RootCAs:      a.pool, ClientCAs: a.pool, ClientAuth: tls.RequireAndVerifyClientCert,
	}
}

// files writes a certificate, its key and the authority into a new directory.
func (a *authority) files(t testing.TB, cert tls.Certificate) transport.TLSFiles {
	t.Helper()
	dir := t.TempDir()
	f := transport.TLSFiles{CertFile: filepath.Join(dir, "node.pem"), KeyFile: filepath.Join(dir, "key.pem"), CAFile: filepath.Join(dir, "ca.pem")}
	writeCert(t, f, cert)
	writeCA(t, f, a)
	return f
}

func writeCert(t testing.TB, f transport.TLSFiles, cert tls.Certificate) {
	t.Helper()
	write(t, f.KeyFile, testkit.KeyPEM(t, cert.PrivateKey))
	write(t, f.CertFile, testkit.PEM(cert.Leaf))
}

func writeCA(t testing.TB, f transport.TLSFiles, authorities ...*authority) {
	t.Helper()
	var all []byte
	for _, a := range authorities {
		all = append(all, testkit.PEM(a.Cert)...)
	}
	write(t, f.CAFile, all)
}

func write(t testing.TB, name string, b []byte) {
	t.Helper()
	if err := os.WriteFile(name, b, 0o600); err != nil {
		t.Fatal(err)
	}
}

// trusting makes c accept the peers that a has signed.
func trusting(a *authority, c *tls.Config) *tls.Config {
	c.RootCAs, c.ClientCAs = a.pool, a.pool
	return c
}

func uri(clusterID, node string) func(*x509.Certificate) {
	return func(c *x509.Certificate) {
		c.URIs = append(c.URIs, transport.NodeURI(clusterID, cluster.NodeID(node)))
	}
}

func link(s string) func(*x509.Certificate) {
	return func(c *x509.Certificate) {
		u, err := url.Parse(s)
		if err != nil {
			panic(err)
		}
		c.URIs = append(c.URIs, u)
	}
}

func dns(name string) func(*x509.Certificate) {
	return func(c *x509.Certificate) { c.DNSNames = append(c.DNSNames, name) }
}

func commonName(name string) func(*x509.Certificate) {
	return func(c *x509.Certificate) { c.Subject.CommonName = name }
}

func expired(c *x509.Certificate) {
	c.NotBefore, c.NotAfter = time.Now().Add(-2*time.Hour), time.Now().Add(-time.Hour)
}

func future(c *x509.Certificate) {
	c.NotBefore, c.NotAfter = time.Now().Add(time.Hour), time.Now().Add(2*time.Hour)
}

func serverOnly(c *x509.Certificate) { c.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth} }
func clientOnly(c *x509.Certificate) { c.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth} }

// none stands for no reason to refuse.
const none transport.Refusal = transport.RefusalReasons

// only is a count of refusals for one reason.
func only(r transport.Refusal, n uint64) (all [transport.RefusalReasons]uint64) {
	if r != none {
		all[r] = n
	}
	return all
}

func stats(t transport.Transport) transport.Stats { return t.(transport.StatsProvider).Stats() }

// waitFor waits for something that another goroutine brings about.
func waitFor(t testing.TB, ok func() bool) {
	t.Helper()
	retry(t, time.Millisecond, ok)
}

// retry tries something that costs more, until it works.
func retry(t testing.TB, every time.Duration, ok func() bool) {
	t.Helper()
	tick := time.NewTicker(every)
	defer tick.Stop()
	for end := time.Now().Add(60 * time.Second); !ok(); <-tick.C {
		if time.Now().After(end) {
			t.Fatal("it did not happen within 60s")
		}
	}
}

// logBuffer is a log that goroutines may write to while the test reads.
type logBuffer struct {
	mu sync.Mutex
	b  strings.Builder
}

func (l *logBuffer) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(p)
}

func (l *logBuffer) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.String()
}
