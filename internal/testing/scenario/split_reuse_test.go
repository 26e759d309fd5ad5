//go:build heavy

package scenario

import (
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/testing/testkit"
)

// Hosts reuse their nodes. A recovered view lists n2 in the group that it has left.
func TestRecoverKeepsTheDataOfAReusedNode(t *testing.T) {
	testkit.Slow(t)
	bubble(t, func(t *testing.T) {
		c := newRaftCluster(t, 3, t.TempDir(), false, func(int, *kv.Options) {})
		p, ctx := c.nodes[0], within(t, 5*time.Minute)
		_, err := p.AssignSlots(ctx, lowHalf)
		must(t, err)
		time.Sleep(time.Second)
		must(t, c.nodes[2].Join(ctx, "other"))
		must(t, c.nodes[1].Join(ctx, "other"))
		time.Sleep(time.Second)
		c.shut(2)
		time.Sleep(5 * time.Second) // its voter may have led
		must(t, c.nodes[1].Reset(ctx))
		must(t, c.nodes[1].Replicate(ctx, "n1"))
		must(t, p.Set(ctx, keysOf(lowHalf, "a", 1)[0], nil))
		recoverLastVoter(t, c)
		must(t, c.nodes[2].Wait(ctx, func(s kv.Status) bool { return s.CanWrite }))
		time.Sleep(5 * time.Second)
		if s := c.nodes[1].Status(); s.Keys != 1 || s.Reason == nil {
			t.Fatalf("n2 is %v with %d keys: %v\n%v", s.State, s.Keys, s.Reason, c.nodes[1].View())
		}
		must(t, c.nodes[1].Replicate(ctx, "n3"))
	})
}
