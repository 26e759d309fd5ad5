package kvhost

import (
	"bytes"
	"testing"
	"time"

	"github.com/hessonite/kv"
)

// The steps are those of docs/operations.md. An operator takes time between them, in which the hosts
// must undo nothing.
func TestRestoreIntoRunningHosts(t *testing.T) {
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
