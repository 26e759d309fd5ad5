package consensus

import (
	"cmp"
	"context"
	"slices"
	"sync"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus/internal/fanout"
	"github.com/hessonite/kv/cluster/consensus/internal/raftnode/raftstore"
	"github.com/hessonite/kv/cluster/consensus/internal/serverid"
	"github.com/hessonite/kv/cluster/consensus/internal/wire"
	"github.com/hessonite/kv/internal/codec"
	"github.com/hessonite/kv/transport"
)

// A directory that was put back to an earlier copy looks sound. Only the other voters can know
// better. So each voter keeps a mark for every other: the highest term and entry that it knows that
// one to have stored. A leader learns marks from acknowledgements, a follower from the leader's
// requests, and all voters tell each other theirs every second.
//
// The first frame of each of Raft's connections carries the mark for the other end, in a part that
// earlier releases ignore. So a voter hears what another knows of it before it gives that one a
// vote or an acknowledgement. If it has started with less, it was put back: see store_putback.go.

// markKey is followed by a voter's ID. It is a note that holds a mark.
const markKey = "hessonite/mark/"

// mark is a position that a server has reached on its disk.
type mark struct {
	server serverid.ID
	raftstore.Position
}

func (m mark) encode() []byte { return m.AppendTo(appendText(nil, string(m.server))) }

func readMark(r *codec.Decoder) mark {
	server := r.TextUpTo(serverid.MaxLen)
	return mark{serverid.ID(server), raftstore.ReadPosition(r)}
}

// logReports holds what the other voters have told this one since it started.
type logReports struct {
	opened raftstore.Position // this voter's term and last entry at its start

	mu      sync.Mutex // never held across a wait
	heard   map[reportKey]bool
	decided map[string]decision // by voter
}

// reportKey says that a voter has told its mark for a server ID of this one.
type reportKey struct {
	voter  string
	server serverid.ID
}

// noteMark notes that a server has stored a position. Servers that the log does not list are
// ignored, so that a disk that was replaced does not displace the mark of its successor.
func (c *Coordinator) noteMark(m mark) {
	if c.store == nil || c.raft() == nil {
		return
	}
	if s, _ := c.listed(m.server.Node()); s.ID != m.server || m.server == "" {
		return
	}
	c.note(markKey+m.server.Node(), m.encode(), func(b []byte) bool {
		old := readMark(&codec.Decoder{B: b})
		return old.server != m.server || old.Compare(m.Position) < 0
	})
}

// logReport is what a voter knows that another must not lack or contradict.
type logReport struct {
	mark    mark // of the other
	decided decision
	last    raftstore.Fingerprint
}

func (t logReport) encode() []byte {
	return slices.Concat(t.mark.encode(), t.decided.encode(), t.last.Encode())
}

// decodeLogReport returns the zero value if the voter has sent none. A later release may add fields.
func decodeLogReport(b []byte) logReport {
	r := &codec.Decoder{B: b}
	t := (logReport{readMark(r), readDecision(r), raftstore.ReadFingerprint(r)})
	if r.Err == nil {
		return t
	}
	return logReport{}
}

// logReportFor returns this voter's log report for another.
func (c *Coordinator) logReportFor(to cluster.NodeID) []byte {
	if c.store == nil {
		return nil
	}
	last, _ := c.store.LastIndex()
	return logReport{readMark(&codec.Decoder{B: c.noted(markKey + string(to))}),
		readDecision(&codec.Decoder{B: c.noted(decidedKey)}), c.store.FingerprintAt(last)}.encode()
}

// checkLogReport takes the log report of a voter of generation g. Raft must not talk to that voter
// if it returns an error.
func (c *Coordinator) checkLogReport(from cluster.NodeID, g cluster.ID, body []byte) error {
	if c.store == nil {
		return nil
	}
	ours := c.fsm.current()
	if g.IsZero() || !ours.IsZero() && g != ours {
		body = nil
	}
	t, voter := decodeLogReport(body), string(from)
	if c.logReports.reveals(reportKey{voter, c.serverID()}, t.mark) {
		return c.notePutBack(g, t.mark.server)
	}
	if ours.IsZero() {
		return nil // this voter's entries may be of a bootstrap that came to nothing
	}
	c.logReports.mu.Lock()
	c.logReports.decided[voter] = t.decided
	c.logReports.mu.Unlock()
	err := cmp.Or(c.checkEntry(voter, t.decided.Fingerprint), c.checkEntry(voter, t.last))
	if r := c.raft(); err == nil && r != nil {
		term := r.Term()
		if r.IsLeader() {
			return c.checkDecided(voter, term)
		}
	}
	return err
}

// reveals reports whether a mark shows that this voter was put back.
func (w *logReports) reveals(h reportKey, m mark) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	// An empty disk under a plain ID is not the disk that the mark is about: see runMembership.
	ours := m.server == h.server && (w.opened.Index > 0 || !h.server.Disk().IsZero())
	// Only the first mark counts. Later ones may be of what this voter has stored since its start.
	if ours && !w.heard[h] && w.opened.Compare(m.Position) < 0 {
		return true
	}
	w.heard[h] = true
	return false
}

func (w *logReports) hasHeard(h reportKey) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.heard[h]
}

// exchangeMarks tells the other voters this one's mark, until it stops. Followers have no
// connection of Raft's with each other.
func (c *Coordinator) exchangeMarks() {
	for c.ctx.Err() == nil && !c.stopped() && c.store.WriteNotes() == nil {
		if _, listed := c.own(); listed && !c.fsm.current().IsZero() && !c.life().Seat.Unlisted() {
			fanout.All(c.others(), func(p Peer) error {
				err := c.tellMark(p)
				if err == nil {
					c.marked.Store(p.ID, true)
				} else {
					c.marked.Delete(p.ID)
				}
				return err
			})
		}
		c.sleep(2 * c.opts.Timing.Heartbeat)
	}
}

// tellMark tells a voter this one's mark, but not before it has heard that voter's log report.
func (c *Coordinator) tellMark(p Peer) error {
	h := reportKey{p.ID, c.serverID()}
	if !c.logReports.hasHeard(h) {
		if err := c.sendMark(p, mark{server: h.server}); err != nil || !c.logReports.hasHeard(h) {
			return err
		}
	}
	return c.sendMark(p, mark{h.server, c.store.Progress()})
}

// sendMark sends a mark, and hears the log report that comes back.
func (c *Coordinator) sendMark(p Peer, m mark) error {
	ctx, cancel := context.WithTimeout(c.ctx, c.stepTimeout())
	defer cancel()
	g := c.fsm.current()
	if err := c.diskFault(); err != nil { // the term may be in memory only
		return err
	}
	rep, err := fanout.First(ctx, c.addresses(p.transportPeer()),
		func(ctx context.Context, at transport.Peer) (wire.Reply, error) {
			l, err := c.link(ctx, at)
			if err != nil {
				return wire.Reply{}, err
			}
			rep, _ := l.Ask(ctx, wire.Request{Kind: wire.AskMark, Generation: g}, m.encode())
			return rep, rep.Err
		}, func(wire.Reply) {})
	if err != nil || rep.Code != wire.CodeOK {
		return err
	}
	return c.checkLogReport(cluster.NodeID(p.ID), g, rep.Body)
}

// answerMark is the other side of sendMark.
func (c *Coordinator) answerMark(g cluster.ID, body []byte) (wire.Code, []byte) {
	if g.IsZero() || g != c.fsm.current() { // it may be bootstrapping another cluster
		return wire.CodeOf(cluster.ErrUnavailable), nil
	}
	r := &codec.Decoder{B: body}
	m := readMark(r)
	if err := wire.End(r); err != nil {
		return wire.CodeOf(err), []byte(err.Error())
	}
	c.noteMark(m)
	return wire.CodeOK, c.logReportFor(cluster.NodeID(m.server.Node()))
}
