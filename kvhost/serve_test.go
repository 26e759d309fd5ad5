//go:build heavy

package kvhost

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/signal"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/auth/secret"
	"github.com/hessonite/kv/internal/private"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/internal/testing/testport"
	"github.com/hessonite/kv/internal/wait"
	"github.com/hessonite/kv/kvhttp"
	"github.com/hessonite/kv/kvqueue"
)

const operatorToken = "the token of an operator"

// site is a host with real ports, in real time.
type site struct {
	*testing.T
	ctx  context.Context
	addr string
	o    Options
}

func newSite(t *testing.T) *site {
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	t.Cleanup(cancel)
	s := &site{t, ctx, testport.Addr(t), Options{Dir: t.TempDir()}}
	private.Of(&s.o.Node).Disk.Small = true
	return s
}

func (s *site) start(parts ...kv.Part) *Host {
	s.Helper()
	h, err := Start(s.ctx, s.o, parts...)
	must(s.T, err)
	s.Cleanup(func() { must(s.T, h.Close()) })
	return h
}

// get returns the status and the body, or the error. headers are names and values in turn.
func (s *site) get(path string, headers ...string) string {
	r, _ := http.NewRequestWithContext(s.ctx, "GET", "http://"+s.addr+path, nil)
	r.Close = true
	for i := 0; i < len(headers); i += 2 {
		r.Header.Set(headers[i], headers[i+1])
	}
	answer, err := http.DefaultTransport.RoundTrip(r)
	if err != nil {
		return err.Error()
	}
	defer answer.Body.Close()
	body, err := io.ReadAll(answer.Body)
	if err != nil {
		return err.Error()
	}
	return fmt.Sprint(answer.StatusCode, " ", string(body))
}

func (s *site) answers(want, path string, headers ...string) {
	s.Helper()
	if got := s.get(path, headers...); !strings.HasPrefix(got, want) {
		s.Errorf("%s with %q: got %.200s, want %s", path, headers, got, want)
	}
}

func (s *site) until(what string, holds func() bool) {
	s.Helper()
	for !holds() {
		if !sleep(s.ctx, readyPoll) {
			s.Fatalf("gave up waiting until %s", what)
		}
	}
}

func kvctl(token string) []string {
	return []string{admin.Header, "1", "Authorization", "Bearer " + token}
}

func echo(*kv.Node) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprint(w, "routes ", r.URL.Path)
	})
}

func TestServeAnswersProbesAndKvctlFirst(t *testing.T) {
	s, goOn := newSite(t), make(chan struct{})
	s.o.Parts = []kv.Part{Serve(s.addr, kvhttp.AdminOptions{Token: operatorToken}, echo),
		kv.PartFunc(func(context.Context, *kv.Node) error { <-goOn; return nil })}
	h, err := Open(s.ctx, s.o)
	must(t, err)
	defer h.Close()
	s.answers("200", "/livez")
	s.until("the store is ready", func() bool { return h.unready() == nil })
	s.answers("503", "/readyz")
	s.answers("503 the service is not ready", "/orders")
	s.answers("200", "/admin/v1/status", kvctl(operatorToken)...)

	close(goOn)
	must(t, h.Ready(s.ctx))
	s.answers("200", "/readyz")
	s.answers("200 [", "/admin/v1/nodes", "Authorization", "Bearer "+operatorToken)
	s.answers("401", "/admin/v1/status")
	s.answers("401", "/admin/v1/status", kvctl("not the token of an operator")...)
	s.answers("404", "/admin/v1/of-a-later-release", kvctl(operatorToken)...)
	for _, path := range []string{"/orders", "/admin/", "/admin/users", "/admin/v1/users",
		"/admin/x/v1/status", "/api/v1/status", "/shop/livez", "/debug/vars/own"} {
		s.answers("200 routes "+path, path)
	}
	s.answers("404", "/debug/vars")
	s.answers("404", "/api/debug/vars")
}

func TestServeAdmitsNobodyByTheSecret(t *testing.T) {
	const shared = "0123456789abcdef0123456789abcdef"
	list, err := secret.Parse(shared)
	must(t, err)
	s := newSite(t)
	s.o.Secret = shared
	if h := s.start(Serve(s.addr, kvhttp.AdminOptions{}, echo)); len(h.cfg.secretList.Keys) != 1 {
		t.Fatal("the host has no secret")
	}
	s.answers("401", "/admin/v1/status", kvctl(list.Keys[0].Token())...)
	s.answers("401", "/admin/v1/status", kvctl("")...)
	s.answers("200 routes", "/admin/v1/status", "Authorization", "Bearer "+list.Keys[0].Token())
}

func TestServeNeverServesTheDefaultMux(t *testing.T) {
	s := newSite(t)
	for _, routes := range []func(*kv.Node) http.Handler{nil,
		func(*kv.Node) http.Handler { return nil },
		func(*kv.Node) http.Handler { return http.MaxBytesHandler(http.DefaultServeMux, 1) }} {
		h := s.start(Serve(s.addr, kvhttp.AdminOptions{}, routes))
		s.answers("404", "/debug/vars")
		must(t, h.Close())
	}
	_, err := Start(s.ctx, s.o, Serve(s.addr, kvhttp.AdminOptions{Token: operatorToken},
		func(*kv.Node) http.Handler { return http.DefaultServeMux }))
	fails(t, err, kv.ErrInvalid, "http.NewServeMux")
}

func TestServeThatCannotListenLeavesNothingOpen(t *testing.T) {
	s := newSite(t)
	web := Serve(s.addr, kvhttp.AdminOptions{}, echo)
	_, err := Start(s.ctx, s.o, web, web)
	fails(t, err, syscall.EADDRINUSE)
	_, err = Start(s.ctx, s.o, web, Serve("", kvhttp.AdminOptions{}, echo))
	fails(t, err, kv.ErrInvalid, "no address")
	_, err = Start(s.ctx, s.o, kv.PartFunc(web.Prepare))
	fails(t, err, kv.ErrInvalid, "Serve")
	s.start(web)
	s.answers("200 routes", "/")
}

// A host that has lost its only copy is not ready until an operator acts.
func TestStartWaitsForAnOperatorWhoCanGetIn(t *testing.T) {
	s := newSite(t)
	must(t, s.start().Close())
	must(t, os.RemoveAll(filepath.Join(s.o.Dir, nodeDir)))

	_, err := Start(s.ctx, s.o, Serve(s.addr, kvhttp.AdminOptions{}, echo))
	fails(t, err, kv.ErrNoOwner, "-force")

	ctx, cancel := context.WithCancel(s.ctx)
	started := wait.Start(func() error {
		_, err := Start(ctx, s.o, Serve(s.addr, kvhttp.AdminOptions{Token: operatorToken}, echo))
		return err
	})
	s.until("the status asks for an operator", func() bool {
		return strings.Contains(s.get("/admin/v1/status", kvctl(operatorToken)...), "-force")
	})
	if got := s.get("/readyz"); !strings.HasPrefix(got, "503") || strings.Contains(got, s.o.Dir) {
		t.Errorf("readyz tells customers %s", got)
	}
	if started.Ends(2 * operatorPoll) {
		t.Error("Start has not waited")
	}
	cancel()
	fails(t, started.Err(), context.Canceled, "-force")
}

func TestCloseFinishesRequestsBeforeItEndsParts(t *testing.T) {
	var d diary
	s, began, goOn := newSite(t), make(chan struct{}), make(chan struct{})
	h := s.start(running(func(ctx context.Context, _ *kv.Node) error {
		<-ctx.Done()
		d.note("the part ends")
		return nil
	}), Serve(s.addr, kvhttp.AdminOptions{}, func(n *kv.Node) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			close(began)
			<-goOn
			fmt.Fprint(w, n.Set(r.Context(), []byte("k"), nil))
			d.note("the request ends")
		})
	}))
	var all sync.WaitGroup
	all.Go(func() { s.answers("200 <nil>", "/") })
	<-began
	all.Go(func() { _ = h.Close() })
	s.until("it stops listening", func() bool {
		return strings.Contains(s.get("/livez"), "refused")
	})
	close(goOn)
	all.Wait()
	d.has(t, "the request ends", "the part ends")
}

func TestCloseCutsOffEndlessRequests(t *testing.T) {
	testkit.RealTime(t)
	t.Parallel()
	var began sync.WaitGroup
	var ended atomic.Int32
	s := newSite(t)
	h := s.start(Serve(s.addr, kvhttp.AdminOptions{}, func(*kv.Node) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			defer ended.Add(1)
			if r.URL.Path == "/socket" {
				conn, _, _ := http.NewResponseController(w).Hijack()
				defer conn.Close()
			}
			began.Done()
			<-r.Context().Done()
		})
	}))
	var clients sync.WaitGroup
	defer clients.Wait()
	for _, path := range []string{"/feed", "/socket"} {
		began.Add(1)
		clients.Go(func() { s.get(path) })
	}
	began.Wait()
	closing := time.Now()
	if must(t, h.Close()); ended.Load() != 2 || time.Since(closing) < drainTimeout {
		t.Errorf("%d of 2 handlers have ended, after %v", ended.Load(), time.Since(closing))
	}
}

// serviceEnv makes a process of this test binary run loneService.
const serviceEnv = "KVHOST_TEST_SERVICE"

type serviceArgs struct{ Dir, Addr string }

// loneService prints a line when it runs, and the path of each request that begins.
func loneService(a serviceArgs) error {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	jobs := kvqueue.New[string]("jobs", kvqueue.Options{})
	routes := func(n *kv.Node) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			fmt.Println(r.URL.Path)
			sleep(r.Context(), 20*time.Millisecond)
			fmt.Fprint(w, n.Transact(r.Context(), func(tx *kv.Tx) error {
				tx.Set([]byte(r.URL.Path), nil)
				return jobs.Put(tx, r.URL.Path)
			}))
		})
	}
	before := runtime.NumGoroutine() - 1 // that of NotifyContext ends with the signal
	h, err := Start(ctx, Options{Dir: a.Dir}, Serve(a.Addr, kvhttp.AdminOptions{}, routes),
		kvqueue.Worker(jobs, 4, func(context.Context, *kv.Node, *kvqueue.Job[string]) error {
			return nil
		}))
	if err != nil {
		return err
	}
	fmt.Println("runs")
	<-ctx.Done()
	err = h.Close()
	// A goroutine counts for a moment after it has said that it is done.
	ending, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	for runtime.NumGoroutine() > before {
		if !sleep(ending, readyPoll) {
			stacks := make([]byte, 1<<20)
			return fmt.Errorf("goroutines are left:\n%s", stacks[:runtime.Stack(stacks, true)])
		}
	}
	return err
}

func TestSignalUnderLoadFailsNoRequest(t *testing.T) {
	s := newSite(t)
	cmd := testkit.SelfCommand(t, serviceEnv, serviceArgs{s.o.Dir, s.addr})
	out, err := cmd.StdoutPipe()
	must(t, errors.Join(err, cmd.Start()))
	defer context.AfterFunc(s.ctx, func() { _ = cmd.Process.Kill() })()
	lines := bufio.NewScanner(out)
	lines.Scan()

	var answers sync.Map
	var clients sync.WaitGroup
	for client := range 16 {
		clients.Go(func() {
			for i, got := 0, "200"; strings.HasPrefix(got, "200"); i++ {
				path := fmt.Sprintf("/%d-%d", client, i)
				got = s.get(path)
				answers.Store(path, got)
			}
		})
	}
	var begun []string
	for lines.Scan() {
		if begun = append(begun, lines.Text()); len(begun) == 100 {
			must(t, cmd.Process.Signal(syscall.SIGTERM))
		}
	}
	clients.Wait()
	must(t, cmd.Wait())
	s.o = Options{Dir: s.o.Dir}
	n := s.start().Node()
	for _, path := range begun {
		_, err := n.Get(s.ctx, []byte(path))
		if got, _ := answers.Load(path); got != "200 <nil>" || err != nil {
			t.Errorf("%s had begun, and got %v; its key: %v", path, got, err)
		}
	}
	if conn, err := net.Dial("tcp", s.addr); err == nil || len(begun) < 100 {
		t.Errorf("%d requests have begun, and the port gives %v", len(begun), conn)
	}
}
