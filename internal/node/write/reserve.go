package write

import (
	"slices"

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
