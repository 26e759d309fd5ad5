//go:build heavy

package apitest

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/kvtest"
)

func TestLargeValuesEndNoWatchOfOtherKeys(t *testing.T) {
	bubble(t, func(t *testing.T) {
		const log = 256 << 10
		c, ctx := kvtest.NewGroup(t, 2, logOf(log)), within(t, time.Minute)
		p := c.Node(0)
		var all []*listener
		for i := range 2 {
			all = append(all, listen(t, c.Node(i), "config/", kv.Now),
				listen(t, c.Node(i), "config/", kv.Now, kv.AllGroups()))
		}
		time.Sleep(time.Second)
		for range 3 {
			must(t, p.Set(ctx, []byte("blob"), make([]byte, 2*log)))
			// The log has slack for two such entries, so the watches need their turn.
			synctest.Wait()
		}
		enact(t, p, "config/a=1")
		time.Sleep(10 * time.Second)
		if size := p.Status().LogBytes; size > log {
			t.Errorf("the log keeps %d bytes, its limit is %d", size, log)
		}
		enact(t, p, "config/b=2")
		time.Sleep(time.Second)
		for _, l := range all {
			l.has("config/a", "config/b")
		}
	})
}
