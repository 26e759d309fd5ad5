//go:build heavy

package scenario

import (
	"errors"
	"strings"
	"testing"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/kvtest"
	"github.com/hessonite/kv/replica"
)

// A typing error in a group's name opens no second group. The error names the groups that exist. A
// group without slots can still be opened on purpose.
func TestJoinWithASlipInTheName(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCluster(t, 3)
		ctx := within(t, time.Hour)
		must(t, c.Node(0).Join(ctx, "orders"))
		must(t, c.Node(1).Join(ctx, "orders"))
		n := c.Node(2)
		for _, name := range []string{"order", "Orders", "orders ", "orders\n", "\xff", ""} {
			began := time.Now()
			err := n.Join(ctx, name)
			var op *kv.OpError
			if !errors.Is(err, kv.ErrInvalid) || !errors.As(err, &op) || time.Since(began) > 5*time.Second {
				t.Fatalf("join %q: %v after %v, want ErrInvalid within 5s", name, err, time.Since(began))
			}
			if name != "" && name != "\xff" && !strings.Contains(err.Error(), `"orders"`) {
				t.Errorf("%q: the error does not name the existing group: %v", name, err)
			}
			if s := n.Status(); s.State != replica.Unassigned {
				t.Fatalf("after joining %q the node is %v in group %q, want Unassigned", name, s.State, s.GroupName)
			}
		}
		_, err := n.AssignSlots(ctx, cluster.SlotSet{}, kv.GroupName("order"))
		must(t, err)
		must(t, n.Join(ctx, "order"))
		must(t, n.Ready(within(t, time.Second)))
		must(t, n.Set(ctx, []byte("k"), nil)) // it is forwarded
	})
}

// While slots are free, Join with a new name opens a group. A name that people cannot tell from
// another one is refused.
func TestJoinWithANameThatLooksLikeAnother(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCluster(t, 3)
		ctx := within(t, time.Hour)
		_, err := c.Node(0).AssignSlots(ctx, cluster.Slots(0, 99), kv.GroupName("caf\u00e9"))
		must(t, err)
		for _, name := range []string{"cafe\u0301", "CAF\u00c9", "caf\u00e9\u00a0", " bar"} {
			if err := c.Node(1).Join(ctx, name); !errors.Is(err, kv.ErrInvalid) {
				t.Errorf("join %q: %v, want ErrInvalid", name, err)
			}
			if _, err := c.Node(1).AssignSlots(ctx, cluster.Slots(100, 199), kv.GroupName(name)); !errors.Is(err, kv.ErrInvalid) {
				t.Errorf("assign slots to %q: %v, want ErrInvalid", name, err)
			}
		}
		must(t, c.Node(1).Join(ctx, "bar"))
	})
}

// An earlier release may have given a group a name that is refused today. Nodes still join the
// group by that name.
func TestJoinAGroupWithAnOldName(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCluster(t, 2, kvtest.WithCoordinator(cluster.WithAutoFailover(true)))
		ctx := within(t, time.Hour)
		_, err := c.Node(0).AssignSlots(ctx, cluster.AllSlots(), kv.GroupName("orders "), kv.Adopt())
		must(t, err)
		must(t, c.Node(1).Join(ctx, "orders "))
		c.Kill(0)
		c.Restart(0)
		must(t, c.Node(0).Join(ctx, "orders "))
		if err := c.Node(1).Join(ctx, "orders"); !errors.Is(err, kv.ErrInvalid) {
			t.Errorf("join by a similar name: %v, want ErrInvalid", err)
		}
	})
}
