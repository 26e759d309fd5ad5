package consensus

import (
	"context"
	"errors"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// courier carries Raft's requests, and makes up for four of its habits.
//
// Raft doubles its pause after each failure to send entries, up to ten seconds, and nothing cuts
// that pause short. A voter that was away would get no entries for so long after its return. If the
// next host is restarted meanwhile, nothing is decided. So courier tries again by itself.
//
// Raft also refuses its vote to a candidate that its own log does not list as a voter. A voter that
// missed the admission of a new disk could never elect it, even if no other has all entries. The
// algorithm does not need that check, so courier gets a candidate with a new seat past it.
//
// A voter that passOn asks to stand for election stays a candidate for a while if another wins
// that term. It is then a candidate that has a leader. If that leader dies meanwhile, the candidate
// never forgets it, and refuses its vote to everybody else. So courier makes it a follower again.
//
// And a voter whose undecided entries reach the end of a snapshot gets that snapshot again and
// again. snapshotEnd stops that, but only when an entry follows, and not on earlier releases. So
// courier has the leader add an entry and take a new snapshot.
type courier struct {
	raft.Transport // without Close, because the connections outlast takeSeat
	c              *Coordinator

	mu      sync.Mutex
	reached map[string]time.Time // when each node last answered this leader
	// stored is how far each seat has confirmed this leader's log. installed is the end of the last
	// snapshot that it got.
	stored, installed map[raft.ServerID]position
}

func newCourier(c *Coordinator) *courier {
	return &courier{Transport: c.network, c: c, reached: map[string]time.Time{},
		stored: map[raft.ServerID]position{}, installed: map[raft.ServerID]position{}}
}

var _ raft.WithPreVote = (*courier)(nil)

// Consumer implements raft.Transport.
func (t *courier) Consumer() <-chan raft.RPC { return t.c.inbox.requests }

// SetHeartbeatHandler implements raft.Transport. The handler is not safe to call: see inbox.
func (t *courier) SetHeartbeatHandler(func(raft.RPC)) {}

// AppendEntries implements raft.Transport.
func (t *courier) AppendEntries(id raft.ServerID, at raft.ServerAddress,
	req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	send := func() error {
		if err := t.c.checkDecided(nodeOf(id), req.Term); err != nil {
			return err
		}
		return t.Transport.AppendEntries(id, at, req, resp)
	}
	err := send()
	// The pauses between heartbeats are short anyway.
	end := req.PrevLogEntry + uint64(len(req.Entries))
	heartbeat := end == 0
	if !heartbeat {
		err = t.insist(err, at, req.Term, send)
	}
	if err != nil {
		return err
	}
	if resp.Success && !heartbeat { // inbox answers a heartbeat before its term is stored
		t.c.noteMark(mark{id, position{req.Term, end}})
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.reached[nodeOf(id)] = time.Now()
	if resp.Success && !heartbeat {
		t.stored[id] = position{req.Term, end}
	}
	return nil
}

// hasStored reports whether a seat has confirmed the leader's log up to an entry.
func (t *courier) hasStored(id raft.ServerID, entry position) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.stored[id].term == entry.term && t.stored[id].index >= entry.index
}

func (t *courier) lastReached(id raft.ServerID) time.Time {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.reached[nodeOf(id)]
}

// InstallSnapshot implements raft.Transport. The data can be read only once, so it reports a
// failure, but not before the voter is back.
func (t *courier) InstallSnapshot(id raft.ServerID, at raft.ServerAddress,
	req *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader) error {
	if err := t.c.checkDecided(nodeOf(id), req.Term); err != nil {
		return err
	}
	err := t.Transport.InstallSnapshot(id, at, req, resp, data)
	if err == nil && resp.Success && t.installedTwice(id, position{req.Term, req.LastLogIndex}) {
		t.c.renewSnapshot()
	}
	failed := time.Now()
	_ = t.insist(err, at, req.Term, func() error {
		if t.lastReached(id).After(failed) {
			return nil
		}
		return err
	})
	return err
}

// installedTwice notes that a seat has installed a snapshot, and reports whether it had that one.
func (t *courier) installedTwice(id raft.ServerID, end position) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	before := t.installed[id]
	t.installed[id] = end
	return before == end
}

// renewSnapshot takes a snapshot. The barrier lets it end later than the last one, even in an idle
// cluster. That wait is short, because the majority may need the voter that the caller holds up.
func (c *Coordinator) renewSnapshot() {
	step := func(limit time.Duration, call func() raft.Future) error {
		ctx, cancel := context.WithTimeout(c.ctx, limit)
		defer cancel()
		return wait(ctx, c, call)
	}
	err := errors.Join(
		step(c.opts.Timing.Heartbeat, func() raft.Future { return c.raft().Barrier(c.patience()) }),
		step(c.patience(), func() raft.Future { return c.raft().Snapshot() }))
	if err != nil {
		c.log.Debug("cannot take a later snapshot yet", "error", err)
	}
}

// insist repeats what has failed with err, while this voter leads in the term and lists the
// address.
func (t *courier) insist(err error, at raft.ServerAddress, term uint64, try func() error) error {
	c := t.c
	most := c.opts.Timing.Heartbeat / 2
	for pause := most / 16; err != nil && sleep(c.ctx, pause); pause = min(2*pause, most) {
		r := c.raft()
		if r == nil || r.State() != raft.Leader || r.CurrentTerm() != term ||
			!slices.ContainsFunc(c.servers(), func(s raft.Server) bool { return s.Address == at }) {
			break
		}
		err = try()
	}
	return err
}

// RequestPreVote implements raft.WithPreVote. The receiver uses the candidate's ID only to look it
// up in its list, and there it finds its own.
func (t *courier) RequestPreVote(id raft.ServerID, at raft.ServerAddress,
	req *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	if t.c.sitsOut() {
		return errStandsBy
	}
	if t.clingsToLostLeader() {
		resp.Term, resp.Granted = req.Term+1, false // Raft steps down for a later term
		return nil
	}
	err := t.c.network.RequestPreVote(id, at, req, resp)
	if err != nil || resp.Granted || !t.c.seated() {
		return err
	}
	again := *req
	again.ID = []byte(id)
	return t.c.network.RequestPreVote(id, at, &again, resp)
}

// clingsToLostLeader reports whether this is a candidate whose leader has fallen silent. A leader
// that lives makes it a follower with its next heartbeat, and would be deposed by a later term.
func (t *courier) clingsToLostLeader() bool {
	r := t.c.raft()
	if r == nil {
		return false
	}
	leader, _ := r.LeaderWithID()
	return leader != "" && r.State() == raft.Candidate &&
		time.Since(r.LastContact()) >= t.c.stretch(t.c.opts.Timing.Heartbeat)
}

// RequestVote implements raft.Transport. Without an ID, the receiver does not consult its list. It
// remembers its vote by the candidate's address, which names the seat.
func (t *courier) RequestVote(id raft.ServerID, at raft.ServerAddress,
	req *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	sent := *req
	if t.c.seated() {
		sent.ID = nil
	}
	return t.Transport.RequestVote(id, at, &sent, resp)
}
