package node

import (
	"context"
	"fmt"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/wire"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/transport"
)

// Scans must be fast right after a failover. So from cluster.ServiceLevel on, a primary says in
// each beat whether scans use its key index, and its replicas keep theirs while they hear that. They
// report the state of their indexes, for which hand-overs and splits wait (index_wait.go).

// asksForIndex reports whether this primary tells its replicas to keep their key indexes.
func asksForIndex(n *Node) (since time.Time, asks bool) {
	since, used := n.indexUse.since()
	return since, used && n.state.Routes.Load().Level >= cluster.ServiceLevel
}

// indexPause is the least time between two looks of a replica at its index.
const indexPause = 20 * time.Millisecond

// indexKeeper keeps the key index of a replica that has caught up, and reports on it. It does not
// begin earlier, so that a sync takes no longer. Only the goroutine that acknowledges uses it.
type indexKeeper struct {
	next time.Time
	told wire.IndexReport // zero before the first report
}

// step is called before each acknowledgement, and after each heartbeat. So the primary knows the
// state of the index before it knows that the replica has caught up.
func (k *indexKeeper) step(ctx context.Context, a *attempt) error {
	now := time.Now()
	if now.Before(k.next) || a.n.state.Routes.Load().Level < cluster.ServiceLevel {
		return nil
	}
	k.next = now.Add(indexPause)
	if a.KeepIndex.Load() {
		a.n.engine.KeepIndex()
	}
	index := a.n.engine.Index()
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

// replicaIndex is what a primary has heard of the key index of a replica.
type replicaIndex struct {
	state    storage.IndexState
	done     uint64    // the highest since it was last ready: a build that begins anew gains nothing
	advanced time.Time // when done last rose, or the index ceased to be ready
}

// heardIndex handles a report, unless it is of another attempt, epoch or incarnation.
func (s *session) heardIndex(m wire.IndexReport) {
	if !s.mine(m.Stamp) {
		s.n.counters.staleMessages.Add(1)
		return
	}
	now := replicaIndex{m.State, m.Done, time.Now()}
	if old := s.index.Load(); old != nil && old.state != storage.IndexReady && m.Done <= old.done {
		now.done, now.advanced = old.done, old.advanced
	}
	s.index.Store(&now)
}
