//go:build heavy

package kvhttp_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/kvhttp"
	"github.com/hessonite/kv/kvhttp/report"
	"github.com/hessonite/kv/kvtest"
	"github.com/hessonite/kv/replica"
)

// The transitions of a real node are told, from the handler's making to the node's end, with their
// causes.
func TestTransitionsOfARealNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.NewCluster(t, 2, kvtest.WithCoordinator(cluster.WithLease(time.Second)))
		ctx, cancel := c.Context()
		defer cancel()
		h := kvhttp.Status(c.Node(1))
		synctest.Wait()
		if _, err := c.Node(0).AssignSlots(ctx, cluster.AllSlots()); err != nil {
			t.Fatal(err)
		}
		if err := c.Node(1).Replicate(ctx, "n1"); err != nil {
			t.Fatal(err)
		}
		c.Kill(0)
		c.WaitState(1, replica.Stale)
		synctest.Wait()
		r := kvhttp.Fetch(t, h)
		if r.Summary.Verdict != report.VerdictWatch || !strings.Contains(r.Summary.Text, "n1") ||
			r.Link == nil || r.Link.Up || r.Link.DownSince == nil || r.Sync == nil {
			t.Errorf("%+v, link %+v, sync %+v", r.Summary, r.Link, r.Sync)
		}
		last := r.Transitions[0]
		if last.From != "Following" || last.To != "Stale" || last.Event != "LinkLost" ||
			last.Cause == "" || last.At.IsZero() {
			t.Errorf("the last transition: %+v", last)
		}
		for i := 1; i < len(r.Transitions); i++ {
			if a, b := r.Transitions[i], r.Transitions[i-1]; a.To != b.From ||
				a.ToPhase != b.FromPhase {
				t.Errorf("%+v does not follow %+v", b, a)
			}
		}
		html := kvhttp.Get(t, h, "/", 200).Body.String()
		if !strings.Contains(html, `class="arrow came" data-from="Following" data-to="Stale"`) {
			t.Error("the way is not marked")
		}
		if err := c.Node(1).Close(); err != nil {
			t.Fatal(err)
		}
		if r := kvhttp.Fetch(t, h); r.State.State != "Closed" || r.Transitions[0].To != "Closed" {
			t.Errorf("after the end: %+v, %+v", r.State, r.Transitions[0])
		}
		kvhttp.Get(t, h, "/", 200)
	})
}

// While a sync runs, what the page shows is what the node counts: never back, and 100 at the end.
func TestProgressOfARealSync(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.NewCluster(t, 2,
			kvtest.WithOptions(func(_ int, o *kv.Options) { o.SyncBytesPerSecond = 1 << 20 }))
		ctx, cancel := c.Context()
		defer cancel()
		if _, err := c.Node(0).AssignSlots(ctx, cluster.AllSlots()); err != nil {
			t.Fatal(err)
		}
		for i := range 200 {
			if err := c.Node(0).Set(ctx, []byte{byte(i), 1}, make([]byte, 40<<10)); err != nil {
				t.Fatal(err)
			}
		}
		h := kvhttp.Status(c.Node(1))
		if err := c.Node(1).Replicate(ctx, "n1", kv.Async()); err != nil {
			t.Fatal(err)
		}
		last, between, known := 0.0, 0, 0
		for {
			time.Sleep(100 * time.Millisecond)
			r := kvhttp.Fetch(t, h)
			if r.State.State == "Following" {
				if r.Sync.Percent != 100 || r.Sync.LeftBytes != 0 || r.Sync.Running {
					t.Errorf("done: %+v", r.Sync)
				}
				break
			}
			if r.Sync == nil {
				continue
			}
			if r.Sync.Percent < last {
				t.Errorf("%v per cent after %v", r.Sync.Percent, last)
			}
			if last = r.Sync.Percent; last > 0 && last < 100 {
				between++
			}
			if r.Sync.LeftSeconds >= 0 && r.Sync.BytesPerSecond > 500<<10 &&
				r.Sync.BytesPerSecond < 2<<20 {
				known++
			}
		}
		if between < 20 || known < 20 {
			t.Errorf("seen between 0 and 100 %d times, with rate and time left %d times", between,
				known)
		}
	})
}

// A group of real nodes: ready means that a request is answered, through each of them, at every
// stage of its life.
func TestReadyMeansAnswered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.NewCluster(t, 3, kvtest.WithCoordinator(cluster.WithLease(time.Second)))
		ctx, cancel := c.Context()
		defer cancel()
		check := func(when string, ready ...bool) {
			t.Helper()
			synctest.Wait()
			for i, want := range ready {
				code := 200
				if !want {
					code = 503
				}
				r := kvhttp.Probe(t, kvhttp.Health(c.Node(i)), "/readyz", code)
				_, err := c.Node(i).Get(ctx, []byte("k"))
				if answered := err == nil || errors.Is(err, kv.ErrNotFound); answered != want {
					t.Errorf("%s: %s is ready: %v (%s), and a request ends with %v",
						when, r.ID, want, r.Reason, err)
				}
				brief, cancel := context.WithTimeout(ctx, 20*time.Millisecond)
				if err := c.Node(i).Ready(brief); (err == nil) != want {
					t.Errorf("%s: %s is ready: %v (%s), and Ready says %v",
						when, r.ID, want, r.Reason, err)
				}
				cancel()
			}
		}
		must := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		check("without slots", false, false, false)
		must(c.Node(0).Join(ctx, "g"))
		must(c.Node(0).Set(ctx, []byte("k"), []byte("v")))
		check("with a primary, and two that forward", true, true, true)
		must(c.Node(1).Join(ctx, "g"))
		c.WaitStatus(0, "with a replica in sync", func(s kv.Status) bool {
			return len(s.Replicas) == 1 && s.Replicas[0].InSync
		})
		check("with a replica", true, true, true)
		kvhttp.Probe(t, kvhttp.Health(c.Node(0), kvhttp.Leading()), "/readyz", 200)
		kvhttp.Probe(t, kvhttp.Health(c.Node(1), kvhttp.InStep()), "/readyz", 200)
		kvhttp.Probe(t, kvhttp.Health(c.Node(2), kvhttp.InStep()), "/readyz", 503)

		_, err := c.Node(2).AssignSlots(ctx, cluster.SlotSet{}, kv.GroupName("empty"))
		must(err)
		check("with a group without slots", true, true, true)
		must(c.Node(2).Detach(ctx))

		c.Kill(0)
		c.WaitState(1, replica.Stale)
		check("without its primary", false, false)
		r := kvhttp.Probe(t, kvhttp.Health(c.Node(1)), "/livez", 200)
		if !strings.Contains(r.Error, "n1") {
			t.Errorf("%+v", r)
		}
		kvhttp.Probe(t, kvhttp.Health(c.Node(0)), "/livez", 503) // closed
		_, err = c.Node(1).Failover(ctx, kv.FailoverOptions{})
		must(err)
		c.WaitState(1, replica.Primary)
		synctest.Wait()
		kvhttp.Probe(t, kvhttp.Health(c.Node(1)), "/readyz", 200)
		_, err = c.Node(2).Get(ctx, []byte("k"))
		must(err)
		kvhttp.Probe(t, kvhttp.Health(c.Node(2)), "/readyz", 200)

		c.CutCoordinator(1, true)
		c.WaitState(1, replica.Fenced)
		kvhttp.Probe(t, kvhttp.Health(c.Node(1)), "/readyz", 503)
		kvhttp.Probe(t, kvhttp.Health(c.Node(1)), "/livez", 200)
	})
}
