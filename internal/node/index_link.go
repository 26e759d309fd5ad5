package node

import (
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/node/wire"
	"github.com/hessonite/kv/internal/storage"
)

// Scans must be fast right after a failover. So from cluster.ServiceLevel on, a primary says in
// each beat whether scans use its key index, and its replicas keep theirs while they hear that. They
// report the state of their indexes, for which hand-overs and splits wait (index_wait.go).

// asksForIndex reports whether this primary tells its replicas to keep their key indexes.
func asksForIndex(n *Node) (since time.Time, asks bool) {
	since, used := n.indexUse.since()
	return since, used && n.state.Routes.Load().Level >= cluster.ServiceLevel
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
