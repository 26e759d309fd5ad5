package badger

import (
	"fmt"
	"path/filepath"
	"strings"

	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/badger/diskerr"
	"github.com/hessonite/kv/internal/storage/badger/layout"
	"github.com/hessonite/kv/internal/storage/badger/progress"
)

// Package guard checks the files that Badger cannot open if they are damaged. This file looks for
// what Badger leaves out in silence: transactions of its write-ahead logs, and long values.

// loss is what an open database lacks.
type loss struct {
	tail    uint64   // transactions at the end, according to FileName
	journal bool     // the end of the journal, or the place from which that is replayed
	gap     bool     // transactions in the middle
	holes   [][]byte // keys whose long values cannot be read
	// unfinished means that transactions follow the last one that moved the base, and that they are
	// no part of an install.
	unfinished bool

	base       layout.RingEntry
	installing bool
}

// mixes reports whether what remains is not a state that the database ever had.
func (l *loss) mixes() bool { return l.gap || len(l.holes) > 0 || l.unfinished }

func (l *loss) String() string {
	var parts []string
	if l.tail > 0 {
		parts = append(parts, fmt.Sprintf("its last %d transactions", l.tail))
	}
	if l.journal {
		parts = append(parts, "the end of its journal")
	}
	if l.gap || l.unfinished {
		parts = append(parts, "transactions in the middle")
	}
	if len(l.holes) > 0 {
		parts = append(parts, fmt.Sprintf("%d long values, such as that of key %.200q",
			len(l.holes), userKey(string(l.holes[0]))))
	}
	return strings.Join(parts, " and ")
}

// findLoss looks at the state up to a sequence number, and changes nothing. No transaction may be
// missing after above. values says whether to read every long value.
func (e *Engine) findLoss(c *content, upTo, above uint64, values bool) (l loss, err error) {
	if l.base, err = c.loadFacts(upTo, true); err != nil {
		return l, err
	}
	if l.installing, err = c.installing(); err != nil {
		return l, err
	}
	l.unfinished = l.base.Seq != c.seq && !l.installing
	if !e.dir.Left.Closed {
		if l.gap, err = c.hasGap(above); err != nil {
			return l, err
		}
	}
	if values {
		l.holes, err = c.holes()
	}
	return l, err
}

// repair finds out what a database has lost, and salvages the rest. It is for one that was closed,
// and for one that cannot be recovered from a safe position.
//
// A store that is alone does not check a directory that was closed: it could not replace a damaged
// value, and the read of that value reports it.
func (e *Engine) repair(c *content) error {
	d := e.dir
	if d.Left.Closed && (!e.o.Member || e.alone.Load() && !c.doubted) {
		return nil
	}
	l, err := e.findLoss(c, latest, d.Tabled, c.checksValues())
	if err != nil {
		return err
	}
	l.tail = max(c.progress.Found.Seq, c.seq) - c.seq
	l.gap = l.gap || d.Left.Mixed || c.mayBeHalfRecovered()
	l.journal = d.Left.Journaled
	switch {
	case d.Left.Whole && (l.tail > 0 || l.journal || l.mixes()):
		err = e.admit(c, &l)
	case len(l.holes) > 0:
		e.log.Warn("values are missing, because of a loss of power or because the directory was "+
			"copied while the node ran: their entries are dropped, and the other data no longer "+
			"belongs to any history", "dir", e.o.Dir, "dropped", len(l.holes))
	case l.gap && !d.Left.Mixed:
		e.log.Warn("a loss of power has taken transactions out of the middle: some values may be "+
			"outdated, and the data no longer belongs to any history", "dir", e.o.Dir)
	}
	if err != nil || !l.mixes() {
		return err
	}
	return c.salvage(&l)
}

// mayBeHalfRecovered reports whether the database may stand between the undo and the end of the
// replay of an earlier recovery. The undo has then deleted keys that only the replay writes again.
// Such a state has consistent counts, and would pass for a prefix of the history.
//
// A recovery ends with a new safe position. So the database can only be in such a state if damage
// has cut it back behind its safe position.
func (c *content) mayBeHalfRecovered() bool { return c.seq < c.safeFile.Found.Seq }

// admit deals with a loss that neither a loss of power nor a copy explains. A member of a cluster
// goes on under a new identity, and gets the rest from its group. A standalone node has no group,
// so its operator decides.
func (e *Engine) admit(c *content, l *loss) error {
	d := e.dir
	what := fmt.Errorf("%w: %s has lost %v", storage.ErrDamaged, c.dir, l)
	switch {
	case l.installing && l.mixes():
		// The install would build on the damaged base, and claim that the result is complete.
		return diskerr.Damaged("%s has lost %v during a sync", c.dir, l)
	case !e.o.Member && c.progress.Found.Seq > 0:
		return fmt.Errorf("%w; restore a backup, or remove %s to go on with what is left",
			what, filepath.Join(c.dir, progress.FileName))
	}
	e.damage = what
	d.Left.Whole = false
	d.Left.Torn = true
	// The next commit overwrites FileName, and with it the evidence.
	return d.SetStoreID(d.NewStoreID())
}
