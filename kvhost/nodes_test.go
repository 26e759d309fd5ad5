//go:build unix

package kvhost

import (
	"os"
	"testing"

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
