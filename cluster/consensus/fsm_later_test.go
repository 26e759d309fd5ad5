//go:build heavy

package consensus_test

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus"
)

// A voter that cannot read an entry of the log stops, says so, and lives on; the others decide
// without it. A newer program on its directory goes on from that entry.
func TestVoterStopsAtWhatItCannotRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		old := "v3"
		g := newGroup(t, 3, t.TempDir(), func(o *consensus.Options) {
			if o.Timing.Snapshot = 4; o.ID != old {
				consensus.Later(o)
			}
		})
		g.all()
		ctx := within(t, time.Hour)
		decide(t, g.members["v1"], announce("a"))
		for g.leaderOf(t) == old { // it could not write that entry
			must(t, g.members[old].Close())
			g.open(old)
		}
		v3 := g.members[old]
		must(t, consensus.WriteLater(g.members[g.leaderOf(t)], announce("b")))
		for i := range 10 {
			decide(t, g.members["v1"], announce(string(rune('c'+i))))
		}
		awaitSnapshots()
		if n := len(consensus.Decided(v3).Nodes); n != 1 {
			t.Errorf("the old voter made a view of %d nodes, without an entry that it cannot read",
				n)
		}
		if s := v3.Status(); !errors.Is(s.Err, consensus.ErrLaterRelease) || s.State != "Shutdown" {
			t.Errorf("the old voter says: %v", s)
		}
		if _, err := v3.Propose(ctx, announce("z")); !errors.Is(err, consensus.ErrLaterRelease) ||
			!errors.Is(err, cluster.ErrUnavailable) {
			t.Errorf("a command at the old voter: %v", err)
		}
		must(t, v3.Close())
		old = ""
		v3 = g.open("v3")
		for range 100 {
			if len(consensus.Decided(v3).Nodes) == 12 {
				break
			}
			time.Sleep(100 * time.Millisecond)
		}
		if now, want := consensus.Decided(v3),
			consensus.Decided(g.members["v1"]); !now.Equal(want) {
			t.Errorf("the newer program made %v, want %v", now, want)
		}
	})
}
