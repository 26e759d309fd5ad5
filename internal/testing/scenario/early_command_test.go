//go:build heavy

package scenario

import (
	"bytes"
	"context"
	"errors"
	"iter"
	"testing"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/private"
	"github.com/hessonite/kv/kvtest"
	"github.com/hessonite/kv/replica"
)

// behind is the coordinator of a process that has just started. It has no view, and answers no
// proposal, until caughtUp is closed.
type behind struct {
	cluster.Coordinator
	cluster.Keeper
	caughtUp chan struct{}
}

func (b behind) View() cluster.View {
	select {
	case <-b.caughtUp:
		return b.Coordinator.View()
	default:
		return cluster.View{}
	}
}

func (b behind) Propose(ctx context.Context, c cluster.Command) (cluster.View, error) {
	select {
	case <-b.caughtUp:
		return b.Coordinator.Propose(ctx, c)
	case <-ctx.Done():
		return cluster.View{}, cluster.ErrUnavailable
	}
}

func (b behind) Watch(ctx context.Context) iter.Seq[cluster.View] {
	return func(yield func(cluster.View) bool) {
		select {
		case <-b.caughtUp:
			b.Coordinator.Watch(ctx)(yield)
		case <-ctx.Done():
		}
	}
}

// restartedWithoutView returns a group on disk whose replica n2 has restarted. It is a member, but
// learns that only after catchUp.
func restartedWithoutView(
	t *testing.T, adjust ...func(*kv.Options),
) (c *kvtest.Cluster, catchUp func()) {
	t.Helper()
	var caughtUp chan struct{}
	c = joined(t, 3, onDisk(func(_ int, o *kv.Options) {
		if caughtUp != nil {
			o.Coordinator = behind{o.Coordinator, o.Coordinator.(cluster.Keeper), caughtUp}
			for _, f := range adjust {
				f(o)
			}
		}
	}))
	c.Kill(1)
	caughtUp = make(chan struct{})
	c.Restart(1)
	c.WaitState(1, replica.Unassigned)
	return c, func() { close(caughtUp) }
}

// A node without a view does not know whether it is a member. So Detach must not report success
// before the node has seen a view that knows its process.
func TestDetachBeforeTheFirstView(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c, catchUp := restartedWithoutView(t)
		n, ctx := c.Node(1), within(t, time.Hour)
		if err := n.Detach(ctx); !errors.Is(err, kv.ErrNoQuorum) {
			t.Errorf("Detach without a view: %v, want ErrNoQuorum", err)
		}
		time.AfterFunc(100*time.Millisecond, catchUp)
		must(t, n.Detach(ctx))
		time.Sleep(10 * time.Second)
		_, member := c.Node(0).View().GroupOf("n2")
		if state := n.Status().State; member || state != replica.Unassigned {
			t.Errorf("after Detach the node is %v, and a member: %v", state, member)
		}
	})
}

// Restore refuses a member of a group, also if the node learns of its group during the call.
func TestRestoreBeforeTheFirstView(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c, catchUp := restartedWithoutView(t)
		n, ctx := c.Node(1), within(t, time.Hour)
		var backup bytes.Buffer
		_, err := c.Node(0).Backup(ctx, &backup, kv.Version{})
		must(t, err)
		store := c.Node(0).View().Nodes["n2"].Store
		time.AfterFunc(time.Second, catchUp)
		_, err = kv.Restore(ctx, n, &backup)
		if !errors.Is(err, kv.ErrInvalid) && !errors.Is(err, kv.ErrBusy) {
			t.Fatalf("Restore into a member: %v, want a refusal", err)
		}
		c.WaitState(1, replica.Following)
		if now := n.View().Nodes["n2"].Store; now != store {
			t.Errorf("the store was %v, and is %v after a refused Restore", store, now)
		}
	})
}

// A node without a view does not know yet that its cluster can repeat a write.
func TestWriteBeforeTheFirstViewIsRepeated(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c, catchUp := restartedWithoutView(t, func(o *kv.Options) {
			o.Patience, private.Of(o).Hosted = 10*time.Second, true // so it waits for a view
		})
		ctx, before := within(t, time.Minute), c.Node(0).Status().Keys
		c.Network.Delay("n1", "n2", 20*time.Millisecond)
		time.AfterFunc(100*time.Millisecond, catchUp)
		done := make(chan error, 1)
		go func() { done <- c.Node(1).Set(ctx, []byte("early"), []byte("v")) }()
		for c.Node(0).Status().Keys == before && ctx.Err() == nil {
			time.Sleep(5 * time.Millisecond)
		}
		c.Network.Cut("n1", "n2") // the primary has the write, and its answer is lost
		must(t, <-done)
	})
}
