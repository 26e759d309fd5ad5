//go:build heavy

package scenario

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/kvtest"
	"github.com/hessonite/kv/replica"
)

// undecided is a coordinator that grants leases, but decides nothing while it is frozen.
type undecided struct {
	keeper
	frozen *atomic.Bool
}

func (u undecided) Propose(ctx context.Context, c cluster.Command) (cluster.View, error) {
	if u.frozen.Load() {
		return cluster.View{}, cluster.ErrUnavailable
	}
	return u.keeper.Propose(ctx, c)
}

// While the view names the incarnation that has closed a directory, a copy from then would count as
// complete. So the original acknowledges nothing before the cluster knows that it runs again. After
// a kill there is no such copy, and it goes on at once.
func TestOriginalWaitsForItsAnnouncement(t *testing.T) {
	for name, killed := range map[string]bool{"closed": false, "killed": true} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				var frozen atomic.Bool
				freezing := kvtest.WithOptions(func(_ int, o *kv.Options) {
					o.Coordinator = undecided{o.Coordinator.(keeper), &frozen}
				})
				c := newCluster(t, 2, onDisk(), freezing)
				ctx := within(t, time.Hour)
				must(t, c.Node(0).Join(ctx, "orders"))
				must(t, c.Node(1).Join(ctx, "orders"))
				c.WaitState(1, replica.Following)
				frozen.Store(true)
				if killed {
					c.Kill(1)
				} else {
					must(t, c.Node(1).Close())
				}
				c.Restart(1)
				err := c.Node(0).Set(within(t, 5*time.Second), []byte("k"), nil)
				if (err == nil) != killed {
					t.Errorf("a write that needs the unannounced replica: %v", err)
				}
				frozen.Store(false)
				must(t, c.Node(1).Join(ctx, "orders"))
			})
		})
	}
}
