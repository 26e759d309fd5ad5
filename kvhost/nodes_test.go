//go:build heavy && unix

package kvhost

import (
	"io"
	"os"
	"path/filepath"
	"testing"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/storage/badger/datadir"
)

// A store that Close has given up on keeps its lock.
func TestDirectoryInUseIsNotRetired(t *testing.T) {
	withHosts(t, func(c *hosts) {
		c.adjust = func(o *Options) { o.Peers = o.Peers[:1] }
		c.start("a")
		h := c.up["a"]
		n, err := h.openNode(c.Context(), 2)
		must(c.T, err)
		must(c.T, n.Close())
		lock, err := datadir.Lock(h.cfg.dirOf(2))
		must(c.T, err)
		defer datadir.Unlock(lock)
		retired := h.retireNode(2)
		if _, err := os.Stat(h.cfg.dirOf(2)); err != nil || retired == nil {
			c.Errorf("retiring returns %v; the directory: %v", retired, err)
		}
	})
}

// Neither the restore that has failed nor the next one removes the files of a store that runs.
func TestRestoreKeepsADirectoryInUse(t *testing.T) {
	withHosts(t, func(c *hosts) {
		ctx, a := c.Context(), c.options("a")
		dir := filepath.Join(a.Dir, restoringDir, nodeDir+"#2")
		var running *kv.Node
		empty := onRead(func() {
			if running == nil {
				running, _ = kv.Open(ctx, kv.Options{Dir: dir}) // the test checks that it runs
			}
		})
		err := Restore(ctx, a, GroupBackup{Files: []io.Reader{empty}})
		if running == nil {
			c.Fatalf("the store was not opened; Restore returns %v", err)
		}
		defer running.Close()
		fails(c.T, err, kv.ErrBadBackup, "still runs")
		fails(c.T, Restore(ctx, a, standaloneBackup(c.T)), kv.ErrLocked, "still runs")
		must(c.T, running.Close())
		must(c.T, Restore(ctx, a, standaloneBackup(c.T)))
	})
}
