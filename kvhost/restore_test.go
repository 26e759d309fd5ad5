//go:build heavy

package kvhost

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster/consensus"
	"github.com/hessonite/kv/internal/storage/badger"
	"github.com/hessonite/kv/internal/testing/testkit"
)

// backUp returns a function that opens a backup of all groups.
func (c *hosts) backUp(id string) func() []GroupBackup {
	var files [][]byte
	n := c.up[id].Node()
	for _, group := range n.View().GroupIDs() {
		var file bytes.Buffer
		_, err := n.BackupGroup(c.within(time.Minute), &file, group, kv.Version{})
		must(c.T, err)
		files = append(files, file.Bytes())
	}
	return func() (groups []GroupBackup) {
		for _, f := range files {
			groups = append(groups, GroupBackup{Files: []io.Reader{bytes.NewReader(f)}})
		}
		return groups
	}
}

func standaloneBackup(t *testing.T) GroupBackup {
	n, err := kv.Open(t.Context(), kv.Options{})
	must(t, err)
	defer n.Close()
	var file bytes.Buffer
	_, err = n.Backup(t.Context(), &file, kv.Version{})
	must(t, err)
	return GroupBackup{Files: []io.Reader{&file}}
}

// An earlier release must refuse the directory before this one has ever run on it.
func TestRestoreNotesTheLevel(t *testing.T) {
	withHosts(t, func(c *hosts) {
		a := c.options("a")
		must(c.T, Restore(c.Context(), a, standaloneBackup(c.T)))
		if o, err := readOwner(a.Dir); err != nil || o.Format != lastFormat {
			c.Errorf("got the format %d, want %d: %v", o.Format, lastFormat, err)
		}
	})
}

// onRead is an empty reader that calls a function when it is read.
type onRead func()

func (f onRead) Read([]byte) (int, error) { f(); return 0, io.EOF }

func TestRestoreOfSeveralGroups(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(c *hosts) {
		c.adjust = func(o *Options) { o.Spread = true }
		c.start("a", "b", "c")
		c.fill("a")
		c.count("a", 1)
		backup, ctx, a := c.backUp("a"), c.Context(), c.options("a")
		c.count("a", 2)
		fails(c.T, Restore(ctx, a, backup()...), kv.ErrInvalid, "overwrites nothing")
		c.loseDisk("a", "b", "c")

		// Not even with the help of a first peer that was left out do the others found a cluster.
		for _, id := range []string{"b", "c"} {
			must(c.T, Restore(ctx, c.options(id)))
			c.open(c.options(id))
		}
		fails(c.T, c.open(a).Ready(c.within(15*time.Second)), kv.ErrNoQuorum)
		c.loseDisk("a")

		fails(c.T, Restore(ctx, a, backup()[0]), kv.ErrBadBackup, "no file holds")
		fails(c.T, Restore(ctx, a, backup()[0], backup()[0]), kv.ErrBadBackup, "too")
		foreign := standaloneBackup(c.T)
		fails(c.T, Restore(ctx, a, backup()[0], foreign), kv.ErrBadBackup, "two clusters")
		_, err := c.try(ctx, a)
		fails(c.T, err, kv.ErrDamaged, "has not finished")
		groups, asked := backup(), false
		groups[1].Files[0] = io.MultiReader(onRead(func() {
			// An open node for each group would take more memory than a small container has.
			_, err := badger.Inspect(ctx, filepath.Join(a.Dir, restoringDir, nodeDir))
			if asked = true; err != nil {
				c.Errorf("the first group's node is not closed: %v", err)
			}
		}), groups[1].Files[0])
		if must(c.T, Restore(ctx, a, groups...)); !asked {
			c.Error("the second group was not read")
		}
		c.start("a")
		c.settle("a")
		c.heldBy("abc")
		c.kill("a")
		c.count("b", 2)
		c.checkEntries("c")
	})
}

func TestRestoredHostNoticesAnEmptyCluster(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(c *hosts) {
		c.start("a", "b", "c")
		c.count("a", 1)
		backup := c.backUp("a")
		c.loseDisk("a", "b", "c")
		c.start("a", "b", "c") // too early, so they found an empty cluster
		c.loseDisk("a")
		must(c.T, Restore(c.Context(), c.options("a"), backup()...))
		a := c.open(c.options("a"))
		// It gives way as soon as one of the two has answered.
		c.until("the error names both hosts", func() bool {
			err := a.Ready(c.within(time.Minute))
			fails(c.T, err, consensus.ErrOtherCluster, "the cluster that has your data")
			return c.Failed() || strings.Contains(err.Error(), `["b" "c"]`)
		})
		c.loseDisk("b", "c")
		c.start("b", "c")
		c.count("b", 2)
	})
}

func TestRecoveredStandInMustBecomeAPeer(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(c *hosts) {
		c.adjust = func(o *Options) { o.Advertise = o.ID + ":1" }
		c.start("a", "b", "c", "d")
		must(c.T, c.up["a"].Drain(c.within(time.Minute), "c"))
		c.settle("a")
		c.count("a", 1)
		c.kill("a", "b", "c", "d")
		c.loseDisk("a", "b")
		must(c.T, Recover(c.Context(), c.options("d").Dir))
		_, err := c.try(c.Context(), c.options("d"))
		fails(c.T, err, kv.ErrInvalid, "put it into Peers")
		c.adjust = func(o *Options) { o.Peers[2] = "d=d:1" }
		c.start("d", "a", "b")
		c.count("a", 2)
	})
}

// Recover cannot be undone, and another survivor may have sound data. If there is none, one flipped
// bit must not cost the other keys.
func TestRecoverRefusesDamagedData(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(c *hosts) {
		c.start("a", "b", "c")
		last, second, third := c.roles()
		time.Sleep(2 * time.Second) // by then its store has noted that it is not the only copy
		c.count(last, 1)
		must(c.T, c.up[last].Node().Set(c.Context(), []byte("k"), make([]byte, 5000)))
		fails(c.T, Recover(c.Context(), c.options(last).Dir), kv.ErrLocked)
		c.kill(last)
		c.loseDisk(second, third)
		f, err := os.OpenFile(c.storeFile(last, "*.vlog"), os.O_WRONLY, 0)
		must(c.T, err)
		_, err = f.WriteAt([]byte{1}, 2000)
		must(c.T, errors.Join(err, f.Close()))

		dir, away := c.options(last).Dir, filepath.Join(c.dir, "away")
		fails(c.T, Recover(c.Context(), dir), kv.ErrDamaged, "another survivor", "move it back")
		must(c.T, os.Rename(c.storeDir(last), away))
		must(c.T, Recover(c.Context(), dir))
		must(c.T, os.Rename(away, c.storeDir(last)))
		for _, id := range []string{"a", "b", "c"} {
			c.open(c.options(id))
		}
		time.Sleep(10 * time.Second)
		_, err = c.up[last].Node().Failover(c.within(time.Minute), kv.FailoverOptions{Force: true})
		must(c.T, err)
		must(c.T, c.up[second].Ready(c.within(time.Minute)))
		c.count(second, 2)
	})
}

// An operator takes time between the steps, in which the hosts must undo nothing.
func TestRestoreIntoRunningHosts(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(c *hosts) {
		c.start("a", "b", "c")
		c.count("a", 1)
		ctx := c.within(5 * time.Minute)
		step := func(err error) {
			c.Helper()
			must(c.T, err)
			time.Sleep(3 * time.Second)
		}
		var file bytes.Buffer
		_, err := c.up["a"].Node().Backup(ctx, &file, kv.Version{})
		step(err)
		c.count("a", 2)

		primary, second, third := c.roles()
		old, n := c.up[primary].Node(), c.up[second].Node()
		step(c.up["a"].Pause(ctx))
		step(n.Detach(ctx))
		result, err := kv.Restore(ctx, n, &file)
		step(err)
		step(old.ReleaseSlots(ctx, result.Slots))
		_, err = n.AssignSlots(ctx, result.Slots, kv.Adopt())
		step(err)
		step(c.up[third].Node().Reset(ctx))
		time.Sleep(2 * time.Second)
		step(old.Reset(ctx))
		step(c.up["a"].Resume(ctx))

		for _, h := range c.up {
			must(c.T, h.Ready(ctx))
		}
		c.kill(second)
		c.count(primary, 2)
	})
}

// Only the first peer is restored. The others start later, with empty directories.
func TestRestoreOnOneHostKeepsThePlacement(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(c *hosts) {
		c.start("a", "b", "c")
		c.count("a", 1)
		backup, o := c.backUp("a"), c.options("a")
		c.loseDisk("a", "b", "c")
		o.Copies, o.Spread = 2, true
		must(c.T, Restore(c.Context(), o, backup()...))
		c.open(c.options("a"))
		c.start("b", "c")
		c.count("c", 2)
		time.Sleep(10 * time.Second)
		if p := c.up["b"].Node().View().Placement; p.Copies != 2 || !p.Spread {
			c.Errorf("the placement is %+v", p)
		}
	})
}
