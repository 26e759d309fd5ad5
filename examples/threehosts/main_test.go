package main

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/iotest"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/testing/testport"
	"github.com/hessonite/kv/kvhttp"
)

// argsEnv makes a process of this test binary one of the three hosts: it holds its arguments.
const argsEnv = "THREEHOSTS_TEST_ARGS"

// programs are what this test binary runs when it is called by one of their names.
var programs = map[string]func(){"threehosts": main}

func TestMain(m *testing.M) {
	if program := programs[filepath.Base(os.Args[0])]; program != nil {
		program()
		return
	}
	if args := os.Getenv(argsEnv); args != "" {
		os.Args = append(os.Args[:1], strings.Split(args, "\n")...)
		main()
		return
	}
	os.Exit(m.Run())
}

// host is one of the three, and its process while that runs.
type host struct {
	id, http string
	args     []string
	cmd      *exec.Cmd
	log      *logText
	exited   chan struct{}
}

func newHosts(t *testing.T, more ...string) []*host {
	t.Helper()
	var free []string
	for range 6 {
		free = append(free, testport.Addr(t))
	}
	dir := t.TempDir()
	peers := "n1=" + free[0] + ",n2=" + free[1] + ",n3=" + free[2]
	var hosts []*host
	for i, id := range []string{"n1", "n2", "n3"} {
		h := &host{id: id, http: free[3+i]}
		h.args = []string{"-id", id, "-peers", peers, "-dir", filepath.Join(dir, id), "-http", h.http}
		h.args = append(h.args, more...)
		hosts = append(hosts, h)
	}
	return hosts
}

// launch makes cmd the process of the host, until the test ends.
func (h *host) launch(t *testing.T, cmd *exec.Cmd) {
	t.Helper()
	log, exited := &logText{ready: make(chan struct{})}, make(chan struct{})
	cmd.Stderr = log
	cmd.Env = append(cmd.Environ(), "GORACE=exitcode=0 atexit_sleep_ms=0") // see hasRace
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	go func() {
		_ = cmd.Wait()
		close(exited)
	}()
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		if <-exited; hasRace(log.String()) {
			t.Errorf("%s has a data race", h.id)
		}
		if t.Failed() {
			t.Logf("%s:\n%s", h.id, log)
		}
	})
	h.cmd, h.log, h.exited = cmd, log, exited
}

// hasRace reports whether a log tells of a data race. One in hashicorp/raft is known and left out:
// a leader reads a voter's ID without the lock while it stores the same ID with a new address.
func hasRace(log string) bool {
	for _, report := range strings.Split(log, "WARNING: DATA RACE")[1:] {
		if !strings.Contains(report, ":\n  github.com/hashicorp/raft.updateLastAppended()") {
			return true
		}
	}
	return false
}

// start starts the processes of hosts, and returns when each says that it is ready.
func start(ctx context.Context, t *testing.T, hosts ...*host) {
	t.Helper()
	for _, h := range hosts {
		cmd := exec.Command(os.Args[0])
		cmd.Env = append(os.Environ(), argsEnv+"="+strings.Join(h.args, "\n"))
		h.launch(t, cmd)
	}
	for _, h := range hosts {
		select {
		case <-h.log.ready:
		case <-h.exited:
			t.Fatalf("%s has ended instead of being ready", h.id)
		case <-ctx.Done():
			t.Fatalf("%s is not ready: %v", h.id, ctx.Err())
		}
	}
}

// end sends a signal to the process, and waits for its end.
func (h *host) end(ctx context.Context, t *testing.T, s os.Signal) {
	t.Helper()
	if err := h.cmd.Process.Signal(s); err != nil {
		t.Fatalf("%s: %v", h.id, err)
	}
	select {
	case <-h.exited:
	case <-ctx.Done():
		t.Fatalf("%s does not end: %v", h.id, ctx.Err())
	}
}

// ask sends a request, and repeats it as a client does, while the status code says that another try
// may succeed.
func (h *host) ask(ctx context.Context, t *testing.T, method, path, body string) string {
	t.Helper()
	for {
		url := "http://" + h.http + path
		r, err := http.NewRequestWithContext(ctx, method, url, strings.NewReader(body))
		if err != nil {
			t.Fatal(err)
		}
		answer, err := http.DefaultClient.Do(r)
		if err != nil {
			t.Fatalf("%s: %v", h.id, err)
		}
		text, err := io.ReadAll(answer.Body)
		answer.Body.Close()
		if err != nil {
			t.Fatalf("%s: %v", h.id, err)
		}
		switch answer.StatusCode {
		case http.StatusOK:
			return string(text)
		case http.StatusServiceUnavailable, http.StatusGatewayTimeout:
		default:
			t.Fatalf("%s: %s %s: %s: %s", h.id, method, path, answer.Status, text)
		}
		select {
		case <-time.After(50 * time.Millisecond):
		case <-ctx.Done():
			t.Fatalf("%s: %s %s: %s: %s", h.id, method, path, answer.Status, text)
		}
	}
}

func (h *host) put(ctx context.Context, t *testing.T, value string) {
	t.Helper()
	h.ask(ctx, t, "PUT", "/kv/greeting", value)
}

func (h *host) expect(ctx context.Context, t *testing.T, value string) {
	t.Helper()
	if got := h.ask(ctx, t, "GET", "/kv/greeting", ""); got != value {
		t.Fatalf("%s answers %q, not %q", h.id, got, value)
	}
}

// primaryFirst puts the host whose node is the primary before the two others.
func primaryFirst(ctx context.Context, t *testing.T, hosts []*host) []*host {
	t.Helper()
	for i, h := range hosts {
		var health kvhttp.HealthReport
		if err := json.Unmarshal([]byte(h.ask(ctx, t, "GET", "/readyz", "")), &health); err != nil {
			t.Fatal(err)
		}
		if health.Role == "primary" {
			return []*host{h, hosts[(i+1)%3], hosts[(i+2)%3]}
		}
	}
	t.Fatal("no node is the primary")
	return nil
}

// logText is what a process logs.
type logText struct {
	mu    sync.Mutex
	text  bytes.Buffer
	ready chan struct{}
}

func (l *logText) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	before := bytes.Contains(l.text.Bytes(), []byte("INFO ready"))
	l.text.Write(b)
	if !before && bytes.Contains(l.text.Bytes(), []byte("INFO ready")) {
		close(l.ready)
	}
	return len(b), nil
}

func (l *logText) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}

// Three processes are one store: it goes on when the primary is killed, and after all were stopped.
func TestThreeProcesses(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	hosts := newHosts(t)
	start(ctx, t, hosts...)
	hosts[0].put(ctx, t, "hello")
	hosts[1].expect(ctx, t, "hello")

	all := primaryFirst(ctx, t, hosts)
	all[0].end(ctx, t, os.Kill)
	all[1].expect(ctx, t, "hello")
	all[2].put(ctx, t, "still here")
	all[1].expect(ctx, t, "still here")
	start(ctx, t, all[0])
	all[0].expect(ctx, t, "still here")

	for _, h := range hosts {
		h.end(ctx, t, syscall.SIGTERM)
		if code := h.cmd.ProcessState.ExitCode(); code != 0 {
			t.Errorf("%s ended with status %d", h.id, code)
		}
	}
	start(ctx, t, hosts...)
	for _, h := range hosts {
		h.expect(ctx, t, "still here")
	}
}

// What a client sends is limited, and the status code tells it what became of its request.
func TestStatusCodes(t *testing.T) {
	n, err := kv.Open(t.Context(), kv.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer n.Close()
	h := handler(n, kvhttp.Health(n))
	for _, c := range []struct {
		method, key string
		body        io.Reader
		want        int
	}{
		{"PUT", "a", strings.NewReader("1"), http.StatusOK},
		{"GET", "a", nil, http.StatusOK},
		{"DELETE", "a", nil, http.StatusOK},
		{"GET", "a", nil, http.StatusNotFound},
		{"PUT", "a%2Fb", bytes.NewReader(make([]byte, maxValue)), http.StatusOK},
		{"PUT", "a", bytes.NewReader(make([]byte, maxValue+1)), http.StatusRequestEntityTooLarge},
		{"PUT", strings.Repeat("k", kv.MaxKeySize+1), strings.NewReader("1"), http.StatusRequestEntityTooLarge},
		{"PUT", "a", iotest.ErrReader(io.ErrUnexpectedEOF), http.StatusBadRequest},
		{"POST", "a", nil, http.StatusMethodNotAllowed},
	} {
		w := httptest.NewRecorder()
		h.ServeHTTP(w, httptest.NewRequest(c.method, "/kv/"+c.key, c.body))
		if w.Code != c.want {
			t.Errorf("%s %.20s: status %d, want %d: %s", c.method, c.key, w.Code, c.want, w.Body)
		}
	}
}
