package query

import (
	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/table"
	"github.com/hessonite/kv/internal/table/bulkread"
)

// This file counts the keys of a range without holding them, mostly where they are stored.

// countResult sets the total of a plan without filters.
func (p *plan) countResult() error {
	done, err := p.countWalk()
	if err != nil || done {
		return err
	}
	return p.countCandidates()
}

// countWalk sets the total if the entries in the narrowed range of OrderBy show it. Otherwise it
// returns false. It has to read them, because an index key need not be of its record's tenant.
func (p *plan) countWalk() (done bool, _ error) {
	o := &p.order
	if !o.isNarrowed || p.races || o.index.marked != nil || !p.entriesSayAll() {
		return false, nil
	}
	s := o.span
	s.Reverse = false
	keys, total := p.readPlaces(s, table.KeysAtOnce, false), 0
	for read := 0; ; {
		chunk, ended, err := keys.next(termStep(read))
		if err != nil {
			return false, err
		}
		soon := expiryHorizon(p.r, chunk)
		for i := range chunk.Len() {
			if expiresBefore(chunk, i, soon) {
				return false, nil
			}
			if p.admitsID(p.idAt(o.index, chunk.At(i))) {
				total++
			}
		}
		if ended {
			p.total, p.sawEnd = total, true
			return true, nil
		}
		read += chunk.Len()
	}
}

// countRecords skips the records in one range of IDs.
func (p *plan) countRecords(s table.Span) (err error) {
	if s.IsEmpty() {
		return nil
	}
	of := p.toSkip(s)
	count := 0
	if table.DoorOf(p.r).IsLimited() { // a transaction has to see each key, and a scan holds none of them
		for _, err = range s.Scan(p.r, p.table.Keys.Records(), kv.KeysOnly(), kv.Limit(of.Limit)) {
			count++
		}
	} else {
		count, err = bulkread.Count(p.r, of)
	}
	p.skip -= count
	p.reads.Entries += count
	return err
}

// countEntries skips the records in the walk's range of an index, if that is all that the plan has
// to do, and each entry stands for one record. Otherwise it does nothing, and returns false.
//
// An entry that is about to expire may have outlived its record. Only the entries can tell whether
// there is one: another program may have written it, whatever this one's Options.Expires is.
func (p *plan) countEntries() (done bool, _ error) {
	o := &p.order
	onlySkips := p.left == 0 && p.skip > 0 && p.skipped == nil
	if !onlySkips || p.others != nil || p.filters != nil || o.takesFirst || o.index.marked != nil {
		return false, nil
	}
	s, isOne := o.ahead(p.position).AsOneRange()
	if !isOne || s.IsEmpty() {
		return false, nil
	}
	count, can, err := bulkread.CountLasting(p.r, p.toSkip(s), table.ExpiringBefore(p.r))
	if err != nil || !can {
		return false, err
	}
	p.skip -= count
	p.accepted += count
	p.sawEnd = p.skip > 0
	p.noteEntries(o.index, count)
	return true, nil
}

// toSkip returns as much of a span of the order as the plan has to skip.
func (p *plan) toSkip(s table.Span) bulkread.Range {
	var of bulkread.Range
	s.AsRange(&of, p.baseOf(p.order.index))
	if p.skip < table.MaxSkip {
		of.Limit = p.skip
	}
	return of
}

// fewRanges is up to how many ranges of a term are worth a count each.
const fewRanges = 8

// endsWithin reports whether a term is known to have fewer keys left than limit.
func (p *plan) endsWithin(t *term, limit int) (bool, error) {
	if len(t.ranges) > fewRanges {
		return false, nil
	}
	for _, of := range t.ranges {
		if of.Ended || limit <= 0 {
			continue
		}
		rest := *of
		rest.Limit = limit
		count, err := bulkread.Count(p.r, rest)
		if err != nil {
			return false, err
		}
		limit -= count
	}
	return limit > 0, nil
}
