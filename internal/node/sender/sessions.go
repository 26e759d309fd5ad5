package sender

import (
	"slices"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/node/wire"
)

// enter makes s the session of its replica, and ends an earlier one first. It returns false if the
// term of s is over.
func (snd *Sender) enter(s *Session) bool {
	for {
		snd.mu.Lock()
		old := snd.sessions[s.Member.Node]
		if old == nil {
			if snd.state.Load().Term != s.Term {
				snd.mu.Unlock()
				return false
			}
			snd.sessions[s.Member.Node] = s
			snd.mu.Unlock()
			return true
		}
		snd.mu.Unlock()
		old.cancel(errSuperseded)
		<-old.done
	}
}

func (snd *Sender) leave(s *Session) {
	snd.mu.Lock()
	defer snd.mu.Unlock()
	if snd.sessions[s.Member.Node] == s {
		delete(snd.sessions, s.Member.Node)
	}
	if !slices.Contains(snd.ended, s.Member.Node) {
		snd.ended = append(snd.ended, s.Member.Node)
	}
}

// TakeEnded returns the replicas of which a session has ended since the last call. Over a lossy
// link, sessions may be too short for a caller of Sessions to see any.
func (snd *Sender) TakeEnded() (ended []cluster.NodeID) {
	snd.mu.Lock()
	defer snd.mu.Unlock()
	ended, snd.ended = snd.ended, nil
	return ended
}

// CloseAll ends every session and waits for them.
func (snd *Sender) CloseAll() {
	for _, s := range snd.Sessions() {
		s.cancel(errTermOver)
		<-s.done
	}
}

// Sessions returns the sessions that run now, in no order.
func (snd *Sender) Sessions() []*Session {
	snd.mu.Lock()
	defer snd.mu.Unlock()
	out := make([]*Session, 0, len(snd.sessions))
	for _, s := range snd.sessions {
		out = append(out, s)
	}
	return out
}

// find returns the session that a checkpoint stream belongs to, or nil.
func (snd *Sender) find(node cluster.NodeID, st wire.Stamp) *Session {
	snd.mu.Lock()
	defer snd.mu.Unlock()
	s := snd.sessions[node]
	if s == nil || st.Attempt != s.stamp.Attempt || st.From != s.peerInc ||
		st.Epoch != s.stamp.Epoch || st.Group != s.stamp.Group {
		return nil
	}
	return s
}

// Pinned returns the lowest LSN above which a running sync still needs tombstones, or the highest
// LSN if there is none.
func (snd *Sender) Pinned() cluster.LSN {
	low := cluster.LSN(1<<63 - 1)
	for _, s := range snd.Sessions() {
		if p := cluster.LSN(s.pinned.Load()); p != 0 {
			low = min(low, p)
		}
	}
	snd.mu.Lock()
	defer snd.mu.Unlock()
	snd.kept = slices.DeleteFunc(snd.kept, func(k keptPin) bool { return time.Now().After(k.until) })
	for _, k := range snd.kept {
		low = min(low, k.lsn)
	}
	return low
}

// keptPin is the pin of a session that has ended, or is about to.
type keptPin struct {
	node  cluster.NodeID
	lsn   cluster.LSN
	until time.Time
}

// keepPin keeps the tombstones of a replica that has fallen behind the log, until it has had time to
// come back with a new link. Without them it would need its shards in full, and might fall behind
// again by the end of that.
func (snd *Sender) keepPin(s *Session) {
	back := snd.cfg.StretchFor(s.Member.Node, snd.cfg.RetryMax+2*snd.cfg.ConnectTimeout)
	pin := keptPin{s.Member.Node, cluster.LSN(s.pinned.Load()), time.Now().Add(back)}
	snd.mu.Lock()
	defer snd.mu.Unlock()
	snd.kept = append(
		slices.DeleteFunc(snd.kept, func(k keptPin) bool { return k.node == pin.node }), pin)
}

// Heard reports whether a member has sent anything on its link since a moment.
func (snd *Sender) Heard(m cluster.MemberID, since time.Time) bool {
	for _, s := range snd.Sessions() {
		if s.Member == m && s.ackAt.Load().After(since) {
			return true
		}
	}
	return false
}
