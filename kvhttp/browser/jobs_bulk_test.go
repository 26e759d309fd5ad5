package browser

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/kvqueue"
	"github.com/hessonite/kv/kvtest"
)

// bulk is an operator who is about to cancel jobs that lie in several groups.
type bulk struct {
	*operator
	hosts   *kvtest.Hosts
	primary int // a host that leads some of the jobs, and does not serve the page
}

// newBulk serves the dashboard of the first host through front, and opens the question.
func newBulk(t *testing.T, front func(http.Handler) http.Handler) *bulk {
	c := kvtest.NewHosts(t, 3, spreading)
	b := &bulk{hosts: c, operator: &operator{T: t, tab: tab(t), n: c.Node(0), q: chores}}
	s := &site{T: t}
	s.eventually(func() string { // a split may get in the way
		err := errors.Join(b.n.Transact(t.Context(), choreWrites["/flood"]),
			b.n.Transact(t.Context(), func(tx *kv.Tx) error {
				return chores.Put(tx, "innocent", kvqueue.Delay(time.Hour), kvqueue.Unique("1"))
			}))
		if err != nil {
			return err.Error()
		}
		return ""
	})
	s.eventually(func() string {
		primaries := map[string]bool{}
		for _, g := range b.n.View().Groups {
			for it, err := range b.n.Scan(t.Context(), append(chores.Prefix(), "l/w/"...),
				kv.KeysOnly()) {
				if err == nil && g.Slots.Has(cluster.KeySlot(it.Key)) {
					primaries[g.Primary.Node.Host()] = true
					break
				}
			}
		}
		for b.primary = 1; b.primary < 3; b.primary++ {
			if len(primaries) > 1 && primaries[kvtest.ID(b.primary)] {
				return ""
			}
		}
		return "the jobs have only one primary"
	})
	c.Settle()
	b.awaits(s, serve(t, front(dashboard(b.n)))+"?queue=chores&tab=waiting&find=flood",
		"900 waiting jobs")
	b.click("#selection", "Cancel")
	return b
}

// afterFirstStep calls f as soon as the action has cancelled some jobs. Slow disks make the other
// steps last, but the tests hold whenever f comes.
func (b *bulk) afterFirstStep(f func()) {
	for i := range b.hosts.Len() {
		b.hosts.SlowDisk(i, 20*time.Millisecond)
	}
	eval[bool](b.T, b.tab, `window.left = true, setTimeout(() => $("main button").click()), true`)
	for poll := time.Tick(5 * time.Millisecond); ; <-poll {
		must(b.T, b.tab.Err())
		count, _ := b.n.Count(b.tab, append(chores.Prefix(), "z/"...), kv.Limit(1))
		if count > 0 {
			break
		}
	}
	f()
	for i := range b.hosts.Len() {
		b.hosts.HealDisk(i)
	}
}

// hasCancelledAll waits for the answer. An action that has stopped says so, and a reload ends it.
func (b *bulk) hasCancelledAll() {
	b.Helper()
	b.awaitLoad()
	for !eval[bool](b.T, b.tab, `location.search.includes("did=") && !!$(".tabs")`) {
		b.load(`location.reload()`)
	}
	b.sees("900 jobs cancelled.", "!left alone", "Waiting 1 ", "Cancelled 900")
}

func direct(h http.Handler) http.Handler { return h }

func TestABulkActionOutlastsAFailoverInItsMiddle(t *testing.T) {
	b := newBulk(t, direct)
	b.afterFirstStep(func() { b.hosts.Kill(b.primary) })
	b.hasCancelledAll()
}

func TestABulkActionOutlastsACutBetweenTheHosts(t *testing.T) {
	b := newBulk(t, direct)
	b.afterFirstStep(func() { b.hosts.Network.Isolate("n1") })
	// The cut lasts until the other hosts have taken over all groups of the one with the page.
	(&site{T: t}).eventually(func() string {
		for _, g := range b.hosts.Node(1).View().Groups {
			if g.Primary.Node.Host() == "n1" {
				return "n1 is still a primary"
			}
		}
		return ""
	})
	b.hosts.Network.Heal()
	b.hasCancelledAll()
}

func TestABulkActionIsFinishedAfterACutBeforeTheBrowser(t *testing.T) {
	cut := make(chan struct{})
	var isHealed atomic.Bool
	b := newBulk(t, func(h http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Method != http.MethodPost || isHealed.Load() {
				h.ServeHTTP(w, r)
				return
			}
			// As a proxy does, this ends the request, and answers in the host's place.
			ctx, end := context.WithCancel(r.Context())
			var request sync.WaitGroup
			request.Go(func() { h.ServeHTTP(httptest.NewRecorder(), r.WithContext(ctx)) })
			select {
			case <-cut:
			case <-ctx.Done():
			}
			end()
			request.Wait()
			isHealed.Store(true)
			http.Error(w, "bad gateway", http.StatusBadGateway)
		})
	})
	b.afterFirstStep(func() { close(cut) })
	b.hasCancelledAll()
}
