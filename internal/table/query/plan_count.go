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
	entriesShowTotal := o.isNarrowed && !p.races && o.index.marked == nil && p.entriesSuffice()
	if !entriesShowTotal {
		return false, nil
	}
	s := o.span
	s.Reverse = false
	keys := p.readPlaces(s, table.KeysAtOnce, false)
	read, total := 0, 0
	for {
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
			p.total = total
			p.sawEnd = true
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
	rg := p.rangeToSkip(s)
	count := 0
	if table.DoorOf(p.r).IsLimited() {
		// A transaction has to see each key, and a scan holds none of them. An error ends the scan.
		for _, err = range s.Scan(p.r, p.table.Keys.Records(), kv.KeysOnly(), kv.Limit(rg.Limit)) {
			count++
		}
	} else {
		count, err = bulkread.Count(p.r, rg)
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
	hasOnePerRecord := p.others == nil && p.filters == nil && !o.takesFirst && o.index.marked == nil
	if !onlySkips || !hasOnePerRecord {
		return false, nil
	}
	s, isOne := o.ahead(p.position).AsOneRange()
	if !isOne || s.IsEmpty() {
		return false, nil
	}
	count, can, err := bulkread.CountLasting(p.r, p.rangeToSkip(s), table.ExpiringBefore(p.r))
	if err != nil || !can {
		return false, err
	}
	p.skip -= count
	p.accepted += count
	p.sawEnd = p.skip > 0
	p.noteEntries(o.index, count)
	return true, nil
}

// rangeToSkip returns as much of a span of the order as the plan has to skip.
func (p *plan) rangeToSkip(s table.Span) bulkread.Range {
	var rg bulkread.Range
	s.AsRange(&rg, p.baseOf(p.order.index))
	if p.skip < table.MaxSkip {
		rg.Limit = p.skip
	}
	return rg
}

// fewRanges is up to how many ranges of a term are worth a count each.
const fewRanges = 8

// endsWithin reports whether a term is known to have fewer keys left than limit.
func (p *plan) endsWithin(t *term, limit int) (bool, error) {
	if len(t.ranges) > fewRanges {
		return false, nil
	}
	for _, rg := range t.ranges {
		if rg.Ended || limit <= 0 {
			continue
		}
		rest := *rg
		rest.Limit = limit
		count, err := bulkread.Count(p.r, rest)
		if err != nil {
			return false, err
		}
		limit -= count
	}
	return limit > 0, nil
}
