package consensus

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"

	"github.com/hashicorp/raft"
)

// A voter that was put back can elect a leader with voters that know no better. That leader may
// lack decided commands. When a voter that has them returns, Raft would overwrite them. So each
// voter notes the last command that it has applied, and tells the others (see witness.go). A leader
// that lacks that command stops before it sends that voter anything.
//
// That leader may even have the term of an earlier one. Raft would take the entries of the two for
// the same. So voters also tell each other their last entry, and one that has another entry of the
// same term and index stops.

// decidedKey is a note that holds a decision.
const decidedKey = "hessonite/decided"

// fingerprint identifies an entry. The zero value is none.
type fingerprint struct {
	position
	sum uint64
}

func fingerprintOf(l *raft.Log) fingerprint {
	return fingerprint{position{l.Term, l.Index}, uint64(crc32.Checksum(encodeEntry(l), sumTable))}
}

func (f fingerprint) encode() []byte { return binary.AppendUvarint(f.appendTo(nil), f.sum) }

func (r *reader) fingerprint() fingerprint { return fingerprint{r.position(), r.uint()} }

// decision is the entry of a decided command.
type decision struct {
	fingerprint
	since uint64 // every leader from this term on has the entry
}

func (d decision) encode() []byte { return binary.AppendUvarint(d.fingerprint.encode(), d.since) }

func (r *reader) decision() decision { return decision{r.fingerprint(), r.uint()} }

// noteDecided notes a command that this voter has applied.
func (c *Coordinator) noteDecided(l *raft.Log) {
	d := decision{fingerprintOf(l), c.store.progress().term}
	c.note(decidedKey, d.encode(), func(old []byte) bool {
		return (&reader{b: old}).decision().index < d.index
	})
}

// fingerprintAt returns the fingerprint of an entry of the log, or none.
func (s *store) fingerprintAt(index uint64) fingerprint {
	var l raft.Log
	if s.GetLog(index, &l) != nil {
		return fingerprint{}
	}
	return fingerprintOf(&l)
}

// checkEntry stops this voter if its log has another entry at the position of another voter's.
// The first entry has no leader. Each founder writes it from its own Options.Peers.
func (c *Coordinator) checkEntry(voter string, theirs fingerprint) error {
	if ours := c.store.fingerprintAt(theirs.index); ours.position != theirs.position ||
		ours == theirs || theirs.index == 1 {
		return nil
	}
	return c.diverge(fmt.Sprintf("%q and %q have entry %d from two leaders of term %d",
		c.opts.ID, voter, theirs.index, theirs.term))
}

// checkDecided stops this voter, which was elected in a term, if it lacks the decision that another
// voter has told it. It cannot tell for an entry that a snapshot has replaced.
func (c *Coordinator) checkDecided(voter string, term uint64) error {
	c.witnesses.mu.Lock()
	d := c.witnesses.decided[voter]
	c.witnesses.mu.Unlock()
	if d.index == 0 || term < d.since || c.raft() == nil {
		return nil
	}
	last := c.raft().LastIndex()
	logEnd, _ := c.store.LastIndex() // a log that ends before the snapshot may be undecided
	ours := c.store.fingerprintAt(d.index)
	if d.index <= last && (ours.index == 0 || logEnd < last || ours == d.fingerprint) {
		return nil
	}
	return c.diverge(fmt.Sprintf("%q was elected without entry %d, which %q has applied",
		c.opts.ID, d.index, voter))
}

func (c *Coordinator) diverge(finding string) error {
	err := fmt.Errorf("%w: %s, because the directory of a voter was put back; stop all voters, "+
		"recover on the one whose decisions you keep, and empty the voter's directory on the others",
		ErrDiverged, finding)
	c.layer.silence()
	c.fsm.halt(err)
	return err
}
