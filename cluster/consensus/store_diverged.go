package consensus

import (
	"context"
	"encoding/binary"
	"fmt"

	"github.com/hessonite/kv/cluster/consensus/internal/raftnode"
	"github.com/hessonite/kv/cluster/consensus/internal/raftnode/raftstore"
	"github.com/hessonite/kv/internal/codec"
)

// A voter that was put back can elect a leader with voters that know no better. That leader may
// lack decided commands. When a voter that has them returns, Raft would overwrite them. So each
// voter notes the last command that it has applied, and tells the others (see
// store_putback_detect.go). A leader that lacks that command stops before it sends that voter
// anything.
//
// That leader may even have the term of an earlier one. Raft would take the entries of the two for
// the same. So voters also tell each other their last entry, and one that has another entry of the
// same term and index stops.

// decidedKey is a note that holds a decision.
const decidedKey = "hessonite/decided"

// decision is the entry of a decided command.
type decision struct {
	raftstore.Fingerprint
	since uint64 // every leader from this term on has the entry
}

func (d decision) encode() []byte { return binary.AppendUvarint(d.Fingerprint.Encode(), d.since) }

func readDecision(r *codec.Decoder) decision {
	return decision{raftstore.ReadFingerprint(r), r.Uvarint()}
}

// noteDecided notes a command that this voter has applied.
func (c *Coordinator) noteDecided(e raftnode.Entry) {
	d := decision{e.Fingerprint(), c.store.Progress().Term}
	c.note(decidedKey, d.encode(), func(old []byte) bool {
		return readDecision(&codec.Decoder{B: old}).Index < d.Index
	})
}

// checkEntry stops this voter if its log has another entry at the position of another voter's.
// The first entry has no leader. Each first voter writes it from its own Options.Peers.
func (c *Coordinator) checkEntry(voter string, theirs raftstore.Fingerprint) error {
	if ours := c.store.FingerprintAt(theirs.Index); ours.Position != theirs.Position ||
		ours == theirs || theirs.Index == 1 {
		return nil
	}
	return c.diverge(fmt.Sprintf("%q and %q have entry %d from two leaders of term %d",
		c.opts.ID, voter, theirs.Index, theirs.Term))
}

// checkDecided stops this voter, which was elected in a term, if it lacks the decision that another
// voter has told it. It cannot tell for an entry that a snapshot has replaced.
func (c *Coordinator) checkDecided(voter string, term uint64) error {
	c.logReports.mu.Lock()
	d := c.logReports.decided[voter]
	c.logReports.mu.Unlock()
	if d.Index == 0 || term < d.since || c.raft() == nil {
		return nil
	}
	last := c.raft().LastIndex()
	logEnd, _ := c.store.LastIndex() // a log that ends before the snapshot may be undecided
	ours := c.store.FingerprintAt(d.Index)
	if d.Index <= last && (ours.Index == 0 || logEnd < last || ours == d.Fingerprint) {
		return nil
	}
	return c.diverge(fmt.Sprintf("%q was elected without entry %d, which %q has applied",
		c.opts.ID, d.Index, voter))
}

// checkViews stops this voter if it leads, and another host has seen a later view than its log has.
// A host without a vote may be the only one that knows that all voters were put back.
func (c *Coordinator) checkViews() {
	for _, m := range c.claims.all() {
		if c.leads() == nil || m.Generation != c.fsm.current() || m.View <= c.fsm.latest().Version {
			continue
		}
		// After a barrier, it has applied all that was decided before the claim was made.
		ctx, cancel := context.WithTimeout(c.ctx, c.stepTimeout())
		err := c.raft().Barrier(ctx)
		cancel()
		if err == nil && c.leads() != nil && m.View > c.fsm.latest().Version {
			_ = c.diverge(fmt.Sprintf("%q leads without view %d, which %q has seen",
				c.opts.ID, m.View, m.ID))
		}
	}
}

func (c *Coordinator) diverge(finding string) error {
	c.layer.Silence()
	c.fsm.halt(fmt.Errorf("%w: %s, because the directory of a voter was put back",
		ErrDiverged, finding))
	return c.fsm.halted()
}
