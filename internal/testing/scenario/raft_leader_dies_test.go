//go:build heavy

package scenario

import (
	"slices"
	"testing"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/replica"
)

// The election and the wait for the lease overlap, so the group serves again about as soon as after
// the death of any primary. One after the other, they take 1.55 s at least. An election may have to
// be repeated, so the median counts.
func TestPrimaryDiesWithRaftsLeader(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	var took []time.Duration
	for round := range 5 {
		bubble(t, func(t *testing.T) {
			c := newRaftCluster(t, 3, "", true)
			c.joined()
			dead := c.beside()
			time.Sleep(time.Second + time.Duration(round)*70*time.Millisecond)
			began := time.Now()
			c.kill(dead)
			must(t, c.nodes[(dead+1)%3].Set(within(t, time.Minute), []byte("k"), nil))
			took = append(took, time.Since(began))
		})
	}
	slices.Sort(took)
	t.Log(took)
	if took[len(took)/2] > 1300*time.Millisecond {
		t.Errorf("the group serves again after %v", took)
	}
}

// A new leader counts the lease from before its election. It still gives the primary time to find
// it.
func TestPrimaryOutlivesRaftsLeader(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	for round := range 3 {
		bubble(t, func(t *testing.T) {
			c := newRaftCluster(t, 3, "", true)
			c.joined()
			dead, ctx := c.beside(), within(t, time.Minute)
			primary := c.nodes[(dead+1)%3]
			must(t, healing(func() error {
				return c.nodes[dead].HandOver(ctx, c.peers[(dead+1)%3].ID)
			}))
			must(t, primary.Wait(ctx, func(s kv.Status) bool { return s.State == replica.Primary }))
			time.Sleep(time.Second + time.Duration(round)*110*time.Millisecond)
			epoch := primary.Status().Epoch
			// On this link the lease is over before the election is.
			c.network.Delay(c.id((dead+1)%3), c.id((dead+2)%3), 70*time.Millisecond)
			c.network.Isolate(c.id(dead)) // unlike a closed connection, silence tells nobody
			time.Sleep(2 * time.Second)
			must(t, primary.Set(ctx, []byte("k"), nil)) // the election may take several rounds
			if s := primary.Status(); s.Epoch != epoch || s.State != replica.Primary {
				t.Errorf("the primary of epoch %d is %v in epoch %d", epoch, s.State, s.Epoch)
			}
			c.kill(dead)
		})
	}
}
