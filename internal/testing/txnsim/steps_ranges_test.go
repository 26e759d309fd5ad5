package txnsim

import (
	"testing"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/testing/testcluster"
	"github.com/hessonite/kv/kvtest"
)

// A scan of one slot conflicts with the writes into that slot, and with no others of its prefix.
func TestScanOfOneSlotConflictsOnlyWithinIt(t *testing.T) {
	kvtest.Bubble(t, func(t *testing.T) {
		c, ctx := kvtest.NewGroup(t, 2), t.Context()
		slot := cluster.KeySlot([]byte("{mine}"))
		for i := range c.Len() {
			for key, want := range map[string]int{"job/{mine}": 2, "job/{other}": 1} {
				runs := 0
				testcluster.Must(t, c.Node(i).Transact(ctx, func(tx *kv.Tx) error {
					for _, err := range tx.Scan([]byte("job/"), kv.InSlot(slot)) {
						testcluster.Must(t, err)
					}
					if runs++; runs == 1 {
						testcluster.Must(t, c.Node(0).Set(ctx, []byte(key), nil))
					}
					tx.Set([]byte("done"), nil)
					return nil
				}))
				if runs != want {
					t.Errorf("node %d needs %d runs beside a write of %s, want %d", i, runs, key, want)
				}
			}
		}
	})
}
