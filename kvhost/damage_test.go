//go:build heavy

package kvhost

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage/badger"
	"github.com/hessonite/kv/internal/testing/dircopy"
	"github.com/hessonite/kv/internal/testing/testkit"
)

func (c *hosts) storeDir(id string) string { return filepath.Join(c.dir, id, nodeDir) }

// storeFile returns the first file of a host's store that matches a pattern.
func (c *hosts) storeFile(id, pattern string) string {
	c.Helper()
	list, err := filepath.Glob(filepath.Join(c.storeDir(id), "store-*", pattern))
	if err != nil || len(list) == 0 {
		c.Fatalf("%s has no %s: %v", id, pattern, err)
	}
	return list[0]
}

func (c *hosts) hasAsides(id string, want int) {
	c.Helper()
	if got := badger.Asides(c.storeDir(id)); len(got) != want {
		c.Fatalf("%s has set aside %v, want %d stores", id, got, want)
	}
}

// A host whose store cannot be opened keeps it until all copies are back.
func TestDamagedStoreIsReplaced(t *testing.T) {
	withHosts(t, func(c *hosts) {
		c.start("a", "b", "c")
		c.count("a", 1)
		bad, second, third := c.roles()
		time.Sleep(time.Second) // until the stores have noted the commit point
		c.kill("a", "b", "c")
		must(c.T, os.Truncate(c.storeFile(bad, "*.sst"), 50))
		c.open(c.options(bad))
		time.Sleep(10 * time.Second)
		fails(c.T, c.status(bad).Damage, kv.ErrDamaged, ".sst", "moved to")
		c.start(second)
		must(c.T, c.up[bad].Ready(c.within(time.Minute)))
		c.count(bad, 2)
		time.Sleep(3 * time.Second)
		c.hasAsides(bad, 1)
		c.start(third)
		time.Sleep(3 * time.Second)
		c.hasAsides(bad, 0)
	})
}

// The host retires an empty node while a copy is missing. What that node has set aside stays.
func TestDamagedStoreOutlastsItsNode(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(c *hosts) {
		c.start("a", "b", "c")
		c.kill("c")
		c.count("a", 1)
		c.kill("a")
		dir := c.storeDir("a") + "#2"
		must(c.T, os.MkdirAll(filepath.Join(dir, "store-1"), 0o700)) // it lacks META
		c.start("a")
		if len(badger.Asides(dir)) != 1 {
			c.Fatal("nothing was set aside")
		}
		time.Sleep(40 * time.Second)
		if _, err := os.Stat(dir); !errors.Is(err, os.ErrNotExist) {
			c.Fatalf("the node was not retired: %v", err)
		}
		c.hasAsides("a", 1)
		c.start("c")
		time.Sleep(3 * time.Second)
		c.hasAsides("a", 1) // nothing says what it has held
	})
}

// Nothing can replace the only copy, so it stays where it is.
func TestOnlyCopyIsNotSetAside(t *testing.T) {
	withHosts(t, func(c *hosts) {
		c.adjust = func(o *Options) { o.Peers = o.Peers[:1] }
		c.start("a")
		c.count("a", 1)
		c.kill("a")
		must(c.T, os.Truncate(c.storeFile("a", "*.sst"), 50))
		_, err := c.try(c.Context(), c.options("a"))
		fails(c.T, err, kv.ErrDamaged)
		c.hasAsides("a", 0)
	})
}

// A read finds a flipped bit in a long value of the primary. Another copy takes over.
func TestDamageInARunningHost(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(c *hosts) {
		c.start("a", "b", "c")
		bad, _, _ := c.roles()
		n, key, value := c.up[bad].Node(), []byte("k"), bytes.Repeat([]byte("v"), 5000)
		must(c.T, n.Set(c.Context(), key, value))
		time.Sleep(time.Second) // until the store has noted the commit point
		flipByte(c.T, c.storeFile(bad, "*.vlog"))
		// If the failover is quick, the new primary answers this very read.
		got, err := n.Get(c.Context(), key)
		if err != nil || !bytes.Equal(got, value) {
			fails(c.T, err, kv.ErrDamaged)
		}
		time.Sleep(10 * time.Second)
		c.hasAsides(bad, 1)
		must(c.T, c.up[bad].Ready(c.within(5*time.Minute)))
		got, err = n.Get(c.Context(), key)
		if err != nil || !bytes.Equal(got, value) {
			c.Fatalf("the value has %d bytes: %v", len(got), err)
		}
		time.Sleep(3 * time.Second)
		if g, _ := n.View().GroupNamed("orders"); len(hostsInSync(g)) != 3 {
			c.Fatalf("the members are %+v", g.Members)
		}
		c.hasAsides(bad, 0)
	})
}

// One store was put back to an earlier state, and leads while the sound one is away.
func TestStoppedGroupNamesTheCommand(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(c *hosts) {
		c.adjust = func(o *Options) { o.Copies = 2 }
		c.start("a", "b", "c")
		bad, sound, voter := c.roles()
		if c.status(sound).Group.IsZero() {
			sound, voter = voter, sound
		}
		c.count(bad, 1)
		must(c.T, c.up[bad].Pause(c.Context()))
		snapshot := c.TempDir()
		must(c.T, dircopy.Copy(c.storeDir(bad), snapshot))
		c.count(bad, 2)
		time.Sleep(time.Second)
		c.kill("a", "b", "c")
		must(c.T, os.RemoveAll(c.storeDir(bad)))
		must(c.T, os.Rename(snapshot, c.storeDir(bad)))
		c.open(c.options(bad))
		c.open(c.options(voter))
		time.Sleep(10 * time.Second)
		c.open(c.options(sound))
		time.Sleep(10 * time.Second)
		fails(c.T, c.up[voter].Ready(c.Context()), kv.ErrNoOwner, "kvctl failover -force", sound)
		_, err := c.up[sound].Node().Failover(c.Context(), kv.FailoverOptions{Force: true})
		must(c.T, err)
		time.Sleep(time.Second) // until the other hosts have heard of it
		must(c.T, c.up[bad].Ready(c.within(time.Minute)))
		c.count(voter, 3)
	})
}

// The only copy is damaged, and an operator goes on with an empty one. Later changes of primary are
// not forced, but they bring nothing back.
func TestOnlyCopyOutlastsAForcedFailover(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(c *hosts) {
		c.start("a", "b", "c")
		c.count("a", 1)
		time.Sleep(time.Second)
		c.kill("a", "b", "c")
		c.loseDisk("b", "c")
		must(c.T, Recover(c.Context(), c.options("a").Dir))
		must(c.T, os.Truncate(c.storeFile("a", "*.sst"), 50))
		for _, id := range []string{"a", "b", "c"} {
			c.open(c.options(id))
		}
		time.Sleep(10 * time.Second)
		c.hasAsides("a", 1)
		advice := c.up["a"].Ready(c.within(time.Second))
		_, err := c.up["a"].Node().Failover(c.Context(), kv.FailoverOptions{Force: true})
		must(c.T, err)
		time.Sleep(10 * time.Second)
		c.kill("a", "b", "c")
		c.start("a", "b", "c")
		time.Sleep(3 * time.Second)
		v := c.up["a"].Node().View()
		if !c.up["a"].hasAllCopies(v) {
			c.Fatalf("a copy is missing, or the reign is forced: %v", v)
		}
		c.hasAsides("a", 1)
		fails(c.T, advice, kv.ErrNoOwner, "Force", badger.Asides(c.storeDir("a"))[0])
	})
}

// The planner retires a further node that has failed, and does not wait for a reset.
func TestRetiredNodeLeavesItsDamagedStore(t *testing.T) {
	withHosts(t, func(c *hosts) {
		c.adjust = func(o *Options) { o.Peers = o.Peers[:1] }
		c.start("a")
		h, key := c.up["a"], []byte("k")
		must(c.T, h.Pause(c.Context()))
		must(c.T, h.Node().ReleaseSlots(c.Context(), cluster.Slots(1, cluster.NumSlots-1)))
		n, err := h.openNode(c.Context(), 2)
		must(c.T, err)
		_, err = n.AssignSlots(c.Context(), cluster.Slots(1, cluster.NumSlots-1))
		must(c.T, err)
		must(c.T, n.Set(c.Context(), key, bytes.Repeat([]byte("v"), 5000)))
		time.Sleep(100 * time.Millisecond) // until then it is only in the journal
		logs, _ := filepath.Glob(filepath.Join(h.cfg.dirOf(2), "store-*", "*.vlog"))
		flipByte(c.T, logs[0])
		_, err = n.Get(c.Context(), key)
		fails(c.T, err, kv.ErrDamaged)
		time.Sleep(time.Second)
		must(c.T, h.retireNode(2))
		c.hasAsides("a", 1)
	})
}

func flipByte(t *testing.T, valueLog string) {
	f, err := os.OpenFile(valueLog, os.O_WRONLY, 0)
	must(t, err)
	_, err = f.WriteAt([]byte("w"), 2000)
	must(t, errors.Join(err, f.Close()))
}

func TestContinues(t *testing.T) {
	kept, forced := cluster.NewUnforcedReignID(), cluster.ReignID(cluster.NewID())
	own := cluster.Reign{Epoch: 2, ID: forced, First: 5}
	for name, c := range map[string]struct {
		reigns []cluster.Reign
		want   bool
	}{
		"the same reign":   {[]cluster.Reign{own}, true},
		"a failover":       {[]cluster.Reign{own, {Epoch: 3, ID: kept, First: 11}}, true},
		"a disk put back":  {[]cluster.Reign{own, {Epoch: 3, ID: kept, First: 10}}, false},
		"an empty primary": {[]cluster.Reign{{Epoch: 3, ID: kept, First: 11}}, false},
		"forced in between": {[]cluster.Reign{own, {Epoch: 3, ID: forced, First: 11},
			{Epoch: 4, ID: kept, First: 20}}, false},
	} {
		if got := continues(cluster.History{Reigns: c.reigns}, 2, 10); got != c.want {
			t.Errorf("%s: %v", name, got)
		}
	}
}
