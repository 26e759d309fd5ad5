package raftnode

import (
	"io"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/hessonite/kv/cluster/consensus/internal/raftnode/raftstore"
	"github.com/hessonite/kv/cluster/consensus/internal/serverid"
	"github.com/hessonite/kv/internal/node/health"
	"github.com/hessonite/kv/internal/wait"
)

// sender carries Raft's requests, and makes up for four of its habits.
//
// Raft doubles its pause after each failure to send entries, up to ten seconds, and nothing cuts
// that pause short. A voter that was away would get no entries for so long after its return. If the
// next host is restarted meanwhile, nothing is decided. So sender tries again by itself.
//
// Raft also refuses its vote to a candidate that its own log does not list as a voter. A voter that
// missed the admission of a new disk could never elect it, even if no other has all entries. The
// algorithm does not need that check, so sender gets a candidate with a new server ID past it.
//
// A voter that HandOver asks to stand for election stays a candidate for a while if another wins
// that term. It is then a candidate that has a leader. If that leader dies meanwhile, the candidate
// never forgets it, and refuses its vote to everybody else. So sender makes it a follower again.
//
// And a voter whose undecided entries reach the end of a snapshot gets that snapshot again and
// again. snapshotEnd stops that, but only when an entry follows, and not on earlier releases. So
// sender has the leader add an entry and take a new snapshot.
type sender struct {
	raft.Transport // without Close, because the connections outlast a restart of Raft
	n              *Node

	headStart headStart
	confirmed wait.Event // a server has confirmed a part of the log

	mu      sync.Mutex
	reached map[string]time.Time // when each node last answered this leader
	// stored is how far each server has confirmed this leader's log. installed is the end of the
	// last snapshot that it got.
	stored, installed map[serverid.ID]raftstore.Position
	links             map[serverid.ID]link
}

// link tells how often requests to a server have begun to fail, and how long they take.
type link struct {
	breaks int
	works  bool
	beats  health.Recent // how long heartbeats have taken
}

func newSender(n *Node) *sender {
	return &sender{Transport: n.network, n: n, reached: map[string]time.Time{},
		links:     map[serverid.ID]link{},
		stored:    map[serverid.ID]raftstore.Position{},
		installed: map[serverid.ID]raftstore.Position{}}
}

var _ raft.WithPreVote = (*sender)(nil)

// Consumer implements raft.Transport.
func (t *sender) Consumer() <-chan raft.RPC { return t.n.inbox.requests }

// SetHeartbeatHandler implements raft.Transport. The handler is not safe to call: see inbox.
func (t *sender) SetHeartbeatHandler(func(raft.RPC)) {}

// AppendEntries implements raft.Transport.
func (t *sender) AppendEntries(to raft.ServerID, at raft.ServerAddress,
	req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	id, end := serverid.ID(to), endOf(req)
	send := func() error {
		if err := t.headStart.await(t.n.env.Context, id, end); err != nil {
			return err
		}
		if err := t.n.env.CheckSend(id.Node(), req.Term); err != nil {
			return err
		}
		err := t.Transport.AppendEntries(to, at, req, resp)
		t.noteOutcome(id, err)
		return err
	}
	began := time.Now()
	err := send()
	// The pauses between heartbeats are short anyway.
	heartbeat := end.Index == 0
	if !heartbeat {
		err = t.retry(err, at, req.Term, send)
	}
	if err != nil {
		return err
	}
	if resp.Success && !heartbeat { // inbox answers a heartbeat before its term is stored
		t.n.env.OnAck(id, end)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.reached[id.Node()] = time.Now()
	l := t.links[id]
	if heartbeat {
		l.beats = l.beats.With(time.Since(began))
		t.links[id] = l
	}
	if resp.Success && !heartbeat {
		t.stored[id] = end
		t.confirmed.Notify()
	}
	return nil
}

func (t *sender) noteOutcome(id serverid.ID, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	l := t.links[id]
	if l.works && err != nil {
		l.breaks++
	}
	l.works = err == nil
	t.links[id] = l
}

func (t *sender) lastReached(id serverid.ID) time.Time {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.reached[id.Node()]
}

// InstallSnapshot implements raft.Transport. The data can be read only once, so it reports a
// failure, but not before the voter is back.
func (t *sender) InstallSnapshot(to raft.ServerID, at raft.ServerAddress,
	req *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader) error {
	id := serverid.ID(to)
	if err := t.n.env.CheckSend(id.Node(), req.Term); err != nil {
		return err
	}
	err := t.Transport.InstallSnapshot(to, at, req, resp, data)
	if err == nil && resp.Success &&
		t.installedTwice(id, raftstore.Position{Term: req.Term, Index: req.LastLogIndex}) {
		t.n.RenewSnapshot()
	}
	failed := time.Now()
	_ = t.retry(err, at, req.Term, func() error {
		if t.lastReached(id).After(failed) {
			return nil
		}
		return err
	})
	return err
}

// installedTwice notes that a server has installed a snapshot, and reports whether it had that one.
func (t *sender) installedTwice(id serverid.ID, end raftstore.Position) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	before := t.installed[id]
	t.installed[id] = end
	return before == end
}

// retry repeats what has failed with err, while this voter leads in the term and lists the
// address.
func (t *sender) retry(err error, at raft.ServerAddress, term uint64, try func() error) error {
	n := t.n
	listed := func(s Server) bool { return s.Address == serverid.Address(at) }
	most := n.config.Heartbeat / 2
	for pause := range wait.Pauses(most/16, most) {
		if err == nil || wait.Sleep(n.env.Context, pause) != nil {
			break
		}
		r := n.raft()
		if r == nil || r.State() != raft.Leader || r.CurrentTerm() != term ||
			!slices.ContainsFunc(n.Servers(), listed) {
			break
		}
		err = try()
	}
	return err
}

// RequestPreVote implements raft.WithPreVote. The receiver uses the candidate's ID only to look it
// up in its list, and there it finds its own.
func (t *sender) RequestPreVote(id raft.ServerID, at raft.ServerAddress,
	req *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	if err := t.n.env.CheckCampaign(); err != nil {
		return err
	}
	if t.keepsDeadLeader() {
		resp.Term, resp.Granted = req.Term+1, false // Raft steps down for a later term
		return nil
	}
	rivalGoesFirst := t.n.rival.watch(req)
	err := t.n.network.RequestPreVote(id, at, req, resp)
	if err == nil && !resp.Granted && t.n.env.NamesDisk() {
		again := *req
		again.ID = []byte(id)
		err = t.n.network.RequestPreVote(id, at, &again, resp)
	}
	resp.Granted = resp.Granted && !rivalGoesFirst()
	return err
}

// keepsDeadLeader reports whether this is a candidate whose leader has fallen silent. A leader
// that lives makes it a follower with its next heartbeat, and would be deposed by a later term.
func (t *sender) keepsDeadLeader() bool {
	r := t.n.raft()
	if r == nil {
		return false
	}
	leader, _ := r.LeaderWithID()
	return leader != "" && r.State() == raft.Candidate &&
		time.Since(r.LastContact()) >= t.n.env.Stretch(t.n.config.Heartbeat)
}

// RequestVote implements raft.Transport. Without an ID, the receiver does not consult its list. It
// remembers its vote by the candidate's address, which names the server ID.
func (t *sender) RequestVote(id raft.ServerID, at raft.ServerAddress,
	req *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	sent := *req
	if t.n.env.NamesDisk() {
		sent.ID = nil
	}
	return t.n.requestVote(id, at, &sent, resp)
}
