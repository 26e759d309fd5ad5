package consensus

import (
	"cmp"
	"context"
	"slices"
	"sync"

	"github.com/hashicorp/raft"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/transport"
)

// A directory that was put back to an earlier copy looks sound. Only the other voters can know
// better. So each voter keeps a mark for every other: the highest term and entry that it knows that
// one to have stored. A leader learns marks from acknowledgements, a follower from the leader's
// requests, and all voters tell each other theirs every second.
//
// The first frame of each of Raft's connections carries the mark for the other end, in a part that
// earlier releases ignore. So a voter hears what another knows of it before it gives that one a
// vote or an acknowledgement. If it has started with less, it was put back: see putback.go.

// markKey is followed by a voter's ID. It is a note that holds a mark.
const markKey = "hessonite/mark/"

// mark is a position that a seat has reached on its disk.
type mark struct {
	seat raft.ServerID
	position
}

func (m mark) encode() []byte { return m.appendTo(appendText(nil, string(m.seat))) }

func (r *reader) mark() mark {
	seat := r.text(cluster.MaxNodeID + len(seatOf("", cluster.ID{})))
	return mark{raft.ServerID(seat), r.position()}
}

// witnesses holds what the other voters have told this one since it started.
type witnesses struct {
	opened position // this voter's term and last entry at its start

	mu      sync.Mutex // never held across a wait
	heard   map[hearing]bool
	decided map[string]decision // by voter
}

// hearing says that a voter has told its mark for a seat of this one.
type hearing struct {
	voter string
	seat  raft.ServerID
}

// noteMark notes that a seat has stored a position. Seats that the log does not list are ignored,
// so that a disk that was replaced does not displace the mark of its successor.
func (c *Coordinator) noteMark(m mark) {
	if c.store == nil || c.raft() == nil {
		return
	}
	if s, _ := c.listed(nodeOf(m.seat)); s.ID != m.seat || m.seat == "" {
		return
	}
	c.note(markKey+nodeOf(m.seat), m.encode(), func(b []byte) bool {
		old := (&reader{b: b}).mark()
		return old.seat != m.seat || old.compare(m.position) < 0
	})
}

// noteRequest notes the mark of a leader, which sends only what it has stored.
func (c *Coordinator) noteRequest(request any) {
	if req, ok := request.(*raft.AppendEntriesRequest); ok {
		end := req.PrevLogEntry + uint64(len(req.Entries))
		c.noteMark(mark{raft.ServerID(req.ID), position{req.Term, end}})
	}
}

// testimony is what a voter knows that another must not lack or contradict.
type testimony struct {
	mark    mark // of the other
	decided decision
	last    fingerprint
}

func (t testimony) encode() []byte {
	return slices.Concat(t.mark.encode(), t.decided.encode(), t.last.encode())
}

// decodeTestimony returns the zero value for an earlier release, which sends none. A later one may
// add fields.
func decodeTestimony(b []byte) testimony {
	r := reader{b: b}
	if t := (testimony{r.mark(), r.decision(), r.fingerprint()}); r.err == nil {
		return t
	}
	return testimony{}
}

// testify returns this voter's testimony for another.
func (c *Coordinator) testify(to cluster.NodeID) []byte {
	if c.store == nil || c.opts.old {
		return nil
	}
	last, _ := c.store.LastIndex()
	return testimony{(&reader{b: c.noted(markKey + string(to))}).mark(),
		(&reader{b: c.noted(decidedKey)}).decision(), c.store.fingerprintAt(last)}.encode()
}

// hear takes the testimony of a voter of generation g. Raft must not talk to that voter if it
// returns an error.
func (c *Coordinator) hear(from cluster.NodeID, g cluster.ID, body []byte) error {
	if c.store == nil || c.opts.old {
		return nil
	}
	ours := c.fsm.current()
	if g.IsZero() || !ours.IsZero() && g != ours {
		body = nil
	}
	t, voter := decodeTestimony(body), string(from)
	if c.witnesses.reveals(hearing{voter, c.seat()}, t.mark) {
		return c.expose(g, t.mark.seat)
	}
	if ours.IsZero() {
		return nil // this voter's entries may be of a founding that came to nothing
	}
	c.witnesses.mu.Lock()
	c.witnesses.decided[voter] = t.decided
	c.witnesses.mu.Unlock()
	err := cmp.Or(c.checkEntry(voter, t.decided.fingerprint), c.checkEntry(voter, t.last))
	if r := c.raft(); err == nil && r != nil {
		if term := r.CurrentTerm(); r.State() == raft.Leader {
			return c.checkDecided(voter, term)
		}
	}
	return err
}

// reveals reports whether a mark shows that this voter was put back.
func (w *witnesses) reveals(h hearing, m mark) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	// An empty disk under a plain ID is not the disk that the mark is about: see enter.
	ours := m.seat == h.seat && (w.opened.index > 0 || !diskOf(h.seat).IsZero())
	// Only the first mark counts. Later ones may be of what this voter has stored since its start.
	if ours && !w.heard[h] && w.opened.compare(m.position) < 0 {
		return true
	}
	w.heard[h] = true
	return false
}

func (w *witnesses) hasHeard(h hearing) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.heard[h]
}

// exchangeMarks tells the other voters this one's mark, until it stops. Followers have no
// connection of Raft's with each other.
func (c *Coordinator) exchangeMarks() {
	for c.ctx.Err() == nil && c.fsm.halted() == nil && c.store.writeNotes() == nil {
		if _, listed := c.own(); listed && !c.fsm.current().IsZero() && c.removed.Load() == nil {
			atOnce(c.others(), c.tellMark)
		}
		c.rest(2 * c.opts.Timing.Heartbeat)
	}
}

// tellMark tells a voter this one's mark, but not before it has heard that voter's testimony.
func (c *Coordinator) tellMark(p Peer) error {
	h := hearing{p.ID, c.seat()}
	if !c.witnesses.hasHeard(h) {
		if err := c.sendMark(p, mark{seat: h.seat}); err != nil || !c.witnesses.hasHeard(h) {
			return err
		}
	}
	return c.sendMark(p, mark{h.seat, c.store.progress()})
}

// sendMark sends a mark, and hears the testimony that comes back.
func (c *Coordinator) sendMark(p Peer, m mark) error {
	ctx, cancel := context.WithTimeout(c.ctx, c.patience())
	defer cancel()
	g := c.fsm.current()
	if err := c.diskFault(); err != nil { // the term may be in memory only
		return err
	}
	rep, err := anywhere(ctx, c.places(p.place()),
		func(ctx context.Context, at transport.Peer) (reply, error) {
			l, err := c.link(ctx, at)
			if err != nil {
				return reply{}, err
			}
			rep, _ := l.ask(ctx, request{kind: askMark, generation: g}, m.encode())
			return rep, rep.err
		}, func(reply) {})
	if err != nil || rep.code != codeOK {
		return err
	}
	return c.hear(cluster.NodeID(p.ID), g, rep.body)
}

// answerMark is the other side of sendMark.
func (c *Coordinator) answerMark(g cluster.ID, body []byte) (code, []byte) {
	if g.IsZero() || g != c.fsm.current() { // it may be founding another cluster
		return codeOf(cluster.ErrUnavailable), nil
	}
	r := reader{b: body}
	m := r.mark()
	if err := r.end(); err != nil {
		return codeOf(err), []byte(err.Error())
	}
	c.noteMark(m)
	return codeOK, c.testify(cluster.NodeID(nodeOf(m.seat)))
}
