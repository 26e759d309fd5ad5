package query

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/table"
	"github.com/hessonite/kv/internal/table/bulkread"
)

// This file turns All into runs of a plan.

// A loop through Node.Reader reads some records before it yields the first, in the hope that it
// needs no snapshot. If it does need one, that work is lost.
const (
	// ShortLoop is how many it keeps on the primary, where a snapshot costs little. A plain scan
	// keeps more, because it decodes nothing, and its pages have few bytes.
	ShortLoop = 100
	// ShortRead is how many it reads at most. One request returns these, and shows that none
	// follows.
	ShortRead = table.ScanPage - 1
)

// errLongLoop ends a plan that would read more than plan.mostRecords. No user sees it.
var errLongLoop = errors.New("the loop needs a snapshot")

// loop is one call of All.
type loop struct {
	*Selection
	call  bulkread.Call
	query table.Query
	value any         // a *T, into which each record is decoded
	body  func() bool // takes value
	err   error       // what has stopped the loop in place of its body

	// How far it has come, in case it loses its snapshot.
	yielded     int
	first, last string // the ranks of the records that it has yielded
	given       givenIDs
	span        table.Span // of the order, at its start
	start       loopStart
	inSnapshot  bool // it runs in a snapshot of its own, which the body cannot change
}

// All calls yield when it has decoded a value into v, or has failed.
func (sel *Selection) All(r kv.Reader, q *table.Query, v any, yield func(error) bool) {
	r, call := bulkread.Begin(r)
	l := &loop{Selection: sel, call: call, query: *q, value: v}
	l.body = func() bool { return yield(nil) }
	if err := l.run(r); err != nil {
		table.SetZero(v)
		yield(err)
	}
}

// run runs the loop, and ends its call.
func (l *loop) run(r kv.Reader) (err error) {
	defer func() { l.call.End(err) }()
	if err := l.check(l.query); err != nil {
		return err
	}
	err = runGated(r, l.call, func() error { return l.runAtOneMoment(r) })
	return cmp.Or(l.err, err)
}

// yield runs the body with the record that a plan has decoded, and reports whether the loop goes on.
// The body may take any time, so the loop exchanges its place at the gate for a part of the memory
// that the host has for paused loops.
func (l *loop) yield(p *plan) bool {
	needed := p.held
	if batch := p.readAhead * p.recordSize(); batch > bulkread.SmallBytes {
		needed += min(batch, kv.MaxValueSize)
	}
	l.err = l.call.Pause(needed + l.given.held)
	if l.err != nil && l.inSnapshot && l.yielded > 1 && l.given.held > 0 {
		// Further IDs matter only if the loop loses its snapshot, so it goes on without them.
		l.given.freeze()
		l.err = l.call.Pause(needed + l.given.held)
	}
	return l.err == nil && l.body()
}

// runAtOneMoment runs the loop in the cheapest way that shows it the records of one moment.
func (l *loop) runAtOneMoment(r kv.Reader) error {
	ways := table.DoorOf(r).Moments()
	if ways == nil {
		return l.runOnce(r)
	}
	in := l.reach(l.query, true)
	if l.order.key == nil { // SortBy would sort all records twice
		if done, err := l.runShort(ways, in); done {
			return err
		}
	}
	return in.InSnapshots(ways, l.runInSnapshot, &l.yielded)
}

// limit returns how many records the loop yields at most.
func (l *loop) limit() int { return min(cmp.Or(l.query.Limit, table.MaxSkip), table.MaxSkip) }

// runShort runs the loop if its whole result is one small page of one moment. Otherwise it yields
// nothing and returns false.
func (l *loop) runShort(ways table.Moments, in table.Reach) (done bool, _ error) {
	page := shortPage{loop: l}
	defer page.close()
	done, err := in.Try(ways, page.read)
	switch {
	case !done || page.isLong:
		return false, nil
	case err != nil && (len(page.records) == 0 || kv.Retryable(err)):
		return true, err
	case err != nil: // a snapshot yields the records that come before the error
		return false, nil
	}
	return true, page.yieldAll()
}

// shortPage holds the records of a loop's first try. It decodes each only when it yields it,
// because the try may be in vain, and the loop's body may break off.
type shortPage struct {
	*loop
	plan    *plan // of the last try
	records []shortRecord
	ids     []byte // holds those of the records
	isLong  bool   // the loop has more records than these
}

type shortRecord struct {
	id []byte
	keptRecord
}

// read replaces the page with the first records of the loop.
func (s *shortPage) read(r kv.Reader) error {
	s.close()
	p := newPlan(s.Selection, r, s.call, s.value)
	*s = shortPage{loop: s.loop, plan: p}
	size := ShortLoop
	if _, inTx := r.(table.Transaction); inTx || s.isOneScan() && s.filters == nil {
		size = ShortRead
	}
	p.left = min(s.limit(), size)
	p.looksAhead = s.limit() > size
	p.keepsRecords = true
	p.mostRecords = ShortRead
	p.keep = s.add
	if err := p.prepare(s.query); err != nil {
		return err
	}
	err := p.run()
	s.isLong = p.hasMore || p.stopped || errors.Is(err, errLongLoop)
	return err
}

// add adds a record, and reports whether the page has room for more.
func (s *shortPage) add(rec *fetched) bool {
	from := len(s.ids)
	s.ids = append(s.ids, rec.id...)
	s.records = append(s.records, shortRecord{s.ids[from:], s.plan.copyOf(rec)})
	return s.plan.pageBytes <= bulkread.SmallBytes
}

// yieldAll yields the page's records, until the loop's body has had enough.
func (s *shortPage) yieldAll() error {
	for i := range s.records {
		rec := s.plan.restore(s.records[i].id, &s.records[i].keptRecord)
		if err := s.plan.decode(&rec); err != nil {
			return err
		}
		if !s.yield(s.plan) {
			break
		}
	}
	return nil
}

func (s *shortPage) close() {
	if s.plan != nil {
		s.plan.close()
	}
}

// runOnce runs the loop through a transaction, a snapshot of the user's, or a Reader that promises
// no moment.
func (l *loop) runOnce(r kv.Reader) error {
	p := newPlan(l.Selection, r, l.call, l.value)
	defer p.close()
	if err := p.prepare(l.query); err != nil {
		return err
	}
	// The body may write records ahead of the loop. A transaction's scan does not show those.
	_, inTx := r.(table.Transaction)
	p.stopsAtLastKey = !inTx
	if p.mayMeetAgain() {
		p.given = &l.given
	}
	p.left = l.limit()
	p.give = func() bool { return l.yield(p) }
	return p.run()
}

// runInSnapshot runs the loop, or what an earlier snapshot has left of it.
//
// If records keep their ranks, it goes on behind the last one. Otherwise a record may have moved
// behind the loop, so it passes over the whole order again for the IDs that it has not yielded.
// Either way, it skips the records that were inserted since its start.
func (l *loop) runInSnapshot(r kv.Reader) error {
	l.inSnapshot = true
	p := newPlan(l.Selection, r, l.call, l.value)
	defer p.close()
	if err := p.prepare(l.query); err != nil {
		return err
	}
	ranksChange := p.order.ranksChange()
	if ranksChange {
		p.given = &l.given
	}
	switch {
	case l.yielded == 0:
		// Otherwise a body that inserts records, and so loses snapshots, could go on for ever.
		p.stopsAtLastKey = p.order.index == nil
	case !ranksChange:
		p.position = l.last
		p.skip = 0
		p.order.span = l.span
	case l.given.isFull():
		return fmt.Errorf("%w: a loop over %s has lost its snapshot, and has had too many records "+
			"to remember them; loop over the table in the order of its IDs, or raise "+
			"Options.SnapshotBytes", kv.ErrTooLarge, p.sourceOf(p.order.index).Title())
	case p.skip > 0: // the records that it has skipped lie before its first
		p.position = l.first
		p.skip = 0
	}
	if l.yielded > 0 {
		l.start.resume()
		p.start = &l.start
	}
	p.left = l.limit() - l.yielded
	isFirst := true // of this snapshot
	p.give = func() bool {
		if isFirst {
			isFirst = false
			l.start.note(r)
		}
		if l.yielded == 0 {
			l.first = p.position
			l.span = p.order.span
		}
		l.last = p.position
		l.yielded++
		return l.yield(p)
	}
	return p.run()
}
