//go:build heavy

package kvhost

import (
	"bytes"
	"context"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"io/fs"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/auth/secret"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/internal/testing/testport"
	"github.com/hessonite/kv/kvhttp"
	"github.com/hessonite/kv/transport"
)

const oldSecret, newSecret = "5f0c9a17e2b84d635f0c9a17e2b84d63", "c81d4e7a09f3b625c81d4e7a09f3b625"

func keyOfSecret(t *testing.T, text string) secret.Key {
	list, err := secret.Parse(text)
	must(t, err)
	return list.Keys[0]
}

func askWithToken(h http.Handler, path, token string) *httptest.ResponseRecorder {
	w, r := httptest.NewRecorder(), httptest.NewRequest("GET", path, nil)
	r.Header.Set("Authorization", "Bearer "+token)
	h.ServeHTTP(w, r)
	return w
}

// Open refuses by the text, before it starts anything that dials. The addresses are reserved for
// documentation.
func TestOpenOffLoopbackNeedsASecret(t *testing.T) {
	testkit.RealTime(t)
	t.Setenv(secret.Variable, "")
	for addr, change := range map[string]func(*Options){
		"192.0.2.1:7001": func(o *Options) { o.Peers = []string{"a=192.0.2.1:7001"} },
		"192.0.2.2:7001": func(o *Options) { o.Peers = append(o.Peers, "b=192.0.2.2:7001") },
		"192.0.2.3:7001": func(o *Options) {
			*o = Options{Cluster: "orders", Peers: []string{"a=192.0.2.3:7001"}}
		},
	} {
		o := alone(t)
		o.Listen = "127.0.0.1:0"
		change(&o)
		_, err := Open(t.Context(), o)
		fails(t, err, kv.ErrInvalid, addr+" is not on loopback", secret.Variable, "deploy.md")
		if _, err := os.Stat(o.Dir); err == nil {
			t.Errorf("%s: the directory was made", addr)
		}
	}
	o := alone(t)
	o.Secret = "changeme"
	_, err := Open(t.Context(), o)
	fails(t, err, kv.ErrInvalid, "Secret", "32 characters")
}

func TestAdminAdmitsByTheSecret(t *testing.T) {
	testkit.Slow(t)
	t.Setenv(secret.Variable, "plaintext,"+oldSecret)
	h, err := Open(t.Context(), alone(t))
	must(t, err)
	defer h.Close()
	ours, other := keyOfSecret(t, oldSecret), keyOfSecret(t, newSecret)
	const own = "of its own for operators"
	nobody := func(*x509.Certificate) bool { return false }
	for i, c := range []struct {
		options     kvhttp.AdminOptions
		token, says string
	}{
		{token: ours.Token(), says: `"a"`},
		{token: other.Token(), says: other.Fingerprint + ", and this host accepts only " + ours.Fingerprint},
		{token: oldSecret, says: "no token of its own"},
		{token: "plaintext", says: "no token of its own"},
		{token: "", says: "no token of its own"},
		{kvhttp.AdminOptions{Token: "secret-of-the-tests"}, ours.Token(), own},
		{kvhttp.AdminOptions{Token: "short"}, ours.Token(), "fewer than 16"},
		{kvhttp.AdminOptions{ReadToken: "secret-of-the-tests"}, ours.Token(), own},
		{kvhttp.AdminOptions{ClientCertificate: nobody}, ours.Token(), own},
	} {
		w := askWithToken(h.Admin(c.options), admin.Prefix+"nodes", c.token)
		if (w.Code == http.StatusOK) != (i == 0) || !strings.Contains(w.Body.String(), c.says) {
			t.Errorf("case %d: %d %s", i, w.Code, w.Body)
		}
	}
	w := askWithToken(kvhttp.Admin(h.Node(), kvhttp.AdminOptions{}), admin.Prefix+"nodes", ours.Token())
	if w.Code == http.StatusOK {
		t.Error("the handler of a node admits by the secret")
	}
}

// A TCP transport that the program brings has taken the same variable.
func TestAdminAdmitsByTheSecretOfAGivenTransport(t *testing.T) {
	testkit.Slow(t)
	t.Setenv(secret.Variable, oldSecret)
	tcp, err := transport.ListenTCP(testport.Addr(t),
		transport.TCPOptions{NodeID: "a", ClusterID: "orders"})
	must(t, err)
	defer tcp.Close()
	h, err := Open(t.Context(), Options{Cluster: "orders", ID: "a", Dir: t.TempDir(),
		Peers: []string{"a=" + tcp.Addr()}, Transport: tcp})
	must(t, err)
	defer h.Close()
	token := keyOfSecret(t, oldSecret).Token()
	w := askWithToken(h.Admin(kvhttp.AdminOptions{}), admin.Prefix+"nodes", token)
	if w.Code != http.StatusOK {
		t.Errorf("%d %s", w.Code, w.Body)
	}
}

// transcript collects all that the hosts of a test show to people.
type transcript struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (s *transcript) Write(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.text.Write(p)
}

// rotation is three peers and a worker on loopback.
type rotation struct {
	*testing.T
	ctx   context.Context
	dir   string
	peers []string
	up    [4]*Host // the last is the worker
	shown transcript
}

// start starts a host, after it has stopped the one that runs in its place.
func (r *rotation) start(i int, list transport.Secret) {
	r.stop(i)
	o := Options{Cluster: "orders", Peers: r.peers, Secret: list,
		Log: slog.New(slog.NewTextHandler(&r.shown, &slog.HandlerOptions{Level: slog.LevelDebug}))}
	if i < len(r.peers) {
		o.ID = fmt.Sprint("n", i)
		o.Dir = filepath.Join(r.dir, o.ID)
	}
	fmt.Fprintf(&r.shown, "%v %+v %#v", o, &o, o)
	o.Log.Info("starting", "options", o)
	h, err := Open(r.ctx, o)
	must(r.T, err)
	r.up[i] = h
}

func (r *rotation) stop(i int) {
	if h := r.up[i]; h != nil {
		r.up[i] = nil
		must(r.T, h.Close())
		fmt.Fprintf(&r.shown, "%+v", h.cfg)
	}
}

// restartBesideAWriter restarts a peer, and returns how many additions were acknowledged meanwhile.
func (r *rotation) restartBesideAWriter(i int, list transport.Secret) int64 {
	var added atomic.Int64
	var done atomic.Bool
	var writer sync.WaitGroup
	n := r.up[3].Node()
	writer.Go(func() {
		for !done.Load() && sleep(r.ctx, 5*time.Millisecond) {
			if _, err := n.Add(r.ctx, []byte("count"), 1); err != nil {
				r.Errorf("a write while n%d restarts: %v", i, err)
				return
			}
			added.Add(1)
		}
	})
	func() {
		defer writer.Wait()
		defer done.Store(true)
		r.start(i, list)
		must(r.T, r.up[i].Ready(r.ctx))
	}()
	return added.Load()
}

// status returns the report that kvctl gets with the first secret of the list.
func (r *rotation) status(list transport.Secret) string {
	h := r.up[0]
	w := askWithToken(h.Admin(kvhttp.AdminOptions{}), admin.Prefix+"status",
		keyOfSecret(r.T, string(list)).Token())
	if w.Code != http.StatusOK {
		r.Fatalf("the status: %s", w.Body)
	}
	page := askWithToken(kvhttp.Status(h.Node()), "/cluster", "")
	_, _ = fmt.Fprintf(&r.shown, "%s %s %+v", w.Body, page.Body, h.Node().Status())
	_ = json.NewEncoder(&r.shown).Encode(h.Status())
	return w.Body.String()
}

// showsNo checks the transcript, and every file of the stores.
func (r *rotation) showsNo(texts ...string) {
	all := map[string][]byte{"the transcript": r.shown.text.Bytes()}
	must(r.T, filepath.WalkDir(r.dir, func(path string, d fs.DirEntry, err error) error {
		if err == nil && !d.IsDir() {
			all[path], err = os.ReadFile(path)
		}
		return err
	}))
	for where, content := range all {
		for i, text := range texts {
			if bytes.Contains(content, []byte(text)) {
				r.Errorf("%s holds confidential text %d", where, i)
			}
		}
	}
}

// A cluster in the middle of getting its first secret goes on to a second one.
func TestRotationOfTheSecret(t *testing.T) {
	testkit.Slow(t)
	t.Setenv(secret.Variable, "")
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	r := &rotation{T: t, ctx: ctx, dir: t.TempDir()}
	for i := range 3 {
		r.peers = append(r.peers, fmt.Sprintf("n%d=%s", i, testport.Addr(t)))
	}
	for i := range r.up {
		defer r.stop(i)
		r.start(i, oldSecret+",plaintext")
	}
	for _, h := range r.up {
		must(t, h.Ready(ctx))
	}
	if status := r.status(oldSecret); !strings.Contains(status, "has the entry plaintext") {
		t.Errorf("the status shows no open port: %s", status)
	}
	var added int64
	for round, list := range []transport.Secret{
		oldSecret + "," + newSecret, newSecret + "," + oldSecret, newSecret,
	} {
		for i := range r.peers {
			added += r.restartBesideAWriter(i, list)
		}
		r.start(3, list)
		must(t, r.up[3].Ready(ctx))
		if status := r.status(list); strings.Contains(status, "unprotected") {
			t.Errorf("after round %d: %s", round+1, status)
		}
	}
	if got, err := r.up[3].Node().Add(ctx, []byte("count"), 0); got != added || added == 0 {
		t.Errorf("the count is %d of %d: %v", got, added, err)
	}

	was, is := keyOfSecret(t, oldSecret), keyOfSecret(t, newSecret)
	for list, says := range map[transport.Secret]string{oldSecret: was.Fingerprint, "": "no secret"} {
		r.start(3, list)
		var err error
		for ctx.Err() == nil && !strings.Contains(fmt.Sprint(err), secret.Variable) {
			short, cancel := context.WithTimeout(ctx, 300*time.Millisecond)
			err = r.up[3].Ready(short)
			cancel()
			if err == nil {
				t.Fatalf("a worker with %s is ready", says)
			}
		}
		fails(t, err, kv.ErrNoQuorum, says, is.Fingerprint, secret.Variable)
		fmt.Fprintln(&r.shown, err)
	}
	for i := range r.up {
		r.stop(i)
	}
	r.showsNo(oldSecret, newSecret, was.Token(), is.Token(),
		string(was.Authority().Seed()), string(is.Authority().Seed()))
}
