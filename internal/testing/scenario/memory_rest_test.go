//go:build heavy

package scenario

import (
	"math/rand/v2"
	"testing"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/testing/testkit"
)

// When the writes have ended, a node releases the memory that overwritten values still take. After
// that it does nothing more.
func TestMemoryAtRest(t *testing.T) {
	testkit.Slow(t)
	bubble(t, func(t *testing.T) {
		const keys, size = 40_000, 100
		ctx := t.Context()
		n, err := kv.Open(ctx, kv.Options{LogBytes: 1 << 20})
		must(t, err)
		defer n.Close()
		rng := rand.New(rand.NewPCG(1, 1))
		for i := range 3 * keys {
			k := i
			if i >= keys {
				k = rng.IntN(keys)
			}
			// A value of the same size would be overwritten in place, and leave nothing to release.
			must(t, n.Set(ctx, key("k", k), value("v", i, size+i%16)))
		}
		wrote := n.Status()
		time.Sleep(10 * time.Second)
		rested := n.Status()
		if rested.Moved == wrote.Moved || rested.Memory >= wrote.Memory ||
			rested.LiveBytes != wrote.LiveBytes {
			t.Errorf("memory went to %d from %d, live bytes to %d from %d, %d bytes were moved; "+
				"want less memory, the same live bytes, and moves",
				rested.Memory, wrote.Memory, rested.LiveBytes, wrote.LiveBytes,
				rested.Moved-wrote.Moved)
		}
		time.Sleep(longWait)
		if s := n.Status(); s.Moved != rested.Moved || s.Memory != rested.Memory {
			t.Errorf("at rest %d bytes were moved, and %d are held instead of %d",
				s.Moved-rested.Moved, s.Memory, rested.Memory)
		}
	})
}
