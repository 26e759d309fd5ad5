//go:build heavy

package overload

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvhttp"
	"github.com/hessonite/kv/kvhttp/report"
	"github.com/hessonite/kv/kvtable"
	"github.com/hessonite/kv/kvtest"
)

type note struct {
	Tenant string
	ID     int
	Body   []byte
}

var notes = kvtable.New("notes", func(n note) kvtable.Key { return kvtable.K(n.Tenant, n.ID) },
	kvtable.Options[note]{Partitioned: true})

func putNote(tenant string, size int) func(context.Context, *kv.Node) error {
	body := noise(size)
	return func(ctx context.Context, n *kv.Node) error {
		return n.Transact(ctx, func(tx *kv.Tx) error {
			return notes.Put(tx, note{tenant, rand.Int(), body})
		})
	}
}

// One tenant offers five times what the links carry. Another one, on the same host, makes ten
// calls a second of each of its kinds.
func TestFloodHurtsOnlyItsSender(t *testing.T) {
	testkit.Slow(t)
	type calls = []func(context.Context, *kv.Node) error
	value, small := noise(10_000), putNote("quiet", 100)
	importLocally := func(ctx context.Context, n *kv.Node) error {
		return n.Set(ctx, fmt.Append(nil, "{loud}", rand.N(500)), value, kv.AckLocal())
	}
	getOwn := func(ctx context.Context, n *kv.Node) error {
		_, err := n.Get(ctx, []byte("{quiet}large"))
		return err
	}
	for _, f := range []struct {
		name  string
		flood func(context.Context, *kv.Node) error
		quiet calls
		from  []string
		cause []string
	}{
		{"lists", list, calls{small, getOwn}, []string{"other", "worker"}, []string{"answers"}},
		{"lists-transact", listInTransaction, calls{small}, []string{"worker"}, []string{"answers"}},
		{"gets", getLarge, calls{small, getOwn}, []string{"worker"}, []string{"answers"}},
		{"AckLocal", importLocally, calls{small}, []string{"primary", "other", "worker"},
			[]string{"replica", "link"}},
		{"table", putNote("loud", 7500), calls{small, putNote("quiet", 7500)},
			[]string{"primary", "other", "worker"}, []string{"replica", "link"}},
		{"table-small", putNote("loud", 1500), calls{putNote("quiet", 1500)},
			[]string{"other"}, []string{"replica", "link"}},
	} {
		for _, from := range f.from {
			t.Run(f.name+"/"+from, func(t *testing.T) {
				kvtest.Bubble(t, func(t *testing.T) {
					c := newHosts(t, false, 2*time.Millisecond)
					n := caller(c, from)
					must(t, notes.Prepare(t.Context(), n))
					must(t, n.Set(t.Context(), []byte("{quiet}large"), value))
					storeList(t, n)
					narrowLinks(c, 1_000_000)
					besideAFlood(t, n, f.flood, f.quiet)
					checkOverloadIsNamed(t, c, n, f.cause)
				})
			})
		}
	}
}

func besideAFlood(
	t *testing.T, n *kv.Node, flood func(context.Context, *kv.Node) error,
	quiet []func(context.Context, *kv.Node) error,
) {
	loud := func(ctx context.Context) error { return flood(ctx, n) }
	capacity := closedLoop(t, 8, 2*time.Second, loud)
	var wg sync.WaitGroup
	for i, call := range quiet {
		wg.Go(func() {
			o := offerEvenly(t, 10, 1, 5*time.Second, time.Second,
				func(ctx context.Context) error { return call(ctx, n) })
			if o.failed*10 > o.calls {
				t.Errorf("%d of %d quiet calls of kind %d failed: %v", o.failed, o.calls, i, o.err)
			}
		})
	}
	o := offerEvenly(t, 5*capacity, 1, 5*time.Second, time.Second, loud)
	wg.Wait()
	got := float64(o.calls-o.failed) / 5
	t.Logf("of the flood, %.0f/s succeeded; the capacity is %.0f/s", got, capacity)
	if got < 0.7*capacity {
		t.Errorf("want 70%% of the capacity; one error is %v", o.err)
	}
}

// checkOverloadIsNamed wants one of the causes in the status of the caller or the primary, and the
// problem in the cluster's report. That asks no worker, so a worker's own page has to tell.
func checkOverloadIsNamed(t *testing.T, c *kvtest.Hosts, caller *kv.Node, causes []string) {
	here, there := caller.Status().Overload, c.Node(c.Primary(hot)).Status().Overload
	if !slices.Contains(causes, here.Cause) && !slices.Contains(causes, there.Cause) {
		t.Errorf("the caller has %+v, and the primary %+v; want one of %v", here, there, causes)
	}
	if s := caller.Status(); s.Worker && here.Cause != "" {
		page := httptest.NewRecorder()
		kvhttp.Status(caller).ServeHTTP(page, httptest.NewRequest("GET", "/status.json", nil))
		if !strings.Contains(page.Body.String(), s.ID+" is overloaded") {
			t.Errorf("the worker's page tells of no overload: %s", page.Body)
		}
		return
	}
	r, err := kvhttp.Survey(t.Context(), caller)
	must(t, err)
	isOverload := func(p report.Problem) bool { return p.Kind == "overloaded" }
	if !slices.ContainsFunc(r.Problems, isOverload) {
		t.Errorf("the report tells of no overload: %s", r.Text)
	}
}
