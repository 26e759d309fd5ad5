//go:build heavy

package node

import (
	"runtime"
	"testing"
	"testing/synctest"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/node/state"
	"github.com/hessonite/kv/internal/storage/record"
	"github.com/hessonite/kv/transport"
)

// A writer has passed the gate, and has not appended yet. The end of a hold includes its record.
func TestHoldWaitsForAWriterBehindTheGate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := transport.NewNetwork()
		g := openPair(t, network.Node("n1"), network.Node("n2"))
		n, key := g.primary, []byte("k")
		slot, r := cluster.KeySlot(key), n.state.Load().Term
		n.engine.Lock(slot.Shard())
		ended := make(chan cluster.LSN, 1)
		go func() {
			end, _ := n.Operator.endWrites(t.Context(),
				&state.Hold{Slots: slot.Shard().Slots(), Term: r})
			ended <- end
		}()
		for range 1000 { // a bubble cannot wait for a goroutine that waits for a mutex
			runtime.Gosched()
		}
		lsn, err := n.Writes.ApplyLocked(r, []record.Record{{Slot: slot, Key: key, Value: key}},
			nil)
		n.engine.Unlock(slot.Shard())
		if end := <-ended; err != nil || end != lsn {
			t.Errorf("the hold ends at %d, and the record is at %d: %v", end, lsn, err)
		}
	})
}
