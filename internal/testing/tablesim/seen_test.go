//go:build heavy

package tablesim

import (
	"fmt"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/hook"
)

const localQueries = "queries that have read a copy"

// receiptKey is set by the transaction that makes a write, and is never deleted.
func receiptKey(write uint64) []byte { return fmt.Appendf(nil, "receipt/%d", write) }

// saw notes rows that must be committed. ReadTransact and Snapshot show no others, whatever becomes
// of their run. A run of Transact may read early, so its rows count once they decide the call.
func (w *world) saw(rows ...row) {
	for _, v := range rows {
		w.seen.Store(v.Write, v)
	}
}

// checkSeen checks that none of these is of a write that was refused, or lost in a failover.
func (w *world) checkSeen(n *kv.Node) {
	w.seen.Range(func(write, v any) bool {
		if _, err := n.Get(w.t.Context(), receiptKey(write.(uint64))); err != nil {
			w.t.Errorf("a function has seen %v, whose transaction has not committed: %v", v, err)
		}
		return true
	})
}

// localRuns returns how many runs of a node have read a copy.
func localRuns(n *kv.Node) uint64 { return hook.NodeOf(n).Transactions.Stats().LocalRuns }
