//go:build heavy

package scenario

import (
	"testing"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/kvtest"
)

// A failover takes less than half a second with ForTests, and a few leases at most with ForLAN.
func TestPresetsFailOver(t *testing.T) {
	for name, c := range map[string]struct {
		options cluster.Options
		within  time.Duration
	}{
		"ForTests": {cluster.ForTests(), 500 * time.Millisecond},
		"ForLAN":   {cluster.ForLAN(), 2500 * time.Millisecond},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				g := newCluster(t, 2, kvtest.WithCoordinator(cluster.WithOptions(c.options)))
				fill(t, primary(t, g, 0), "a", 10, 10)
				follow(t, g, 1, 0)
				inSync(t, g, 1)
				g.Kill(0)
				begun := time.Now()
				for g.Node(1).Set(within(t, time.Minute), []byte("k"), nil) != nil && time.Since(begun) < time.Minute {
					time.Sleep(time.Millisecond)
				}
				if took := time.Since(begun); took > c.within {
					t.Errorf("the first write came %v after the primary's death, want %v at most", took, c.within)
				}
			})
		})
	}
}
