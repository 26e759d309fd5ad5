package kvhost

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/hessonite/kv/internal/disk"
)

// tellsCopies reports whether the file system of the tests can tell a copy from its original.
func tellsCopies(t *testing.T) bool {
	known := disk.FileID(t.TempDir()) != ""
	if !known {
		t.Log("nothing was tested: this file system cannot tell a copy from its original")
	}
	return known
}

// close closes hosts one after the other.
func (c *hosts) close(ids ...string) {
	c.Helper()
	for _, id := range ids {
		must(c.T, c.up[id].Close())
	}
}

// copyOf copies a closed directory. The function that it returns puts the copy in the place of the
// directory, and if it is called again, the original.
func (c *hosts) copyOf(dir string) (swap func()) {
	c.Helper()
	other := filepath.Join(c.TempDir(), "copy")
	must(c.T, os.CopyFS(other, os.DirFS(dir)))
	return func() {
		must(c.T, os.Rename(dir, other+"~"))
		must(c.T, os.Rename(other, dir))
		must(c.T, os.Rename(other+"~", other))
	}
}

func onePeer(o *Options) { o.Peers = o.Peers[:1] }

func TestOnlyHostServesFromACopy(t *testing.T) {
	if !tellsCopies(t) {
		return
	}
	withHosts(t, func(c *hosts) {
		c.adjust = onePeer
		for i := range int64(3) { // the last one is a copy of a copy
			c.start("a")
			c.count("a", i+1)
			c.close("a")
			c.copyOf(c.options("a").Dir)()
		}
	})
}
