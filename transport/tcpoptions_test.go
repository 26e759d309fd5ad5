//go:build heavy

package transport

import (
	"crypto/tls"
	"io"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hessonite/kv/internal/testing/testkit"
)

func TestTCPOptionsReportEveryFault(t *testing.T) {
	testkit.RealTime(t)
	o := TCPOptions{
		Advertise: "0.0.0.0:1", ClusterID: strings.Repeat("x", 300), MaxFrame: -1, MaxConns: -1, MaxPeerConns: -1,
		Heartbeat: time.Second, IdleTimeout: time.Second,
	}
	err := o.Validate()
	if err == nil {
		t.Fatal("valid")
	}
	for _, field := range []string{"NodeID", "Advertise", "ClusterID", "MaxFrame", "MaxConns", "MaxPeerConns", "IdleTimeout"} {
		if !strings.Contains(err.Error(), field) {
			t.Errorf("%s is not in %q", field, err)
		}
	}
	ok := TCPOptions{NodeID: "a", Secret: "plaintext", IdleTimeout: 300 * time.Millisecond}
	if err := ok.Validate(); err != nil {
		t.Error(err)
	}
	if _, err := ListenTCP("0.0.0.0:0", ok); err == nil || !strings.Contains(err.Error(), "Advertise") {
		t.Errorf("an address that nobody can dial: %v", err)
	}
	if _, err := ListenTCP("no address", ok); err == nil {
		t.Error("listening nowhere")
	}
}

// A slip in an address is named, with the right form.
func TestCheckAddr(t *testing.T) {
	for _, addr := range []string{"a:1", "10.0.0.1:7000", "[::1]:7000", "store-0.store:7000", "localhost:65535"} {
		if err := checkAddr(addr); err != nil {
			t.Error(err)
		}
	}
	for addr, want := range map[string]string{
		"http://a:7000/x": "write a:7000", "a:1,b:2": "an entry of its own", "a :7000": "blank", "a": "write a:port", "::1": "write [::1]:port",
		"::1:7000": "write [::1]:7000", "[::1]": "write host:port", "a:0": `"0" is no port`, "a:": `"" is no port`, "a:70000": "no port", "a:7k": "no port",
		":7000": "name the host", "0.0.0.0:7000": "name the host", "[::]:7000": "name the host", "": "no port",
	} {
		if err := checkAddr(addr); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", addr, err, want)
		}
	}
}

// The operator hears what is not protected.
func TestTCPWarnsOfWhatIsNotProtected(t *testing.T) {
	testkit.RealTime(t)
	const open, dialled = "the port is open", "nodes that are dialled are not"
	mutual := &tls.Config{ClientAuth: tls.RequireAndVerifyClientCert,
		GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return nil, io.EOF }}
	blind := mutual.Clone()
	blind.InsecureSkipVerify = true
	long := Secret(strings.Repeat("5f0c9a17", 4))
	for name, c := range map[string]struct {
		options TCPOptions
		want    string // "" for silence
	}{
		"loopback":        {TCPOptions{}, ""},
		"a secret":        {TCPOptions{Secret: long}, ""},
		"plaintext":       {TCPOptions{Secret: "plaintext"}, open},
		"plaintext first": {TCPOptions{Secret: "plaintext," + long}, open},
		"plaintext last":  {TCPOptions{Secret: long + ",plaintext"}, open},
		"mutual":          {TCPOptions{TLS: mutual}, ""},
		"unchecked":       {TCPOptions{TLS: blind}, dialled},
	} {
		log := new(syncBuffer)
		c.options.NodeID = "a"
		c.options.Logger = hclog.New(&hclog.LoggerOptions{Output: log})
		tr := listen(t, c.options)
		text := log.String()
		if c.want == "" && text != "" || !strings.Contains(text, c.want) || strings.Count(text, "\n") > 1 {
			t.Errorf("%s: log %q, want %q", name, text, c.want)
		}
		if got := tr.Stats().Unprotected; (got == "") != (c.want == "") {
			t.Errorf("%s: Unprotected is %q", name, got)
		}
		if text != "" && !strings.Contains(text, tr.Addr()) {
			t.Errorf("%s: log %q, and it listens on %s", name, text, tr.Addr())
		}
	}
}

// syncBuffer is a log that goroutines may write to while the test reads.
type syncBuffer struct {
	mu sync.Mutex
	b  strings.Builder
}

func (s *syncBuffer) Write(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.b.Write(p)
}

func (s *syncBuffer) String() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.b.String()
}

// waitFor waits for something that another goroutine brings about.
func waitFor(t *testing.T, ok func() bool) {
	t.Helper()
	tick := time.NewTicker(time.Millisecond)
	defer tick.Stop()
	for end := time.Now().Add(20 * time.Second); !ok(); <-tick.C {
		if time.Now().After(end) {
			t.Fatal("it did not happen within 20s")
		}
	}
}
