//go:build heavy

package consensus_test

import (
	"errors"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus"
	"github.com/hessonite/kv/internal/testing/testkit"
)

// Whichever write of a voter fails: the others decide without it, its coordinator serves its node
// through them, and a start on the same directory brings it back.
func TestEachWriteOfAVoterFails(t *testing.T) {
	testkit.Slow(t)
	failed := true
	for n := 0; failed; n += 1 + max(0, n-testkit.BySize(3, 3, 0))/testkit.BySize(1, 1, 12) {
		failed = false
		t.Log("write", n)
		synctest.Test(t, func(t *testing.T) {
			bad := true
			g := newGroup(t, 3, t.TempDir(), func(o *consensus.Options) {
				if o.Timing = (consensus.Timing{Heartbeat: 300 * time.Millisecond,
					Snapshot: 8}); o.ID == "v1" && bad {
					consensus.FailAt(o, n, func() { failed = true })
				}
			})
			v1, err := g.tryOpen("v1")
			if err != nil && !errors.Is(err, consensus.ErrDisk) {
				t.Fatalf("write %d: %v", n, err)
			}
			g.open("v2")
			g.open("v3")
			for i := range 20 {
				decide(t, g.members["v2"], announce(string(rune('a'+i))))
			}
			awaitSnapshots()
			if v1 != nil {
				decide(t, v1, announce("z"))
				same(t, 21, v1)
				if err := v1.Status().Err; failed != errors.Is(err, consensus.ErrDisk) || failed &&
					v1.Status().Votes {
					t.Errorf("write %d, failed %v: %v", n, failed, v1.Status())
				}
				g.shut("v1")
			} else {
				decide(t, g.members["v2"], announce("z"))
			}
			bad = false
			v1 = g.open("v1")
			votes(t, v1)
			g.shut("v3") // it has to vote
			decide(t, v1, announce("y"))
			same(t, 22, v1, g.members["v2"])
		})
		if n > 300 {
			t.Fatal("it writes for ever")
		}
	}
}

// votes waits until a voter has its vote.
func votes(t testing.TB, c *consensus.Coordinator) {
	t.Helper()
	for range 100 {
		if c.Status().Votes {
			return
		}
		time.Sleep(time.Second)
	}
	t.Fatalf("it has no vote: %v", c.Status())
}

// The only voter says at once why nothing is decided any more, and has all that was decided when it
// is opened again.
func TestDiskOfTheOnlyVoterFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		bad := true
		g := newGroup(t, 1, t.TempDir(), func(o *consensus.Options) {
			if bad {
				consensus.FailAt(o, 25, func() {})
			}
		})
		c := g.open("v1")
		decided, ctx := 0, within(t, time.Hour)
		var err error
		for ; decided < 100 && err == nil; decided++ {
			_, err = c.Propose(ctx, announce(string(rune('0'+decided))))
		}
		if decided--; decided < 5 || !errors.Is(err, cluster.ErrUnavailable) {
			t.Fatalf("after %d commands: %v", decided, err)
		}
		if _, err := c.Propose(ctx, announce("x")); !errors.Is(err, consensus.ErrDisk) ||
			!errors.Is(err, cluster.ErrUnavailable) {
			t.Errorf("a command: %v", err)
		}
		if err := c.Explain(); !errors.Is(err, consensus.ErrDisk) {
			t.Errorf("it explains: %v", err)
		}
		g.shut("v1")
		bad = false
		c = g.open("v1")
		decide(t, c, announce("x"))
		// the outcome of the command that failed is open
		if n := len(c.View().Nodes); n != decided+1 && n != decided+2 {
			t.Errorf("%d nodes, want %d", n, decided+1)
		}
	})
}

// First voters that died between the two writes with which they bootstrap a cluster do it at their
// next start.
func TestFounderDiesWhileItFounds(t *testing.T) {
	for _, voters := range []int{1, 3} {
		for dead := 1; dead <= voters; dead++ {
			synctest.Test(t, func(t *testing.T) {
				g := newGroup(t, voters, t.TempDir(), nil)
				for _, p := range g.peers[:dead] {
					must(t, consensus.HalfBootstrapped(filepath.Join(g.dir, p.ID)))
				}
				g.all()
				decide(t, g.members["v1"], announce("a"))
				for id, c := range g.members {
					same(t, 1, c)
					t.Logf("%d of %d first voters died: %s", dead, voters, id)
					votes(t, c)
				}
			})
		}
	}
}
