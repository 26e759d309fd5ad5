package kvtable

import (
	"cmp"
	"fmt"

	"github.com/hessonite/kv"
)

// totalsAtOnce is how many totals All reads with one request.
const totalsAtOnce = 500

// sumLoop is one call of Sum.All. Totals keep their keys, so it can go on in a later snapshot.
type sumLoop struct {
	*sum
	yield func(coreTotal, error) bool
	left  span // that is yet to be read
	size  int  // of the next request
	skip  int  // totals that are left out
	limit int  // totals that are yielded after those; 0 means all

	passed int  // totals that it has skipped or yielded
	hasEnd bool // left ends at the last key that there was at the start
	isOver bool
}

// loop yields the totals that a query selects, and returns the error that ends them.
func (s *sum) loop(r kv.Reader, q coreQuery, yield func(coreTotal, error) bool) error {
	if q.After != "" {
		return fmt.Errorf("%w: a sum has no pages, so it takes no Query.After", kv.ErrInvalid)
	}
	t := s.index.table
	selected, err := t.spanOf(s, r, q)
	if err != nil {
		return err
	}
	l := &sumLoop{sum: s, yield: yield, left: selected, skip: selected.skip, limit: q.Limit,
		size: min(cmp.Or(selected.wanted(q.Limit), totalsAtOnce), totalsAtOnce)}
	ways := doorOf(r).Moments()
	if ways == nil {
		_, l.hasEnd = r.(transaction) // that needs none
		return l.run(r)
	}
	// Most loops are short, and need no snapshot.
	in := t.reachOf(q.Prefix, true)
	var totals []coreTotal
	var hasMore bool
	done, err := in.try(ways, func(r kv.Reader) (err error) {
		totals, _, hasMore, err = s.next(r, selected, l.size)
		return err
	})
	if done && err != nil {
		return err
	}
	hasEnough := q.Limit > 0 && len(totals) >= selected.wanted(q.Limit)
	if done && (!hasMore || hasEnough) {
		l.give(totals)
		return nil
	}
	return in.inSnapshots(ways, l.run, &l.passed)
}

// run reads what is left of the loop.
func (l *sumLoop) run(r kv.Reader) error {
	if !l.hasEnd {
		last, err := l.first(r, l.left.backwards())
		if err != nil || last == "" {
			return err
		}
		l.left, _ = l.left.cutBehind(last)
		l.hasEnd = true
	}
	for !l.isOver {
		totals, rest, hasMore, err := l.next(r, l.left, l.size)
		if err != nil {
			return err
		}
		l.left, l.size, l.isOver = rest, totalsAtOnce, !hasMore
		l.give(totals)
	}
	return nil
}

// give yields those of the next totals that are not skipped, until the loop is over.
func (l *sumLoop) give(totals []coreTotal) {
	for _, total := range totals {
		l.passed++
		if l.passed <= l.skip {
			continue
		}
		if !l.yield(total, nil) || l.passed-l.skip == l.limit {
			l.isOver = true
			return
		}
	}
}
