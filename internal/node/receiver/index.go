package receiver

import (
	"context"
	"fmt"
	"time"

	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/wire"
	"github.com/hessonite/kv/transport"
)

// Scans must be fast right after a failover. So a replica keeps its key index while the primary
// asks for that in its beats, and reports the state of the index.

// indexKeeper keeps the key index of a replica that has caught up, and reports on it. It does not
// begin earlier, so that a sync takes no longer. Only the goroutine that acknowledges uses it.
type indexKeeper struct {
	next time.Time
	told wire.IndexReport // zero before the first report
}

// step is called before each acknowledgement, and after each heartbeat. So the primary knows the
// state of the index before it knows that the replica has caught up.
func (k *indexKeeper) step(ctx context.Context, a *Attempt) error {
	now := time.Now()
	if now.Before(k.next) {
		return nil
	}
	k.next = now.Add(wire.IndexPause)
	if a.KeepIndex.Load() {
		a.rcv.engine.KeepIndex()
	}
	index := a.rcv.engine.Index()
	m := wire.IndexReport{Stamp: a.stamp(), State: index.State, Done: uint64(index.Done)}
	if m == k.told {
		return nil
	}
	k.told = m
	if err := a.Stream.Send(ctx, transport.Frame{Head: m.Encode()}); err != nil {
		return fmt.Errorf("report on the key index: %w", kverr.Both(transport.ErrBroken, err))
	}
	return nil
}
