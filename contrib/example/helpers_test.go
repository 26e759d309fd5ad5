package main

import (
	"errors"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"reflect"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvtest"
	"github.com/hessonite/kv/transport"
)

// hop is how long a message takes.
const hop = time.Millisecond

// nodeHost is a host of kvtest.
type nodeHost struct{ node *kv.Node }

func (h nodeHost) Node() *kv.Node { return h.node }

// split is a cluster of two groups. Nodes 0 and 3 lead them.
type split struct {
	*kvtest.Cluster
	hosts []host        // three that survive the primaries, of both groups
	delay time.Duration // from the start of the work to the death of the primaries
}

// onSplit runs a test in virtual time.
func onSplit(t *testing.T, test func(t *testing.T, c *split)) {
	kvtest.Bubble(t, func(t *testing.T) {
		network := transport.NewNetwork(transport.WithLatency(hop))
		c := &split{Cluster: kvtest.NewGroup(t, 3, kvtest.Split(2), kvtest.WithNetwork(network))}
		for _, i := range []int{1, 2, 4} {
			c.hosts = append(c.hosts, nodeHost{c.Node(i)})
			c.keys(t, i, "") // connect now, so that no hop is spent on that
		}
		test(t, c)
	})
}

// inFailovers runs a test several times, and killDuring kills later each time, within so many hops.
// So some runs lose a request, and others the answer to a write that has happened.
func inFailovers(t *testing.T, hops int, test func(t *testing.T, c *split)) {
	for i := 0; i < hops; i += testkit.BySize(hops/4|1, hops/4|1, 1) {
		delay := time.Duration(i)*hop + hop/2
		t.Run(delay.String(), func(t *testing.T) {
			onSplit(t, func(t *testing.T, c *split) {
				c.delay = delay
				test(t, c)
			})
		})
	}
}

// killDuring starts work for each host, kills both primaries, and waits for the work.
func (c *split) killDuring(work func(i int)) {
	var running sync.WaitGroup
	for i := range c.hosts {
		running.Go(func() { work(i) })
	}
	c.killSoon()
	running.Wait()
}

func (c *split) killSoon() {
	time.Sleep(c.delay)
	c.Kill(0)
	c.Kill(3)
}

// outage lets no primary serve, until SetQuorum ends it.
func (c *split) outage() {
	c.SetQuorum(false)
	time.Sleep(3 * time.Second)
}

// keys returns the keys with a prefix, through one node.
func (c *split) keys(t *testing.T, node int, prefix string) (keys []string) {
	t.Helper()
	for it, err := range c.Node(node).Scan(t.Context(), []byte(prefix), kv.Sorted()) {
		is(t, err, nil)
		keys = append(keys, string(it.Key))
	}
	return keys
}

// wantSpread fails the test unless both groups have keys with the prefix.
func (c *split) wantSpread(t *testing.T, prefix string) {
	t.Helper()
	halves := map[bool]bool{}
	keys := c.keys(t, 1, prefix)
	for _, key := range keys {
		halves[cluster.KeySlot([]byte(key)) < cluster.NumSlots/2] = true
	}
	if len(halves) != 2 {
		t.Errorf("these keys are not in both groups: %q", keys)
	}
}

// each makes a handler for each host.
func (c *split) each(handler func(host) http.Handler) (all []http.Handler) {
	for _, h := range c.hosts {
		all = append(all, handler(h))
	}
	return all
}

// browser keeps its cookies, and calls handlers without a network.
type browser struct{ jar *cookiejar.Jar }

func newBrowser() browser {
	jar, _ := cookiejar.New(nil)
	return browser{jar}
}

func (b browser) get(handler http.Handler, path string) (status int, body string) {
	r, w := httptest.NewRequest(http.MethodGet, path, nil), httptest.NewRecorder()
	site := *r.URL
	site.Scheme, site.Host = "https", domain
	for _, cookie := range b.jar.Cookies(&site) {
		r.AddCookie(cookie)
	}
	handler.ServeHTTP(w, r)
	b.jar.SetCookies(&site, w.Result().Cookies())
	return w.Code, strings.TrimSpace(w.Body.String())
}

// is and equal may be called by any goroutine.
func is(t *testing.T, err, want error) {
	t.Helper()
	if !errors.Is(err, want) {
		t.Errorf("the error is %v, want %v", err, want)
	}
}

func equal[T any](t *testing.T, what string, got, want T) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Errorf("%s: got %v, want %v", what, got, want)
	}
}

// result lets a test use the value of a call in place: result(f()).of(t).
func result[T any](value T, err error) outcome[T] { return outcome[T]{value, err} }

type outcome[T any] struct {
	value T
	err   error
}

func (o outcome[T]) of(t *testing.T) T {
	t.Helper()
	is(t, o.err, nil)
	return o.value
}
