package node

import (
	"sync"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/node/wire"
)

// sessions holds the replicas that are linked to this node while it is primary. Each replica has
// one session: a newer link replaces an older one.
type sessions struct {
	mu sync.Mutex
	m  map[cluster.NodeID]*session
}

// enter makes s the session of its replica, and ends an earlier one first. It returns false if the
// reign of s is over.
func (t *sessions) enter(s *session) bool {
	for {
		t.mu.Lock()
		old := t.m[s.member.Node]
		if old == nil {
			if s.n.state.Load().Term != s.reign {
				t.mu.Unlock()
				return false
			}
			t.m[s.member.Node] = s
			t.mu.Unlock()
			return true
		}
		t.mu.Unlock()
		old.cancel(errSuperseded)
		<-old.done
	}
}

func (t *sessions) leave(s *session) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.m[s.member.Node] == s {
		delete(t.m, s.member.Node)
	}
}

// closeAll ends every session and waits for them.
func (t *sessions) closeAll() {
	for _, s := range t.list() {
		s.cancel(errReignOver)
		<-s.done
	}
}

func (t *sessions) list() []*session {
	t.mu.Lock()
	defer t.mu.Unlock()
	out := make([]*session, 0, len(t.m))
	for _, s := range t.m {
		out = append(out, s)
	}
	return out
}

// find returns the session that a checkpoint stream belongs to, or nil.
func (t *sessions) find(node cluster.NodeID, st wire.Stamp) *session {
	t.mu.Lock()
	defer t.mu.Unlock()
	s := t.m[node]
	if s == nil || st.Attempt != s.stamp.Attempt || st.From != s.peerInc ||
		st.Epoch != s.stamp.Epoch || st.Group != s.stamp.Group {
		return nil
	}
	return s
}

// pinned returns the lowest LSN above which a running sync still needs tombstones, or the highest
// LSN if there is none.
func (t *sessions) pinned() cluster.LSN {
	low := cluster.LSN(1<<63 - 1)
	for _, s := range t.list() {
		if p := cluster.LSN(s.pinned.Load()); p != 0 {
			low = min(low, p)
		}
	}
	return low
}
