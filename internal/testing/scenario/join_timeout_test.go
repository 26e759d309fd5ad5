//go:build heavy

package scenario

import (
	"context"
	"errors"
	"testing"
	"time"
)

// A service calls Join with ten seconds each time, and the group's data takes a minute to copy. The
// copy continues from call to call.
func TestJoinWithAShortTimeout(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCluster(t, 2)
		must(t, c.Node(0).Join(within(t, time.Minute), "g"))
		fill(t, c.Node(0), "a", 600, 10_000)
		c.Network.Rate("n1", "n2", 100_000)
		began := time.Now()
		for {
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
			err := c.Node(1).Join(ctx, "g")
			cancel()
			if err == nil {
				break
			}
			if took := time.Since(began); took > 3*time.Minute || !errors.Is(err, context.DeadlineExceeded) {
				t.Fatalf("after %v: %v", took, err)
			}
		}
		if s := c.Node(1).Status(); s.Keys != 600 || s.SyncsFailed > 0 {
			t.Errorf("it has %d keys, and %d syncs failed", s.Keys, s.SyncsFailed)
		}
		must(t, c.Node(1).Detach(within(t, time.Minute)))
	})
}
