//go:build heavy

package node

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv/cluster"
)

// deaf is a coordinator that has heard of no member for long.
type deaf struct{ members []cluster.MemberID }

func (d deaf) Liveness(
	context.Context, cluster.GroupID,
) (map[cluster.MemberID]time.Duration, error) {
	out := map[cluster.MemberID]time.Duration{}
	for _, m := range d.members {
		out[m] = 0
	}
	return out, nil
}

// A member that answers the primary and is cut off from the coordinator is asked now and then, not
// all the time.
func TestMemberThatIsCutOffIsNotAskedAllTheTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, _, _ := slowPair(t)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if err := g.replica.Operator.Replicate(ctx, "n1", false); err != nil {
			t.Fatal(err)
		}
		r := g.primary.state.Load().Term
		c := rollCall{n: g.primary, from: deaf{[]cluster.MemberID{g.replica.state.Member()}},
			silent: map[cluster.MemberID]bool{}}
		c.look(ctx, r)
		lease := g.primary.cfg.Lease()
		if next := c.look(ctx, r); next < lease/8 || r.IsGone(g.replica.state.Member()) {
			t.Errorf("it is asked again after %v of a lease of %v", next, lease)
		}
	})
}
