package sender

import (
	"time"

	"github.com/hessonite/kv/internal/clock/sched"
	"github.com/hessonite/kv/internal/node/wire"
	"github.com/hessonite/kv/internal/storage"
)

// Scans must be fast right after a failover. So a primary says in each beat whether scans use its
// key index, and its replicas keep theirs while they hear that. They report the state of their
// indexes, for which hand-overs and splits wait (index_wait.go of package node).

// replicaIndex is what a primary has heard of the key index of a replica.
type replicaIndex struct {
	state    storage.IndexState
	done     uint64    // the highest since it was last ready: a restarted build is no progress
	advanced time.Time // when done last rose, or the index ceased to be ready
}

// heardIndex handles a report, unless it is of another attempt, epoch or incarnation.
func (s *Session) heardIndex(m wire.IndexReport) {
	if !s.mine(m.Stamp) {
		s.snd.Counts.StaleMessages.Add(1)
		return
	}
	now := replicaIndex{m.State, m.Done, time.Now()}
	if old := s.index.Load(); old != nil && old.state != storage.IndexReady && m.Done <= old.done {
		now.done, now.advanced = old.done, old.advanced
	}
	s.index.Store(&now)
}

// IndexAwaited reports whether scans would be slower on this replica than on its primary, and that
// will pass. It does not hold for a starved primary, which is slow itself. Nor does it hold for a
// build that has not advanced for SyncPatience, for example because there is no space.
func (s *Session) IndexAwaited() bool {
	snd, its := s.snd, s.index.Load()
	if its == nil || its.state == storage.IndexReady ||
		snd.engine.Index().State != storage.IndexReady ||
		snd.cfg.Delays().Own >= sched.StarvedFrom {
		return false
	}
	timeout := snd.cfg.StretchFor(s.Member.Node, snd.cfg.SyncPatience)
	since, asks := snd.env.IndexUsed()
	if its.state == storage.IndexNone && !asks {
		return false // it will build none
	}
	return time.Since(its.advanced) < timeout || asks && time.Since(since) < timeout
}

// AskForIndex makes the replica report on its key index now. On an idle link the next report would
// wait for a heartbeat.
func (s *Session) AskForIndex() {
	s.prompt.Store(true)
	s.Kick()
}
