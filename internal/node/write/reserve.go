package write

import (
	"slices"

	"github.com/hessonite/kv/internal/feature"
	"github.com/hessonite/kv/internal/node/request"
)

// isReserved reports whether a write may use the reserve of a full store: all its operations that
// store something have the option Reserved.
func isReserved(ops []request.Op) bool {
	return !slices.ContainsFunc(ops, func(op request.Op) bool {
		return !op.Reserved && op.Kind != request.OpDelete && op.Kind != request.OpRequire
	})
}

// reserveFor reserves space in the store for the records of a write.
func (srv *Server) reserveFor(ops []request.Op, size int) error {
	if isReserved(ops) {
		return srv.engine.ReserveUrgent(size)
	}
	return srv.engine.Reserve(size)
}

// fitReserved takes the option Reserved off the operations while an older primary may get them. The
// write is then an ordinary one, which is better than none.
func (srv *Server) fitReserved(ops []request.Op) {
	for i := range ops {
		if ops[i].Reserved && !srv.state.Has(feature.ReservedWrites) {
			ops[i].Reserved = false
		}
	}
}
