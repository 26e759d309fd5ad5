//go:build heavy

package kvhost

import (
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hessonite/kv/internal/testing/testkit"
)

// An operator who sees warnings at each deployment learns to ignore them.
func TestOrderlyStartsAndStopsLogNoWarning(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(c *hosts) {
		var mu sync.Mutex
		var log strings.Builder
		c.adjust = func(o *Options) {
			o.Logger = hclog.New(&hclog.LoggerOptions{
				Name: o.ID, Output: &log, Mutex: &mu, Level: hclog.Warn})
		}
		quiet := func(after string) {
			c.Helper()
			time.Sleep(5 * time.Second)
			mu.Lock()
			defer mu.Unlock()
			if log.Len() > 0 {
				c.Errorf("after %s:\n%s", after, &log)
			}
			log.Reset()
		}
		ids := []string{"a", "b", "c"}
		for round, pause := range []time.Duration{5 * time.Second, 0, 5 * time.Second} {
			for _, id := range ids {
				c.open(c.options(id))
				time.Sleep(pause)
			}
			quiet("a start")
			c.count("a", int64(round+1))

			for _, id := range ids {
				must(c.T, c.up[id].Close())
				time.Sleep(pause)
				c.start(id)
				time.Sleep(time.Second) // until the next host knows that this one is in sync
			}
			quiet("a restart of one host after the other")

			var all sync.WaitGroup
			for _, id := range ids {
				all.Go(func() { _ = c.up[id].Close() }) // the clean-up checks its result
			}
			all.Wait()
			quiet("a stop of all hosts")
		}
	})
}
