package kvhost

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/dircopy"
	"github.com/hessonite/kv/internal/storage/badger"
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
		c.hasAsides("a", 0)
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
		_, err := open(c.Context(), c.options("a"), c.listen)
		fails(c.T, err, kv.ErrDamaged)
		c.hasAsides("a", 0)
	})
}

// A read finds a flipped bit in a long value of the primary. Another copy takes over.
func TestDamageInARunningHost(t *testing.T) {
	withHosts(t, func(c *hosts) {
		c.start("a", "b", "c")
		bad, _, _ := c.roles()
		n, key, value := c.up[bad].Node(), []byte("k"), bytes.Repeat([]byte("v"), 5000)
		must(c.T, n.Set(c.Context(), key, value))
		f, err := os.OpenFile(c.storeFile(bad, "*.vlog"), os.O_WRONLY, 0)
		must(c.T, err)
		_, err = f.WriteAt([]byte("w"), 2000)
		must(c.T, errors.Join(err, f.Close()))
		_, err = n.Get(c.Context(), key)
		fails(c.T, err, kv.ErrDamaged)
		time.Sleep(10 * time.Second)
		c.hasAsides(bad, 1)
		must(c.T, c.up[bad].Ready(c.within(5*time.Minute)))
		got, err := n.Get(c.Context(), key)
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
