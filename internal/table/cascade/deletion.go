package cascade

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/clock"
	"github.com/hessonite/kv/internal/table"
	"github.com/hessonite/kv/internal/table/format"
	"github.com/hessonite/kv/internal/table/steps"
)

// This file has the steps of DeleteAll. Each takes some records with their whole cascade, so a
// record goes only in a transaction that leaves no child of it. For a record whose cascade is
// beyond one transaction, see descent.go.

const (
	// stepReads ends a step whose records have many bytes.
	stepReads = 8 << 20
	// StepTime is about how long a step of over steps.Size records may take. Its commit keeps
	// the writers of a shard waiting, while it looks up keys that may all be on the disk.
	StepTime = 100 * time.Millisecond
	// StepParents is how many records a step can seek the children of, once it has found its own.
	StepParents = 62 * parentsPerScan
	// tidyAfter is how many keys of a table's sums wait for the end of the call, at most.
	tidyAfter = 20_000
	// lastTidy is how long a call that has failed still removes empty counters.
	lastTidy = time.Second
)

// deletion is one call of DeleteAll.
type deletion struct {
	n              *kv.Node
	roots          *roots
	deleted, limit int                                    // of the roots
	progress       *steps.Progress                        // counts the records of all tables
	lowered        map[*table.Table]map[steps.SumKey]bool // their counters may be 0 now
	descent
}

// target is a span of a table or an index, and how far its deletion has got.
type target struct {
	table   *table.Table
	from    walkable
	left    table.Span
	isRoots bool // the span is that of the query
	take    takeFunc
}

// takeFunc puts those of some records that are to change into a cascade.
type takeFunc func(*cascade, format.Schema, []*format.Record) error

// walkable is the part of a source that a link has too.
type walkable interface {
	Walk(r kv.Reader, s table.Span, want int) iter.Seq2[table.Hit, error]
}

func (d *deletion) rootTarget() *target {
	r := d.roots
	take := func(c *cascade, s format.Schema, records []*format.Record) error {
		return c.begin(r.table, s, slices.DeleteFunc(slices.Clone(records),
			func(rec *format.Record) bool { return !r.matches(s, r.whole, rec) }))
	}
	return &target{table: r.table, from: r.from, left: r.whole, isRoots: true, take: take}
}

// batch is what a step has read.
type batch struct {
	records []*format.Record
	passed  int    // places, of which some may have no record any more
	last    string // of those
	cut     bool   // it has had no room for the next record
}

// attempt is a step, which may have failed.
type attempt struct {
	batch
	cascade *cascade // of its last run; nil if it has found nothing
	err     error
	took    time.Duration
}

// drain deletes the records of a target. It halves a step that is too large, down to one record.
func (d *deletion) drain(ctx context.Context, g *target) error {
	size := g.largestStep()
	if !g.isRoots && g.table.Referrers != nil {
		size = 1 // their cascades have just been too large together, and halving wastes reads
	}
	hasFailed := false
	// The limit does not stop it within an open ring, whose rest would refer to deleted records.
	for !g.isRoots || d.deleted < d.limit || (hasFailed && d.roots.rings != nil) {
		if g.isRoots {
			size = min(size, max(d.limit-d.deleted, 1))
		}
		a := d.step(ctx, g, size)
		hasFailed = a.err != nil
		tooLarge := errors.Is(a.err, kv.ErrTooLarge) && !errors.Is(a.err, ErrTooDeep)
		switch {
		case a.err == nil:
			if err := d.removeEmptyCounters(ctx, tidyAfter); err != nil {
				return err
			}
			if !a.cut && a.passed < size {
				return d.drainAgain(ctx, g)
			}
			g.left = g.left.After(a.last)
			size = min(g.largestStep(), a.nextSize())
		case tooLarge && a.passed > 1:
			size = a.passed / 2
		case len(a.records) > 0 && (tooLarge || (g.isRoots && table.IsProtected(a.err))):
			if err := d.handleFailedStep(ctx, g, a); err != nil {
				return err
			}
		default:
			return a.err
		}
	}
	return nil
}

// nextSize returns the size of the step after one that has succeeded.
func (a attempt) nextSize() int {
	size := a.passed + a.passed/8 + 1
	if used := a.cascade.shareUsed(); used > 0.8 {
		size = a.passed
	} else if used < 0.4 && !a.cut {
		size = 2 * a.passed
	}
	if a.took > StepTime {
		size = min(size, max(int(time.Duration(a.passed)*StepTime/a.took), steps.Size))
	}
	return size
}

// isScanned reports whether a step scans its records itself. Other spans would tie its transaction
// to all groups, or to the entries of an index, and so are listed before it.
func (g *target) isScanned() bool {
	_, inOne := cluster.PrefixSlot([]byte(g.table.Keys.Records() + g.left.Prefix))
	return inOne && g.from == walkable(g.table)
}

// largestStep returns how many records of the target one step may take.
func (g *target) largestStep() int {
	if references := len(g.table.Referrers); references > 0 {
		return min(steps.Size, StepParents/references-1)
	}
	if g.isScanned() {
		return steps.ScanSize
	}
	return steps.Size
}

// step deletes the first records of a target, with their cascade, in one transaction.
func (d *deletion) step(ctx context.Context, g *target, size int) (a attempt) {
	t := g.table
	began := clock.Start()
	beside := []byte(t.Keys.Records() + g.left.Prefix)
	read := func(tx *kv.Tx) iter.Seq2[table.Hit, error] { return t.Walk(tx, g.left, size) }
	if !g.isScanned() {
		ids, places, err := nextHits(ctx, d.n, g.from, g.left, size)
		if err != nil {
			return attempt{err: err}
		}
		if len(ids) == 0 {
			return attempt{}
		}
		beside = t.Keys.Record(ids[0].Text)
		read = func(tx *kv.Tx) iter.Seq2[table.Hit, error] { return hitsAt(tx, t, ids, places) }
	}
	a.err = steps.Transact(ctx, d.n, func(tx *kv.Tx) error {
		s, err := t.ReadSchema(tx, beside)
		if err != nil {
			return err
		}
		a.batch, err = takeBatch(s, read(tx))
		if err != nil {
			return err
		}
		a.cascade = newCascade(tx, d.roots)
		if err := g.take(a.cascade, s, a.records); err != nil {
			return err
		}
		if err := a.cascade.carryOut(); err != nil {
			return err
		}
		d.noteLowered(a.cascade) // also for a run whose outcome stays unknown
		return nil
	})
	a.took = began.Elapsed()
	if a.err == nil {
		d.count(g, a.cascade)
	}
	return a
}

// count accounts for a cascade that has committed.
func (d *deletion) count(g *target, c *cascade) {
	before := d.progress.Count
	d.progress.Add(len(c.updates))
	for i, part := range c.parts {
		d.progress.Add(len(part.records))
		if part.table.Name != d.roots.table.Name {
			continue
		}
		for j, rec := range part.records {
			isPicked := g.isRoots && i == 0 && j < c.picked
			if isPicked || d.roots.matches(part.schema, d.roots.whole, rec) {
				d.deleted++
			}
		}
	}
	if d.progress.Count > before {
		d.noteProgress(g)
	}
}

// takeBatch takes as many of the hits as one step can read and delete, and at least one record.
func takeBatch(s format.Schema, hits iter.Seq2[table.Hit, error]) (b batch, _ error) {
	var writes, written, read int
	for h, err := range hits {
		if err != nil {
			return b, err
		}
		if h.Record != nil {
			count, bytes := h.CostOfDeletion(s)
			writes += count
			written += bytes
			read += len(h.Data)
			b.cut = len(b.records) > 0 &&
				(writes > steps.ScanWrites || written > steps.Bytes || read > stepReads)
			if b.cut {
				break
			}
			b.records = append(b.records, h.Record)
		}
		b.passed++
		b.last = h.Place
	}
	return b, nil
}

// hitsAt yields the records that were listed at some places, or nil for those that are gone.
func hitsAt(
	r kv.Reader, t *table.Table, ids []table.Key, places []string,
) iter.Seq2[table.Hit, error] {
	return func(yield func(table.Hit, error) bool) {
		for at := 0; at < len(ids); at += table.ReadAtOnce {
			records, err := t.ReadMany(r, ids[at:min(at+table.ReadAtOnce, len(ids))])
			if err != nil {
				yield(table.Hit{}, err)
				return
			}
			for i, rec := range records {
				if !yield(table.Hit{Place: places[at+i], Record: rec}, nil) {
					return
				}
			}
		}
	}
}

// nextHits returns the IDs of the first records in a span, each once, and their places. It reads
// only keys.
func nextHits(
	ctx context.Context, n *kv.Node, from walkable, s table.Span, size int,
) (ids []table.Key, places []string, err error) {
	s.Skip = math.MaxInt
	err = steps.Persist(ctx, func() error {
		ids, places = nil, nil
		seen := map[string]bool{}
		for h, err := range from.Walk(n.Reader(ctx, kv.Linearizable()), s, size) {
			if err != nil {
				return err
			}
			key, id := format.ParsePlace(h.Place)
			id = cmp.Or(id, key) // a place in a table is only the ID
			if !seen[id] {
				seen[id] = true
				ids = append(ids, table.Key{Text: id})
				places = append(places, h.Place)
			}
			if len(ids) == size {
				break
			}
		}
		return nil
	})
	return ids, places, err
}

// noteLowered remembers the keys of the sums whose counters a cascade lowers.
func (d *deletion) noteLowered(c *cascade) {
	for _, part := range c.parts {
		if d.lowered[part.table] == nil {
			d.lowered[part.table] = map[steps.SumKey]bool{}
		}
		lowered := d.lowered[part.table]
		for _, rec := range part.records {
			for _, key := range steps.SumKeysOf(part.schema, rec) {
				lowered[key] = true
			}
		}
	}
}

// removeEmptyCounters removes the counters that count nothing any more, in each table that has more
// lowered keys than mayWait.
func (d *deletion) removeEmptyCounters(ctx context.Context, mayWait int) error {
	for t, keys := range d.lowered {
		if len(keys) <= mayWait {
			continue
		}
		lowered := slices.Collect(maps.Keys(keys))
		if err := steps.RemoveEmptyCounters(ctx, d.n, t, lowered); err != nil {
			return err
		}
		clear(keys)
	}
	return nil
}

// end finishes the call, and returns its error. It removes the empty counters also after a failure,
// because the next call would not meet the same keys.
func (d *deletion) end(ctx context.Context, failure error) error {
	defer d.progress.End()
	if failure == nil && ctx.Err() == nil {
		return d.removeEmptyCounters(ctx, 0)
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), lastTidy)
	defer cancel()
	return cmp.Or(failure, d.removeEmptyCounters(ctx, 0))
}
