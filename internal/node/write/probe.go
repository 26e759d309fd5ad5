package write

import (
	"github.com/hessonite/kv/internal/storage/record"
)

// Probe appends a record that changes nothing, and does not wait for it. Each member has to commit
// it, which shows how quick that member is. The record repeats the cutoff of a slot's receipts.
func (srv *Server) Probe() {
	s := srv.state.Serving.Load()
	if s == nil || srv.engine.Reserve(0) != nil {
		return
	}
	for slot := range s.Set.All() {
		if !s.Writable.Has(slot) {
			continue
		}
		srv.engine.Lock(slot.Shard())
		defer srv.engine.Unlock(slot.Shard())
		cutoff := record.NewCutoff(slot, max(1, srv.CutoffLocked(slot)))
		_, err := srv.CommitLocked(s.Term, []record.Record{cutoff})
		srv.FaultOfStore(err)
		return
	}
}
