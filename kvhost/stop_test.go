//go:build heavy

package kvhost

import (
	"bufio"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/internal/testing/testport"
	"github.com/hessonite/kv/internal/wait"
	"github.com/hessonite/kv/kvhttp"
)

// dockerKillsAfter is the default time from SIGTERM to SIGKILL.
const dockerKillsAfter = 10 * time.Second

// closesIn closes hosts all at once, and checks how long that takes.
func (c *hosts) closesIn(least, most time.Duration, ids ...string) {
	c.Helper()
	began := time.Now()
	must(c.T, inParallel(ids, func(id string) error { return c.up[id].Close() }))
	if took := time.Since(began); took < least || took > most {
		c.Errorf("%v closed in %v, want %v to %v", ids, took, least, most)
	}
}

// A real port would stop virtual time, so these tests note the probes themselves.
func TestOnlyAHostBehindABalancerLingers(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(c *hosts) {
		const prompt = 500 * time.Millisecond
		parts := ordinaryParts(c.T)
		c.startAlone(parts...).parts.noteProbe()
		c.closesIn(0, prompt, loneID)

		c.adjust = func(o *Options) { o.Parts = parts }
		c.start("a", "b", "c")
		primary, _, _ := c.roles()
		c.closesIn(0, prompt, primary) // nobody probes it
		c.start(primary)

		c.up["a"].parts.noteProbe()
		time.Sleep(probedWithin + time.Second)
		c.closesIn(0, prompt, "a") // nobody probes it any more
		c.start("a")

		c.finds("a", allIsWell)
		primary, other, _ := c.roles()
		c.up[primary].parts.noteProbe()
		var closing sync.WaitGroup
		closing.Go(func() { c.closesIn(6*time.Second, lingerFor+prompt, primary) })
		c.finds(other, "Verdict:busy.*Healthy:false.*"+primary+" is stopping")
		c.count(primary, 1)
		closing.Wait()
	})
}

func TestHostsThatStopTogetherCloseBeforeDockerKillsThem(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(c *hosts) {
		parts := ordinaryParts(c.T)
		c.adjust = func(o *Options) { o.Parts = parts }
		for _, apart := range []time.Duration{0, time.Second} {
			c.start("a", "b", "c")
			var closing sync.WaitGroup
			for _, id := range []string{"a", "b", "c"} {
				c.up[id].parts.noteProbe()
				closing.Go(func() { c.closesIn(0, dockerKillsAfter-time.Second, id) })
				time.Sleep(apart)
			}
			closing.Wait()
		}
	})
}

func TestAHostServesWhileItsBalancerTurnsAway(t *testing.T) {
	testkit.RealTime(t)
	t.Parallel()
	s := newSite(t)
	s.o.Cluster, s.o.Peers = "orders", []string{"a=" + testport.Addr(t)}
	s.o.ID = "a"
	s.start()
	s.o = Options{Cluster: s.o.Cluster, Peers: s.o.Peers} // a worker, so the peer stays
	h := s.start(Serve(s.addr, kvhttp.AdminOptions{}, echo))
	s.until("it is ready", func() bool { return strings.HasPrefix(s.get("/readyz"), "200") })
	_, answers := s.send("GET /before HTTP/1.1")
	if r, err := http.ReadResponse(answers, nil); err != nil || r.Close {
		t.Errorf("before the stop: %+v, %v", r, err)
	}

	began := time.Now()
	closed := wait.Start(h.Close)
	s.until("readyz fails", func() bool { return strings.HasPrefix(s.get("/readyz"), "503") })
	s.answers("200", "/livez")
	_, answers = s.send("GET /during HTTP/1.1")
	if r, err := http.ReadResponse(answers, nil); err != nil || r.StatusCode != 200 || !r.Close {
		t.Errorf("want an answer that ends its connection, got %+v, %v", r, err)
	}
	s.until("requests fail", func() bool { return s.get("/orders") != "200 routes /orders" })
	if served := time.Since(began); served < 6*time.Second {
		t.Errorf("it has served for only %v", served)
	}
	must(t, closed.Err())
}

// send opens a connection, and writes the head of a request unless there are no lines.
func (s *site) send(lines ...string) (net.Conn, *bufio.Reader) {
	s.Helper()
	conn, err := net.Dial("tcp", s.addr)
	must(s.T, err)
	s.Cleanup(func() { _ = conn.Close() })
	must(s.T, conn.SetDeadline(time.Now().Add(time.Minute)))
	if len(lines) > 0 {
		_, err = fmt.Fprintf(conn, "%s\r\nHost: a\r\n\r\n", strings.Join(lines, "\r\n"))
		must(s.T, err)
	}
	return conn, bufio.NewReader(conn)
}

// Ordinary requests are under way throughout, so nothing here can have ended with their grace.
func TestStreamsEndWhenThePortCloses(t *testing.T) {
	s, goOn := newSite(t), make(chan struct{})
	var began sync.WaitGroup
	routes := func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/events" || r.Method == http.MethodPost {
			w.Header().Set("Content-Type", "text/event-stream; charset=utf-8")
			w.(http.Flusher).Flush()
		}
		switch r.URL.Path {
		case "/socket": // the handler returns, and leaves the connection to others
			_, _, _ = w.(http.Hijacker).Hijack()
			began.Done()
		case "/polite":
			conn, _, _ := http.NewResponseController(w).Hijack()
			began.Done()
			<-r.Context().Done()
			_ = conn.Close()
		case "/ordinary":
			began.Done()
			<-goOn
			fmt.Fprint(w, "context: ", r.Context().Err())
		default:
			began.Done()
			<-r.Context().Done()
		}
	}
	h := s.start(Serve(s.addr, kvhttp.AdminOptions{},
		func(*kv.Node) http.Handler { return http.HandlerFunc(routes) }))
	open := func(lines ...string) io.Reader {
		began.Add(min(len(lines), 1))
		_, answer := s.send(lines...)
		began.Wait()
		return answer
	}
	endless := []io.Reader{open(), open("GET /events HTTP/1.1"),
		open("GET /silent HTTP/1.1", "Accept: text/event-stream"),
		open("GET /socket HTTP/1.1"), open("GET /polite HTTP/1.1")}
	ordinary := []io.Reader{open("GET /ordinary HTTP/1.1"), open("POST /ordinary HTTP/1.1")}

	closing := time.Now()
	closed := wait.Start(h.Close)
	for i, answer := range endless {
		if _, err := io.ReadAll(answer); err != nil {
			t.Errorf("connection %d: %v", i, err)
		}
	}
	if took := time.Since(closing); took > 4*time.Second { // net/http ends a new one after five
		t.Errorf("the connections have closed after %v", took)
	}
	close(goOn)
	for _, answer := range ordinary {
		if text, err := io.ReadAll(answer); !strings.Contains(string(text), "context: <nil>") {
			t.Errorf("an ordinary request got %q, %v", text, err)
		}
	}
	must(t, closed.Err())
	if left := h.parts.servers[0].(*httpServer).conns.states; len(left) > 0 {
		t.Errorf("connections are still tracked: %v", left)
	}
}

func TestServeOutwaitsTheIdleConnectionsOfABalancer(t *testing.T) {
	s := newSite(t)
	s.start(Serve(s.addr, kvhttp.AdminOptions{}, func(*kv.Node) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			server := r.Context().Value(http.ServerContextKey).(*http.Server)
			err := http.NewResponseController(w).SetWriteDeadline(time.Time{})
			fmt.Fprint(w, server.IdleTimeout > 600*time.Second, err)
		})
	}))
	s.answers("200 true <nil>", "/")
}

func TestAHandlersPanicIsLogged(t *testing.T) {
	std, own, s := defaultLog(t), new(printout), newSite(t)
	s.o.Parts = []kv.Part{Serve(s.addr, kvhttp.AdminOptions{}, func(*kv.Node) http.Handler {
		return http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic("out of\npaper") })
	})}
	panics := func() {
		h, err := Open(s.ctx, s.o)
		must(t, err)
		must(t, h.Ready(s.ctx))
		s.get("/")
		must(t, h.Close())
	}
	panics()
	std.has(t, "out of\npaper") // a host without a log does not swallow it

	s.o.Log = slog.New(slog.NewTextHandler(own, nil))
	panics()
	own.has(t, "level=ERROR", `out of\npaper`, "stop_test.go")
}
