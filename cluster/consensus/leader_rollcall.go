package consensus

import (
	"bytes"
	"context"
	"encoding/binary"
	"slices"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus/internal/fanout"
	"github.com/hessonite/kv/cluster/consensus/internal/membership"
	"github.com/hessonite/kv/cluster/consensus/internal/raftnode"
	"github.com/hessonite/kv/cluster/consensus/internal/serverid"
	"github.com/hessonite/kv/cluster/consensus/internal/wire"
	"github.com/hessonite/kv/internal/node/health"
)

// A barrier costs every voter a write to its disk. While all primaries are idle, the leader holds a
// roll call instead: each voter notes the time as if it had got an entry, and confirms that it is
// still in the leader's term. That proves the same as a barrier:
//
//   - No later leader was elected before the requests for leases arrived.
//   - The leader's view is current, because its log still ends with its last barrier.
//   - Every later leader counts the leases from no earlier than now. Either it has answered, or it
//     has yet to get the entry that makes it a voter. A majority would not do: a voter that has
//     missed a roll call can be elected, unlike one that has missed a committed entry.
//
// Barriers also show whether the voters' disks are sick. So they go on while any group takes
// writes, which would otherwise wait longer when a sick host has to be sidelined or replaced.

const (
	// retryLeases is for how many leases the barriers go on after a failed roll call.
	retryLeases = 5
	// diskCheckEvery is how often the leader of an idle cluster commits a barrier all the same.
	diskCheckEvery = time.Minute
)

// rollCalls says when a roll call may replace a barrier. Only the goroutine of grant uses it.
type rollCalls struct {
	logEnd    uint64    // if the log ends here, all of it is committed and applied
	busy      time.Time // when a primary last reported writes
	failed    time.Time // when a roll call last failed
	committed time.Time // when the last entry for leases was committed
}

// tryRollCall reports whether a roll call has confirmed that this leader may grant the leases.
func (l *leadership) tryRollCall(wants []*want) bool {
	r, lease := &l.roll, l.c.Lease()
	if slices.ContainsFunc(wants, func(w *want) bool { return !w.beat.Idle }) {
		r.busy = time.Now()
	}
	if time.Since(r.busy) < lease || time.Since(r.failed) < retryLeases*lease ||
		time.Since(r.committed) > diskCheckEvery || !l.isSettled() {
		return false
	}
	if !l.callRoll() {
		r.failed = time.Now()
		return false
	}
	return l.isSettled()
}

// isSettled reports whether nothing was proposed since the last entry for leases.
func (l *leadership) isSettled() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.deciding == nil && l.c.raft().LastIndex() == l.roll.logEnd && l.c.raft().IsLeader()
}

// callRoll reports whether all voters confirm the term. It gives up early enough for a barrier to
// renew the leases in time, and does not wait for a voter that is known to be missing or far.
func (l *leadership) callRoll() bool {
	c, patience := l.c, l.c.Lease()/5
	self := c.serverID()
	servers := c.raft().Servers()
	generation := c.fsm.current()
	if !c.confirmTerm(generation, rollCallFor(self, l.term)) {
		return false
	}
	servers = slices.DeleteFunc(servers, func(s raftnode.Server) bool { return s.ID == self })
	if slices.ContainsFunc(servers, func(s raftnode.Server) bool {
		return !c.raft().Reachable(s.ID) || c.raft().RoundTrip(s.ID) > patience*3/4
	}) {
		return false
	}
	ctx, cancel := context.WithTimeout(l.ctx, patience)
	defer cancel()
	return !slices.Contains(fanout.All(servers, func(s raftnode.Server) bool {
		link, err := c.link(ctx, s.Address.Peer())
		if err != nil {
			return false
		}
		rep, _ := link.Ask(ctx, wire.Request{Kind: wire.AskTerm, Generation: generation},
			rollCallFor(s.ID, l.term))
		return rep.Err == nil && rep.Code == wire.CodeOK
	}), false)
}

func rollCallFor(id serverid.ID, term uint64) []byte {
	return binary.AppendUvarint(appendText(nil, string(id)), term)
}

// confirmTerm answers a roll call. A voter with a sick disk refuses, so that the barriers go on
// measuring that disk, and the leases stay long enough for it.
func (c *Coordinator) confirmTerm(generation cluster.ID, call []byte) bool {
	if c.raft() == nil || generation.IsZero() || generation != c.fsm.current() {
		return false
	}
	if seat := c.life().Seat; seat.Stopped() || seat.Unlisted() || seat == membership.PutBack {
		return false
	}
	if c.stalls() || c.store != nil && health.IsTooSlowToLead(c.store.WriteTime(), c.Delays().Own) {
		return false
	}
	// The time is noted before the term is read, so this voter knows it in every later term.
	c.inherited.gotEntries(c.clock.Now())
	return bytes.Equal(call, rollCallFor(c.serverID(), c.raft().Term()))
}
