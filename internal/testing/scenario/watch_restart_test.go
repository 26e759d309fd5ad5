//go:build heavy

package scenario

import (
	"testing"
	"time"

	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvtest"
)

// A consumer stores its position, and is away during each restart. It misses nothing through ten
// rolling restarts, nor when all hosts are stopped or killed.
func TestStoredPositionOutlastsRestarts(t *testing.T) {
	testkit.Slow(t)
	bubble(t, func(t *testing.T) {
		c, ctx := kvtest.NewHosts(t, 3), within(t, time.Hour)
		at, err := c.Node(0).Position(ctx)
		must(t, err)
		written, seen := 0, 0
		write := func() {
			must(t, c.Node(0).Set(ctx, key("feed", written), nil))
			written++
		}
		for round := range 12 {
			write()
			for i := range 3 {
				switch round {
				case 10:
					c.Stop(i)
				case 11:
					c.Kill(i)
				default:
					c.Stop(i)
					c.Restart(i)
					c.Ready()
					write()
				}
			}
			if round >= 10 {
				c.Restart(0, 1, 2)
				c.Ready()
			}
			for e, err := range c.Node(round%3).Watch(ctx, []byte("feed"), at) {
				if must(t, err); string(e.Key) != string(key("feed", seen)) {
					t.Fatalf("round %d: change %d is of %q", round, seen, e.Key)
				}
				if at, seen = e.Position(), seen+1; seen == written {
					break
				}
			}
		}
	})
}
