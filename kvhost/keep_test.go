//go:build heavy

package kvhost

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/hessonite/kv/internal/testing/testkit"
)

// The only peer that is left has not heard of the move to d, nor of the writes since.
func TestRecoverKeepsACopyWhoseMoveWasLost(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(c *hosts) {
		c.adjust = func(o *Options) { o.Advertise = o.ID + ":1" }
		c.start("a", "b", "c", "d")
		c.settle("a")
		primary, second, left := c.roles()
		c.kill(left)
		must(c.T, c.up[primary].Drain(c.within(time.Minute), left))
		c.count(primary, 1)
		c.kill(primary, second, "d")
		c.loseDisk(primary, second)
		must(c.T, os.RemoveAll(filepath.Join(c.options("d").Dir, voterDir)))
		must(c.T, Recover(c.Context(), c.options(left).Dir))
		c.start(left, primary, second, "d")
		time.Sleep(5 * time.Second)
		if s := c.status("d"); s.Keys != 1 {
			c.Fatalf("the only copy of the write has %d keys", s.Keys)
		}
	})
}
