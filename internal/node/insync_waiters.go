package node

import (
	"context"
	"errors"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/insync"
)

// confirm waits until an answer that depends on the record at lsn may be given. Every member in
// sync must have the record, and the lease must be valid after that.
func (n *Node) confirm(ctx context.Context, r *insync.Term, lsn cluster.LSN) error {
	if err := r.Wait(ctx, lsn); err != nil {
		if errors.Is(err, kverr.ErrFenced) {
			return kverr.ErrFenced
		}
		return err
	}
	switch {
	case r.Fenced.Load():
		return kverr.ErrFenced
	case !n.lease.valid():
		return kverr.ErrLapsed
	}
	return nil
}
