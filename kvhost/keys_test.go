//go:build heavy

package kvhost

import (
	"bytes"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage/badger"
	"github.com/hessonite/kv/internal/storage/badger/datadir"
	"github.com/hessonite/kv/internal/storage/crypt"
	"github.com/hessonite/kv/internal/testing/dircopy"
	"github.com/hessonite/kv/internal/testing/testkit"
)

func secretKey(n byte) []byte { return bytes.Repeat([]byte{n}, 32) }

// known is in each key and value of these tests.
const known = "known to the test"

func knownEntry(i int) (key, value []byte) {
	return fmt.Append(nil, known, i), bytes.Repeat(fmt.Append(nil, known, i), 1+i%4*30)
}

func (c *hosts) writeKnown(n *kv.Node, from, to int) {
	c.Helper()
	for i := from; i < to; i += 2 { // in pairs, so that some transactions span groups
		must(c.T, n.Transact(c.within(time.Minute), func(tx *kv.Tx) error {
			tx.Set(knownEntry(i))
			tx.Set(knownEntry(i + 1))
			return nil
		}))
	}
}

func (c *hosts) checkKnown(n *kv.Node, count int) {
	c.Helper()
	for i := range count {
		key, value := knownEntry(i)
		if got, err := n.Get(c.within(time.Minute), key); !bytes.Equal(got, value) {
			c.Fatalf("%s: %d bytes, %v", key, len(got), err)
		}
	}
}

// showing returns the files of all hosts, those of Raft too, that show a key or a value.
func (c *hosts) showing() []string {
	found, err := dircopy.Search(c.dir, []byte(known))
	must(c.T, err)
	return found
}

func spreadWith(key []byte, old ...[]byte) func(*Options) {
	return func(o *Options) {
		o.Advertise, o.Spread, o.SplitFloor = o.ID+":1", true, 16<<10
		o.Node.EncryptionKey, o.Node.OldEncryptionKeys = bytes.Clone(key), old
	}
}

func TestNoFileOfAHostShowsData(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(c *hosts) {
		wantNone := func(when string) {
			c.Helper()
			if found := c.showing(); found != nil {
				c.Fatalf("after %s, data is in %v", when, found)
			}
		}
		c.adjust = spreadWith(secretKey(1))
		o := c.options("a")
		a := c.open(o)
		clear(o.Node.EncryptionKey) // the nodes that it opens later still get the key
		c.start("b", "c")
		c.writeKnown(a.Node(), 0, 200)
		wantNone("writes")
		c.until("the group has split", func() bool { return len(a.Node().View().Groups) > 1 })
		c.settle("a")
		c.writeKnown(a.Node(), 200, 240)
		wantNone("a split")

		// The copy is what a killed process leaves.
		dir := c.options("b").Dir
		must(c.T, dircopy.Copy(dir, dir+"-killed"))
		c.loseDisk("b")
		must(c.T, os.Rename(dir+"-killed", dir))
		wantNone("a kill")
		c.writeKnown(a.Node(), 240, 280)
		c.start("b")
		c.loseDisk("c")
		c.start("c")
		c.settle("a")
		c.heldBy("abc")
		wantNone("syncs")

		c.kill("a", "b", "c")
		wantNone("the end")
		c.start("a", "b", "c")
		c.checkKnown(c.up["c"].Node(), 280)
	})
}

// Each copy keeps its identity, so no host depends on a sync, and no request fails.
func TestRestartsInTurnEncryptAndChangeTheKey(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(c *hosts) {
		c.adjust = spreadWith(nil)
		c.start("a", "b", "c")
		worker := c.open(Options{Cluster: "orders", ID: "w", Peers: c.options("a").Peers})
		c.writeKnown(worker.Node(), 0, 200)
		c.until("the group has split", func() bool { return len(worker.Node().View().Groups) > 1 })
		c.settle("a")
		if c.showing() == nil {
			c.Fatal("the search finds nothing without a key")
		}
		if got := c.up["a"].Node().Status().KeyID; got != "none" {
			c.Errorf("got the key ID %q, want none", got)
		}
		members := func() map[cluster.MemberID]bool {
			all := map[cluster.MemberID]bool{}
			for _, g := range worker.Node().View().Groups {
				for _, m := range g.Members {
					all[m.MemberID] = true
				}
			}
			return all
		}
		must(c.T, c.up["a"].Pause(c.Context()))
		before := members()
		stop := c.load(worker.Node())
		for _, c.adjust = range []func(*Options){
			spreadWith(secretKey(1)), spreadWith(secretKey(2), secretKey(1)),
		} {
			for _, id := range []string{"a", "b", "c"} {
				must(c.T, c.up[id].Close())
				c.start(id)
				time.Sleep(time.Second)
			}
			if found := c.showing(); found != nil {
				c.Fatalf("data is in %v", found)
			}
			key, _ := crypt.New(c.options("a").Node.EncryptionKey)
			if got := c.up["a"].Node().Status().KeyID; got == "" || got != key.ID() {
				c.Errorf("got the key ID %q, want %q", got, key.ID())
			}
		}
		stop()
		if after := members(); !maps.Equal(before, after) {
			c.Errorf("the members were %v, and are %v", before, after)
		}
		c.kill("a", "b", "c")
		c.adjust = spreadWith(secretKey(2))
		c.start("a", "b", "c")
		c.checkKnown(c.up["a"].Node(), 200)
	})
}

// stamps returns the length and the time of each file.
func stamps(t *testing.T, dir string) map[string]string {
	all := map[string]string{}
	must(t, filepath.Walk(dir, func(path string, f fs.FileInfo, err error) error {
		if err == nil {
			all[path] = fmt.Sprint(f.Size(), f.ModTime())
		}
		return err
	}))
	return all
}

func TestHostWithAWrongKeyChangesNothing(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(c *hosts) {
		c.adjust = spreadWith(secretKey(1))
		c.start("a", "b", "c")
		c.writeKnown(c.up["a"].Node(), 0, 2)
		// A change of the key was interrupted: one node has it, and the others have not.
		o := c.options("a")
		second := filepath.Join(o.Dir, nodeDir+"#9")
		c.kill("a", "b", "c")
		n, err := kv.Open(c.Context(),
			kv.Options{ID: "a#9", Dir: second, EncryptionKey: secretKey(2)})
		must(c.T, err)
		must(c.T, n.Close())

		before := stamps(c.T, o.Dir)
		for _, c.adjust = range []func(*Options){spreadWith(nil), spreadWith(secretKey(1)),
			spreadWith(secretKey(2)), spreadWith(secretKey(3), secretKey(1))} {
			_, err := c.try(c.Context(), c.options("a"))
			fails(c.T, err, kv.ErrEncryptionKey, "key with the ID")
			fails(c.T, err, kv.ErrStorage)
		}
		fails(c.T, Recover(c.Context(), o.Dir), kv.ErrEncryptionKey)
		fails(c.T, RecoverEncrypted(c.Context(), o.Dir, []byte("short")), kv.ErrInvalid)
		if after := stamps(c.T, o.Dir); !maps.Equal(before, after) {
			c.Errorf("the files were %v, and are %v", before, after)
		}

		must(c.T, RecoverEncrypted(c.Context(), o.Dir, secretKey(1), secretKey(2)))
		must(c.T, os.RemoveAll(second))
		c.loseDisk("b", "c")
		c.adjust = spreadWith(secretKey(1))
		c.start("a", "b", "c")
		c.checkKnown(c.up["b"].Node(), 2)
	})
}

// An encrypted directory goes from a node to a host and back, and a restore makes one.
func TestEncryptedDirectoryChangesHands(t *testing.T) {
	withHosts(t, func(c *hosts) {
		c.adjust = func(o *Options) {
			o.Peers, o.Node.EncryptionKey = []string{"a=a:1"}, secretKey(1)
		}
		o := c.options("a")
		alone := kv.Options{Dir: o.Dir, EncryptionKey: secretKey(1)}
		n, err := kv.Open(c.Context(), alone)
		must(c.T, err)
		c.writeKnown(n, 0, 4)
		var backup bytes.Buffer
		_, err = n.Backup(c.Context(), &backup, kv.Version{})
		must(c.T, err)
		must(c.T, n.Close())

		o.Node.EncryptionKey = nil
		_, err = c.try(c.Context(), o)
		if fails(c.T, err, kv.ErrEncryptionKey); !datadir.IsStandalone(o.Dir) {
			c.Fatal("a host without the key has taken the directory")
		}
		c.start("a")
		c.checkKnown(c.up["a"].Node(), 4)
		must(c.T, c.up["a"].Close())
		must(c.T, Standalone(c.Context(), o.Dir))
		_, err = badger.Inspect(c.Context(), o.Dir, secretKey(1))
		must(c.T, err)

		must(c.T, os.RemoveAll(o.Dir))
		must(c.T, Restore(c.Context(), c.options("a"), GroupBackup{Files: []io.Reader{&backup}}))
		if found := c.showing(); found != nil {
			c.Errorf("after a restore, data is in %v", found)
		}
		c.start("a")
		c.checkKnown(c.up["a"].Node(), 4)
	})
}
