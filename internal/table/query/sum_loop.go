package query

import (
	"cmp"
	"fmt"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/table"
)

// TotalsAtOnce is how many totals All reads with one request.
const TotalsAtOnce = 500

// sumLoop is one call of Sum.All. Totals keep their keys, so it can go on in a later snapshot.
type sumLoop struct {
	*Sum
	yield func(table.Total, error) bool
	left  table.Span // that is yet to be read
	size  int        // of the next request
	skip  int        // totals that are left out
	limit int        // totals that are yielded after those; 0 means all

	passed int  // totals that it has skipped or yielded
	hasEnd bool // left ends at the last key that there was at the start
	isOver bool
}

// All yields the totals that a query selects, and returns the error that ends them.
func (s *Sum) All(r kv.Reader, q table.Query, yield func(table.Total, error) bool) error {
	if q.After != "" {
		return fmt.Errorf("%w: a sum has no pages, so it takes no Query.After", kv.ErrInvalid)
	}
	t := s.index.Table
	selected, err := t.SpanOf(s, r, q)
	if err != nil {
		return err
	}
	l := &sumLoop{
		Sum:   s,
		yield: yield,
		left:  selected,
		size:  min(cmp.Or(selected.Wanted(q.Limit), TotalsAtOnce), TotalsAtOnce),
		skip:  selected.Skip,
		limit: q.Limit,
	}
	ways := table.DoorOf(r).Moments()
	if ways == nil {
		_, l.hasEnd = r.(table.Transaction) // that needs none
		return l.run(r)
	}
	// Most loops are short, and need no snapshot.
	in := t.ReachOf(q.Prefix, true)
	var totals []table.Total
	var hasMore bool
	done, err := in.Try(ways, func(r kv.Reader) (err error) {
		totals, _, hasMore, err = s.next(r, selected, l.size)
		return err
	})
	if done && err != nil {
		return err
	}
	hasEnough := q.Limit > 0 && len(totals) >= selected.Wanted(q.Limit)
	if done && (!hasMore || hasEnough) {
		l.give(totals)
		return nil
	}
	return in.InSnapshots(ways, l.run, &l.passed)
}

// run reads what is left of the loop.
func (l *sumLoop) run(r kv.Reader) error {
	if !l.hasEnd {
		last, err := l.First(r, l.left.Backwards())
		if err != nil || last == "" {
			return err
		}
		l.left, _ = l.left.CutBehind(last)
		l.hasEnd = true
	}
	for !l.isOver {
		totals, rest, hasMore, err := l.next(r, l.left, l.size)
		if err != nil {
			return err
		}
		l.left = rest
		l.size = TotalsAtOnce
		l.isOver = !hasMore
		l.give(totals)
	}
	return nil
}

// give yields those of the next totals that are not skipped, until the loop is over.
func (l *sumLoop) give(totals []table.Total) {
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
