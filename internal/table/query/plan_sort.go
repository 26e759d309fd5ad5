package query

import (
	"slices"

	"github.com/hessonite/kv/internal/table"
)

// This file sorts the records of a plan that no index yields in their order, or only far apart.

const (
	heldPerRank = 96 // beside the bytes of the rank and the ID
	// maxKept is how many bytes of records a short result keeps, so as not to read them twice.
	maxKept = 256 << 10
)

// shortlist keeps the first records of those that it is offered.
type shortlist struct {
	*plan
	size  int
	list  []ranked
	isCut bool // it has left some out; the first size of the list are then sorted
	kept  int  // bytes
}

// wants reports whether a record of some rank would be among the first.
func (l *shortlist) wants(rank string) bool {
	return l.size > 0 && l.isAhead(rank) &&
		(!l.isCut || l.order.compare(rank, l.list[l.size-1].rank) < 0)
}

// add appends a record. It sorts only when the list has twice its size, so that it seldom does.
func (l *shortlist) add(at ranked) error {
	l.list = append(l.list, at)
	l.held += heldBy(at)
	if len(l.list) >= 2*l.size {
		l.trim()
	}
	return l.checkMemory(l.sourceOf(l.conditions[0].index))
}

func heldBy(at ranked) int { return len(at.rank) + len(at.id) + heldPerRank }

// trim sorts the list, and cuts it to its size.
func (l *shortlist) trim() {
	slices.SortFunc(l.list, func(a, b ranked) int { return l.order.compare(a.rank, b.rank) })
	if len(l.list) > l.size {
		l.truncate(l.size)
		l.isCut = true
	}
}

// truncate drops the records from a place on, and counts their memory as free.
func (l *shortlist) truncate(from int) {
	for _, at := range l.list[from:] {
		l.held -= heldBy(at)
	}
	l.list = l.list[:from]
}

// copyRecord returns a copy of a record, or nil if there are too many.
func (l *shortlist) copyRecord(rec *fetched) *keptRecord {
	l.kept += len(rec.raw)
	if l.isCut || l.kept > maxKept {
		return nil
	}
	if !l.looksAhead { // a loop may change the records that are yet to come
		return nil
	}
	return new(l.copyOf(rec))
}

// deliverFirst delivers what offer puts on a shortlist. If too many of those turn out not to belong
// to the result, it goes on with a longer one.
func (p *plan) deliverFirst(offer func(*shortlist) error) error {
	for size := p.wanted(); ; size = 4 * min(size, table.MaxSkip/4) {
		l := &shortlist{plan: p, size: size}
		if err := offer(l); err != nil {
			return err
		}
		l.trim()
		if err := p.deliver(l.list); err != nil {
			return err
		}
		if p.wanted() == 0 || !l.isCut {
			return nil
		}
		l.truncate(0)
	}
}

// sortIDs delivers candidates whose ranks follow from their IDs. It reads only the first records.
func (p *plan) sortIDs() error {
	return p.deliverFirst(func(l *shortlist) error {
		for i := range p.found.flags {
			if !p.found.has(i) {
				continue
			}
			id := p.found.ids.At(i)
			rank := p.rankOfID(id)
			if !l.wants(rank) {
				continue
			}
			sure := p.isSure(i) && p.filters == nil && !p.onlyKeyless
			if err := l.add(ranked{rank: rank, id: string(id), sure: sure}); err != nil {
				return err
			}
		}
		return nil
	})
}

// sortRecords reads all candidates to learn their ranks. It also sets the total, if that is wanted
// and not yet known.
func (p *plan) sortRecords() error {
	counts := p.counts && p.found == nil
	return p.deliverFirst(func(l *shortlist) error {
		defer func() { counts = false }() // a longer shortlist meets the same records again
		return p.eachCandidate(func(rec *fetched) (bool, error) {
			if p.onlyKeyless && p.hasKey(rec) {
				return true, nil
			}
			belongs, err := p.qualifies(rec)
			if err != nil {
				return false, err
			}
			if !belongs {
				return true, nil
			}
			ranks, err := p.ranksOf(rec)
			if err != nil {
				return false, err
			}
			for _, rank := range ranks {
				if counts {
					p.total++
				}
				if !l.wants(rank) {
					continue
				}
				at := ranked{rank: rank, id: string(rec.id), sure: true, kept: l.copyRecord(rec)}
				if err := l.add(at); err != nil {
					return false, err
				}
			}
			return true, nil
		})
	})
}

// hasKey reports whether a record has a key under the prefix of OrderBy.
func (p *plan) hasKey(rec *fetched) bool {
	return slices.ContainsFunc(p.keysOf(p.order.index, rec),
		func(key []byte) bool { return table.HasPrefix(key, p.order.prefix) })
}

// onlyRangeOfIDs returns the plan's condition, if that is a range of IDs and there is no other.
func (p *plan) onlyRangeOfIDs() (_ table.Span, isOnly bool) {
	if first := p.conditions[0]; p.others == nil && first.isOfIDs() {
		return first.span.AsOneRange()
	}
	return table.Span{}, false
}

// eachCandidate calls f with the record of each candidate. If only a range of IDs narrows them, it
// scans that and holds no IDs.
func (p *plan) eachCandidate(f func(rec *fetched) (more bool, _ error)) error {
	if s, isOnly := p.onlyRangeOfIDs(); isOnly && p.found == nil {
		p.sawEnd = true
		return p.scan(s, 0, f)
	}
	if err := p.gather(); err != nil {
		return err
	}
	left := make([]int32, 0, p.found.left)
	for i := range p.found.flags {
		if p.found.has(i) {
			left = append(left, int32(i))
		}
	}
	_, _, err := p.fetch(len(left), func(i int) []byte { return p.found.ids.At(int(left[i])) },
		func(_ int, rec *fetched) (bool, error) {
			if rec == nil {
				return true, nil
			}
			return f(rec)
		})
	return err
}
