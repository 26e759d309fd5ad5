//go:build heavy

package node

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv/internal/testing/testkit"
)

// A replica in step stays so, and counts, while the one record that it is sent takes longer than
// all timeouts.
func TestSlowLinkKeepsAReplicaInStep(t *testing.T) {
	testkit.Slow(t)
	for _, c := range largeWrites {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				g, slow, _ := slowPair(t)
				g.follow()
				time.Sleep(time.Second)
				slow()
				moves, version := g.replica.Status().Transitions, g.coordinator.View().Version
				began := time.Now()
				g.put(c.values...)
				if took := time.Since(began); took < c.took {
					t.Errorf("the write took %v, on a link that needs %v", took, c.took)
				}
				g.put([]byte("small"))
				g.inStep(moves, version)
			})
		})
	}
}
