//go:build heavy

package memory

import (
	"testing"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/testing/testkit"
)

// TestSettleIsBounded: one call does a share, whatever there is to do.
func TestSettleIsBounded(t *testing.T) {
	testkit.Slow(t)
	const size = 1900 // many to a block
	w, _ := churned(t, 30_000, 60_000, size)
	calls := 0
	for last := w.e.Stats().Moved; ; calls++ {
		if err := w.e.Settle(); err != nil {
			t.Fatal(err)
		}
		moved := w.e.Stats().Moved - last
		if moved > settleTurn+settleStep+16*size {
			t.Fatalf("one call moved %d bytes, want about %d at most", moved, settleTurn)
		}
		if last += moved; w.e.settler.calm == cluster.NumShards {
			break
		}
	}
	if calls < restLooks+3 {
		t.Errorf("all was done in %d calls, of which the first %d only look", calls, restLooks)
	}
}
