//go:build heavy

package kvctl

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvtest"
	"github.com/hessonite/kv/replica"
	"github.com/hessonite/kv/transport"
)

// These tests check that no command drops data unasked, or reports more than it knows.

func TestJoinAsksBeforeItReplacesOtherData(t *testing.T) {
	atDesk(t, kvtest.NewGroup, 3, func(d *desk, c *kvtest.Cluster) {
		d.set(c.Node(0), "a")
		d.kvctl("detach n2 -yes", 0)
		d.kvctl("join n2 main", 0) // it has data of this very group
		d.kvctl("split 8192-16383 n3 -yes", 0)
		time.Sleep(time.Minute)
		d.kvctl("release n3 all -yes", 0)
		d.kvctl("detach n3 -yes", 0)
		d.kvctl("join n3 main", 1, "REPLACED", "1 key", "nothing was changed")
		d.holds(c.Node(2), 1)
		d.kvctl("join n3 main -yes", 0)
		d.holds(c.Node(2), 0)
	})
}

// After a split, Status.Keys leaves out the keys in slots that the group has released.
func TestReleasedKeysCountAsData(t *testing.T) {
	atDesk(t, kvtest.NewGroup, 2, func(d *desk, c *kvtest.Cluster) {
		d.set(c.Node(0), "a")
		d.kvctl("split 8192-16383 n2 -yes", 0)
		time.Sleep(time.Minute)
		if g, _ := c.Node(1).View().GroupOf("n2"); !g.Slots.Equal(cluster.Slots(8192, 16383)) {
			d.Fatalf("n2 has slots %s", g.Slots)
		}
		d.kvctl("release n2 all -yes", 0)
		d.kvctl("reset n2", 1, "holds 1 key", "ONLY COPY")
		d.kvctl("replicate n2 n1", 1, "REPLACED")
	})
}

func TestHandOverGoesToTheNamedReplica(t *testing.T) {
	atDesk(t, kvtest.NewGroup, 3, func(d *desk, c *kvtest.Cluster) {
		for _, to := range []int{2, 1} {
			d.kvctl(fmt.Sprint("handover n1 -to ", kvtest.ID(to)), 0)
			c.WaitState(to, replica.Primary)
			d.kvctl(fmt.Sprint("handover ", kvtest.ID(to), " -to n1"), 0)
		}
	})
}

func TestBackupThroughANodeWithAnOldView(t *testing.T) {
	t.Chdir(t.TempDir())
	atDesk(t, kvtest.NewGroup, 3, func(d *desk, c *kvtest.Cluster) {
		d.kvctl("detach n2 -yes", 0)
		d.kvctl("detach n3 -yes", 0)
		d.kvctl("release n1 8192-16383 -yes", 0)
		time.Sleep(time.Second)
		c.CutCoordinator(1, true)
		d.kvctl("assign n3 unowned -yes", 0)
		d.set(c.Node(2), "a")
		d.kvctl("backup -addr http://n2 half", 1, "no backup was made")
		d.kvctl("backup -addr http://n2,http://n1 whole", 0, "slots 0-8191", "slots 8192-16383")
	})
}

func TestBackupOfAReplicaThatHasDroppedOutUnawares(t *testing.T) {
	testkit.Slow(t)
	t.Chdir(t.TempDir())
	slow := func(t testing.TB, n int, _ ...kvtest.Option) *kvtest.Cluster {
		return kvtest.NewGroup(t, n, kvtest.WithOptions(func(i int, o *kv.Options) {
			if i == 0 {
				o.SyncBytesPerSecond, o.LogBytes = 16<<10, 1<<20
			}
		}))
	}
	atDesk(t, slow, 2, func(d *desk, c *kvtest.Cluster) {
		d.set(c.Node(0), "a")
		time.Sleep(time.Second)
		c.CutCoordinator(1, true)
		c.Network.Partition("n1", "n2")
		for i := range 400 {
			d.must(c.Node(0).Set(d.Context(), fmt.Append(nil, i), make([]byte, 16<<10)))
		}
		c.Network.Heal()
		c.WaitState(1, replica.Resyncing)
		d.serve("old", withoutCuts(c.Node(1)))
		d.kvctl("backup -addr http://old old", 1, "no backup was made")
		d.kvctl("backup -addr http://n2 new", 0, "LSN 401") // a cut is the primary's data
	})
}

func TestInterruptedRestoreLeavesNoEmptyNode(t *testing.T) {
	t.Chdir(t.TempDir())
	atDesk(t, kvtest.NewGroup, 1, func(d *desk, c *kvtest.Cluster) {
		d.set(c.Node(0), "a")
		d.kvctl("backup out", 0)
		// kvctl describes the backup when it has checked it, and then restores it.
		damage := sync.OnceFunc(func() { d.flip(d.glob("out/*.backup", 1)[0]) })
		errs := writerFunc(func(b []byte) (int, error) {
			damage()
			return len(b), nil
		})
		line := strings.Fields("restore -standalone -yes -dir node out")
		if runLine(d.Context(), d.console(nil, io.Discard, errs), line) != 1 {
			d.Fatal("a damaged file was restored")
		}
		if n, err := kv.Open(d.Context(), kv.Options{Dir: "node"}); err == nil {
			d.Error("the node starts without the data")
			d.must(n.Close())
		}
		d.kvctl("verify node", 1, "has not finished")
	})
}

// After a recovery the log is empty, and only the newest snapshot has the state.
func TestVerifyFindsASnapshotThatIsNeeded(t *testing.T) {
	t.Chdir(t.TempDir())
	kvtest.Bubble(t, func(t *testing.T) {
		d := newDesk(t)
		for round := range 2 {
			o := consensus.Options{ID: "a", Dir: "a", Transport: transport.NewNetwork().Node("a"),
				Peers: []consensus.Peer{{ID: "a", Addr: "mem://a"}}}
			c, err := consensus.Open(t.Context(), o)
			d.must(err)
			time.Sleep(10 * time.Second)
			d.must(c.Close())
			d.must(o.Transport.Close())
			d.kvctl("recover -dir a -id a -yes", 0)

			newest := d.glob("a/snapshots/*", round+1)[round]
			for _, name := range []string{"state.bin", "meta.json"} {
				path := filepath.Join(newest, name)
				whole, err := os.ReadFile(path)
				d.must(err)
				d.must(os.Truncate(path, 10))
				d.kvctl("verify a", 1, "damaged")
				d.kvctl("recover -dir a -id a -yes", 1, "damaged")
				d.must(os.WriteFile(path, whole, 0o600))
			}
			d.kvctl("verify a", 0, "intact")
		}
	})
}
