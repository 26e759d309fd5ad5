package scan

import (
	"context"
	"slices"
	"sort"

	"golang.org/x/sync/errgroup"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
)

// Groups are the groups of a cluster, as a scan in key order sees them. T is the type of an item.
type Groups[T any] interface {
	// Divide divides slots by their owners. It may be wrong: that only costs further requests.
	Divide(cluster.SlotSet) []cluster.SlotSet
	// Ask gets a page of up to limit items, from the node that serves the first of the slots.
	// Several goroutines may call it at once.
	Ask(ctx context.Context, slots cluster.SlotSet, r storage.Range, limit int) (Answer[T], error)
	// Key returns the key of an item.
	Key(*T) []byte
}

// Answer is a page in key order, from one group.
type Answer[T any] struct {
	// Slots are those of the request that the answer covers, one at least. After a split they are
	// fewer than the caller thought.
	Slots  cluster.SlotSet
	Items  []T
	Cursor []byte // as in KeyPage
}

// MergeQuery tells what Merge yields.
type MergeQuery struct {
	storage.Range
	Reverse bool
	Limit   int // of the whole scan
	Page    int // the most items that one request may ask for
}

const (
	// groupsAtOnce is how many groups a scan asks at the same time.
	groupsAtOnce = 16
	// pagesAhead is about how many full pages all groups together are asked for at a time.
	pagesAhead = 8
	// smallPage is what a group is asked for, however many groups there are.
	smallPage = 16
)

// Merge yields the items of all slots in key order, several at a time, until yield returns false.
func Merge[T any](ctx context.Context, g Groups[T], q MergeQuery, yield func([]T) bool) error {
	m := merger[T]{groups: g, q: q}
	for m.add(cluster.AllSlots(), q.Range); m.q.Limit > 0 && len(m.parts) > 0; {
		if err := m.fill(ctx); err != nil {
			return err
		}
		if items := m.take(); len(items) > 0 && !yield(items) {
			break
		}
	}
	return nil
}

// part is a set of slots that one group is thought to own, with what it has sent so far.
type part[T any] struct {
	slots  cluster.SlotSet
	rest   storage.Range // what it has not been asked for
	items  []T           // received, and not yielded yet
	cursor []byte        // of its last answer; nil before the first
	done   bool          // it has no more
	limit  int           // of its last request
	low    int           // it is asked again when it has at most this many items
}

type merger[T any] struct {
	groups Groups[T]
	q      MergeQuery // its Limit is what is left
	parts  []*part[T]
}

// add makes parts of slots that nobody has been asked for in a range. It returns them.
func (m *merger[T]) add(slots cluster.SlotSet, r storage.Range) []*part[T] {
	before := len(m.parts)
	for _, s := range m.groups.Divide(slots) {
		m.parts = append(m.parts, &part[T]{slots: s, rest: r})
	}
	return m.parts[before:]
}

// fill asks the parts that are running low. Slots that an answer does not cover become new parts,
// which are asked at once: nothing may be yielded while a slot has not been heard from.
func (m *merger[T]) fill(ctx context.Context) error {
	due := slices.DeleteFunc(slices.Clone(m.parts),
		func(p *part[T]) bool { return p.done || len(p.items) > p.low })
	for len(due) > 0 {
		answers, err := m.ask(ctx, due)
		if err != nil {
			return err
		}
		var missing []*part[T]
		for i, p := range due {
			a := answers[i]
			if !a.Slots.Equal(p.slots) {
				missing = append(missing, m.add(p.slots.Minus(a.Slots), p.rest)...)
			}
			p.slots = a.Slots
			p.cursor = a.Cursor
			p.done = a.Cursor == nil
			p.rest, p.low = p.rest.After(a.Cursor, m.q.Reverse), len(a.Items)/2
			if len(p.items) == 0 {
				p.items = a.Items
			} else {
				p.items = append(p.items, a.Items...)
			}
		}
		due = missing
	}
	return nil
}

// ask gets a page for each of the parts.
func (m *merger[T]) ask(ctx context.Context, parts []*part[T]) (_ []Answer[T], err error) {
	answers := make([]Answer[T], len(parts))
	for _, p := range parts {
		p.limit = m.nextLimit(p)
	}
	if len(parts) == 1 {
		p := parts[0]
		answers[0], err = m.groups.Ask(ctx, p.slots, p.rest, p.limit)
		return answers, err
	}
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(groupsAtOnce)
	for i, p := range parts {
		g.Go(func() (err error) {
			answers[i], err = m.groups.Ask(ctx, p.slots, p.rest, p.limit)
			return err
		})
	}
	return answers, g.Wait()
}

// nextLimit returns how many items to ask a part for. Keys are spread evenly over the groups, so
// twice an even share is mostly enough. If it was not, the part gets twice as much again.
func (m *merger[T]) nextLimit(p *part[T]) int {
	want, groups := min(m.q.Limit, m.q.Page), len(m.parts)
	return min(want, max(2*want/groups+4, 2*p.limit), max(pagesAhead*m.q.Page/groups, smallPage))
}

// take removes the items that can be yielded, and returns them in order. These end at the first
// cursor: the group that has sent it may have keys right after that.
func (m *merger[T]) take() (out []T) {
	var end []byte
	for _, p := range m.parts {
		if !p.done && (end == nil || compare(p.cursor, end, m.q.Reverse) < 0) {
			end = p.cursor
		}
	}
	runs := 0
	for _, p := range m.parts {
		n := 0
		for n < len(p.items) && (end == nil || m.compare(&p.items[n], end) <= 0) {
			n++
		}
		if n == 0 {
			continue
		}
		runs++
		if runs == 1 {
			out = p.items[:n:n]
		} else {
			out = append(out, p.items[:n]...)
		}
		p.items = p.items[n:]
	}
	if runs > 1 {
		m.sort(out)
	}
	m.parts = slices.DeleteFunc(m.parts, func(p *part[T]) bool {
		return p.done && len(p.items) == 0
	})
	out = out[:min(len(out), m.q.Limit)]
	m.q.Limit -= len(out)
	return out
}

func (m *merger[T]) compare(item *T, key []byte) int {
	return compare(m.groups.Key(item), key, m.q.Reverse)
}

func (m *merger[T]) sort(items []T) {
	sort.Slice(items, func(i, j int) bool {
		return m.compare(&items[i], m.groups.Key(&items[j])) < 0
	})
}
