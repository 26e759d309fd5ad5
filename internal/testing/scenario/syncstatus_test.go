//go:build heavy

package scenario

import (
	"testing"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/replica"
)

// While a node copies the data, the primary takes writes, which arrive in further rounds. Status
// counts them as left to copy. Otherwise a sync could say for a minute that it is about to end.
func TestSyncUnderWritesSaysWhatIsLeft(t *testing.T) {
	testkit.Slow(t)
	bubble(t, func(t *testing.T) {
		c := newCluster(t, 2)
		p := primary(t, c, 0)
		fill(t, p, "a", 5000, 10000)
		c.Network.Rate("n1", "n2", 1<<20)
		stop, stopped := make(chan struct{}), make(chan struct{})
		go func() {
			defer close(stopped)
			for i := 0; ; i++ {
				select {
				case <-stop:
					return
				case <-time.After(12 * time.Millisecond):
				}
				if err := p.Set(t.Context(), key("b", i), value("b", i, 9000), kv.AckLocal()); err != nil {
					t.Error(err)
				}
			}
		}()
		r := c.Node(1)
		must(t, r.Replicate(within(t, time.Hour), "n1", kv.Async()))
		wrong := 0
		for r.Status().State != replica.Following {
			if s := r.Status().Sync; s.Running && s.ETA >= 0 && s.ETA < time.Second {
				wrong++
			}
			time.Sleep(time.Second)
		}
		close(stop)
		<-stopped
		if wrong > 10 {
			t.Errorf("for %d seconds the sync was to end within the next one, want 10 at most", wrong)
		}
	})
}

// When a primary has died, its last error does not appear in the status of a sync with the next
// one.
func TestSyncWithANewPrimaryForgetsTheOldError(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCluster(t, 3)
		fill(t, primary(t, c, 0), "a", 3000, 10000)
		follow(t, c, 1, 0)
		inSync(t, c, 1)
		r := follow(t, c, 2, 0)
		inSync(t, c, 2)
		c.Network.Isolate("n3")
		c.WaitState(2, replica.Stale)
		fill(t, c.Node(0), "b", 3000, 10000)
		c.Kill(0)
		ctx := within(t, time.Hour)
		_, err := c.Node(1).Failover(ctx, kv.FailoverOptions{})
		must(t, err)
		if r.Status().Sync.Err == nil {
			t.Fatal("a node that is cut off has no error; this test proves nothing")
		}
		c.Network.Heal()
		c.Network.Rate("n2", "n3", 1<<20)
		must(t, r.Wait(ctx, func(s kv.Status) bool { return s.Sync.ReadBytes > 0 && s.Sync.Running }))
		if s := r.Status().Sync; s.Err != nil {
			t.Errorf("a sync with the new primary shows an old error: %+v", s)
		}
	})
}
