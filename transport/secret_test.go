//go:build heavy

package transport_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/auth/secret"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/transport"
	"github.com/hessonite/kv/transport/transporttest"
)

const oldSecret, newSecret = "5f0c9a17e2b84d635f0c9a17e2b84d63", "c81d4e7a09f3b625c81d4e7a09f3b625"

func fingerprint(t *testing.T, text string) string {
	list, err := secret.Parse(text)
	if err != nil {
		t.Fatal(err)
	}
	return list.Fingerprints()
}

func listenSecret(t *testing.T, list transport.Secret) (transport.Transport, *logBuffer) {
	t.Helper()
	log := new(logBuffer)
	tr, err := transport.ListenTCP("127.0.0.1:0", transport.TCPOptions{NodeID: "b",
		ClusterID: "prod", Secret: list, Logger: hclog.New(&hclog.LoggerOptions{Output: log})})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { tr.Close() })
	tr.Handle("test", func(s transport.Stream) { s.Recv(t.Context()) })
	return tr, log
}

// Half of the nodes dial with TLS and half without, as in the middle of a cluster's upgrade.
func TestConformanceSecret(t *testing.T) {
	testkit.Slow(t)
	transporttest.Run(t, func(testing.TB) transporttest.Open {
		lists := []transport.Secret{"plaintext," + newSecret, newSecret + ",plaintext"}
		return func(id cluster.NodeID) (transport.Transport, error) {
			return transport.ListenTCP("127.0.0.1:0",
				transport.TCPOptions{NodeID: id, Secret: lists[id[len(id)-1]%2]})
		}
	})
}

// Neighbours in the rounds of an upgrade and of a rotation reach each other. Others say why not.
func TestRoundsOfSecrets(t *testing.T) {
	testkit.RealTime(t)
	t.Setenv(secret.Variable, "")
	rounds := []transport.Secret{"", "plaintext," + oldSecret, oldSecret + ",plaintext", oldSecret,
		oldSecret + "," + newSecret, newSecret + "," + oldSecret, newSecret}
	for i := range len(rounds) - 1 {
		a, _ := listenSecret(t, rounds[i])
		b, _ := listenSecret(t, rounds[i+1])
		for _, err := range []error{dialable(t, a, b), dialable(t, b, a), dialable(t, b, b)} {
			if err != nil {
				t.Errorf("rounds %d and %d: %v", i, i+1, err)
			}
		}
		if end := stats(b).CertificateExpires; !end.IsZero() {
			t.Errorf("round %d: a certificate expires at %v", i+1, end)
		}
	}
	was, is := fingerprint(t, oldSecret), fingerprint(t, newSecret)
	for name, c := range map[string]struct {
		from, to     transport.Secret
		says, logged []string
	}{
		"another secret": {oldSecret, newSecret, []string{was, is}, []string{is}},
		"a skipped round": {newSecret + "," + oldSecret, oldSecret,
			[]string{"only the secret " + was, "with " + is}, []string{was, is}},
		"no secret":     {"", newSecret, []string{"no secret", is}, []string{is}},
		"plaintext yet": {"plaintext," + newSecret, newSecret, []string{"no secret", is}, nil},
		"none there":    {newSecret, "", []string{"it has no secret", is, "plaintext first"}, nil},
	} {
		from, _ := listenSecret(t, c.from)
		to, log := listenSecret(t, c.to)
		err := dialable(t, from, to)
		fails(t, name, err, transport.ErrSecret, append(c.says, secret.Variable)...)
		fails(t, name, err, transport.ErrUnreachable)
		waitFor(t, func() bool { return strings.Contains(log.String(), "refused a connection") })
		for _, word := range append(c.logged, secret.Variable) {
			if !strings.Contains(log.String(), word) {
				t.Errorf("%s: %q is missing in the log: %s", name, word, log)
			}
		}
	}
}

func TestWhereTheSecretComesFrom(t *testing.T) {
	testkit.RealTime(t)
	t.Setenv(secret.Variable, oldSecret)
	byVariable, _ := listenSecret(t, "")
	byOption, _ := listenSecret(t, newSecret)
	same, _ := listenSecret(t, oldSecret)
	if err := dialable(t, byVariable, same); err != nil {
		t.Error(err)
	}
	fails(t, "the option", dialable(t, byOption, same), transport.ErrSecret)

	t.Setenv(secret.Variable, "plaintext,short")
	_, err := transport.NewTCPClient(transport.TCPOptions{NodeID: "w"})
	fails(t, "a short one", err, transport.ErrSecret, secret.Variable, "entry 2", "32 characters")

	t.Setenv(secret.Variable, "plaintext")
	ca := newAuthority(t)
	files := ca.files(t, ca.issue(t, uri("prod", "b")))
	certified := listenFiles(t, "b", files, nil)
	plain, _ := listenSecret(t, "")
	fails(t, "certificates", dialable(t, plain, certified), transport.ErrUnreachable, "TLS")
	fails(t, "certificates", dialable(t, same, certified), transport.ErrSecret, "uses certificates")
	both := transport.TCPOptions{NodeID: "b", Secret: newSecret, TLSFiles: files}
	fails(t, "both", both.Validate(), nil, "Secret is set beside")
}

// The text of an address decides. Nothing here is dialled or bound off loopback, even without the
// guard: CheckAddr contacts nobody, and a wildcard without Advertise is refused too.
func TestOffLoopbackNeedsASecret(t *testing.T) {
	testkit.RealTime(t)
	t.Setenv(secret.Variable, "")
	open, _ := listenSecret(t, "")
	for addr, loopback := range map[string]bool{
		"127.0.0.1:1": true, "127.9.9.9:1": true, "[::1]:1": true, "localhost:1": true,
		"192.0.2.1:1": false, "[2001:db8::1]:1": false, "n1.test:1": false, "localhost.test:1": false,
	} {
		err := open.(transport.AddrChecker).CheckAddr(addr)
		if !loopback {
			fails(t, addr, err, transport.ErrSecret, addr+" is not on loopback", secret.Variable,
				"openssl rand -hex 32", "deploy.md")
		} else if err != nil {
			t.Error(err)
		}
	}
	for _, list := range []transport.Secret{"plaintext", newSecret} {
		tr, _ := listenSecret(t, list)
		if err := tr.(transport.AddrChecker).CheckAddr("192.0.2.1:1"); err != nil {
			t.Error(err)
		}
	}
	_, err := transport.ListenTCP("127.0.0.1:0",
		transport.TCPOptions{NodeID: "a", Advertise: "192.0.2.1:1"})
	fails(t, "Advertise", err, transport.ErrSecret, "192.0.2.1:1")
	for _, addr := range []string{"", ":0", "0.0.0.0:0", "[::]:0"} {
		_, err := transport.ListenTCP(addr, transport.TCPOptions{NodeID: "a"})
		fails(t, "listening on "+addr, err, transport.ErrSecret)
	}
	// Without a host, package net would dial this machine, where the transport listens.
	own := strings.TrimPrefix(open.Addr(), "127.0.0.1")
	_, err = open.Dial(t.Context(), transport.Peer{Addr: own}, "test")
	fails(t, "a dial", err, transport.ErrSecret, "not on loopback")
	if s := stats(open); s.Accepted+s.Refused > 0 {
		t.Errorf("it has dialled: %+v", s)
	}
}

func TestSecretIsNotPrinted(t *testing.T) {
	testkit.RealTime(t)
	o := transport.TCPOptions{NodeID: "a", Secret: newSecret}
	tr, _ := listenSecret(t, newSecret)
	tr.Close()
	var out bytes.Buffer
	for _, v := range []any{o, &o, o.Secret, tr} {
		for _, verb := range []string{"%v", "%+v", "%#v", "%s", "%q", "%d"} {
			fmt.Fprintf(&out, verb, v)
		}
		_ = json.NewEncoder(&out).Encode(v)
		slog.New(slog.NewTextHandler(&out, nil)).Info("", "v", v)
		slog.New(slog.NewJSONHandler(&out, nil)).Info("", "v", v)
		hclog.New(&hclog.LoggerOptions{Output: &out}).Info("", "v", v)
	}
	if text := out.String(); strings.Contains(text, newSecret[:8]) || !strings.Contains(text, "(hidden)") {
		t.Error(text)
	}
	var read transport.TCPOptions
	if err := json.Unmarshal([]byte(`{"Secret":"`+newSecret+`"}`), &read); read.Secret != newSecret {
		t.Errorf("from a file of settings: %v", err)
	}
}
