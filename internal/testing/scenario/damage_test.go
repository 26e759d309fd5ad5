//go:build heavy

package scenario

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/testing/dircopy"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvtest"
	"github.com/hessonite/kv/replica"
)

// badDisk is a group of three on disk. All are killed, and the disk of n1, which led, is damaged.
type badDisk struct {
	*kvtest.Cluster
	t        *testing.T
	dir      string // of n1
	snapshot string // of dir, with half of the keys
}

const badDiskKeys = 20

func newBadDisk(t *testing.T) *badDisk {
	b := &badDisk{t: t, snapshot: t.TempDir()}
	b.Cluster = kvtest.NewCluster(t, 3,
		kvtest.WithCoordinator(cluster.WithAutoFailover(true)),
		onDisk(func(i int, o *kv.Options) {
			if i == 0 {
				b.dir = o.Dir
			}
		}))
	ctx := within(t, time.Hour)
	for i := range 3 {
		must(t, b.Node(i).Join(ctx, "orders"))
	}
	for i := range badDiskKeys {
		if i == badDiskKeys/2 {
			must(t, dircopy.Copy(b.dir, b.snapshot))
		}
		must(t, b.Node(0).Set(ctx, fmt.Append(nil, "k", i), []byte("v")))
	}
	time.Sleep(100 * time.Millisecond) // the replicas hear that all of it is committed
	for i := range 3 {
		b.Kill(i)
	}
	b.dir += "-left"
	return b
}

func (b *badDisk) putBack() {
	must(b.t, os.RemoveAll(b.dir))
	must(b.t, os.Rename(b.snapshot, b.dir))
}

// holds waits until all three are in sync, and checks how many keys each of them has.
func (b *badDisk) holds(want int64) {
	b.t.Helper()
	for i := range 3 {
		s := b.WaitStatus(i, "one of three in sync", func(s kv.Status) bool {
			g := b.Node(i).View().Groups[s.Group]
			return len(g.InSync()) == 3 && s.Epoch == g.Epoch &&
				(s.State == replica.Following || s.State == replica.Primary)
		})
		if s.Keys != want {
			b.t.Errorf("%s has %d keys, want %d", s.ID, s.Keys, want)
		}
	}
}

// A primary whose journal has lost its end does not lead, although it is back first.
func TestDamagedPrimaryWaitsForTheOthers(t *testing.T) {
	bubble(t, func(t *testing.T) {
		b := newBadDisk(t)
		logs, err := filepath.Glob(filepath.Join(b.dir, "store-*", "*.journal"))
		must(t, err)
		must(t, os.Truncate(logs[len(logs)-1], 300))
		b.Restart(0)
		time.Sleep(10 * time.Second)
		s := b.Node(0).Status()
		if s.CanRead || s.Keys == badDiskKeys || !errors.Is(s.Damage, kv.ErrDamaged) {
			t.Fatalf("n1 is %v with %d keys, and its damage is %v", s.State, s.Keys, s.Damage)
		}
		b.Restart(1)
		b.Restart(2)
		b.holds(badDiskKeys)
	})
}

// Nothing reveals a disk that was put back, so its node leads. The group stops as soon as a sound
// member returns, stays stopped, and goes on with the data that the operator chooses.
func TestDiskThatWasPutBackStopsTheGroup(t *testing.T) {
	testkit.Slow(t)
	for forced, keys := range []int64{badDiskKeys / 2, badDiskKeys} {
		t.Run(fmt.Sprint("force ", kvtest.ID(forced)), func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				b := newBadDisk(t)
				b.putBack()
				b.Restart(0)
				b.WaitState(0, replica.Primary)
				b.Restart(1)
				b.Restart(2)
				b.staysStopped()
				r, err := b.Node(forced).Failover(t.Context(), kv.FailoverOptions{Force: true})
				if err != nil || !r.Lost {
					t.Fatalf("a forced failover: %+v, %v; want success, with Lost set", r, err)
				}
				b.holds(keys)
			})
		})
	}
}

func (b *badDisk) staysStopped() {
	t := b.t
	time.Sleep(10 * time.Second)
	const why = `"n2" holds acknowledged writes`
	for i := range 3 {
		n := b.Node(i)
		_, readErr := n.Get(t.Context(), []byte("k0"))
		_, orderErr := n.Failover(t.Context(), kv.FailoverOptions{})
		for _, err := range []error{readErr, orderErr, n.Status().Reason} {
			if err == nil || !strings.Contains(err.Error(), why) {
				t.Fatalf("%s says %v, and not that %s", kvtest.ID(i), err, why)
			}
		}
		if s := n.Status(); i > 0 && s.Keys != badDiskKeys {
			t.Fatalf("%s has %d keys left", s.ID, s.Keys)
		}
	}
}

// If a sound member is back in time, a disk that was put back is only behind.
func TestDiskThatWasPutBackFollows(t *testing.T) {
	bubble(t, func(t *testing.T) {
		b := newBadDisk(t)
		b.putBack()
		b.Restart(1)
		b.Restart(0)
		b.Restart(2)
		b.holds(badDiskKeys)
	})
}
