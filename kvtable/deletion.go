package kvtable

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
	"github.com/hessonite/kv/internal/tableformat"
)

// This file has the steps of DeleteAll.

const (
	// scanSize is how many records a step takes if it scans them itself.
	scanSize = 1000
	// stepWrites and stepReads end a step whose records have many keys, or many bytes.
	stepWrites = 6000
	stepReads  = 8 << 20
	// stepTime is about how long a step of over stepSize records may take. Its commit keeps the
	// writers of a shard waiting, while it looks up keys that may all be on the disk.
	stepTime = 100 * time.Millisecond
	// tidyAfter is how many keys of a table's sums wait for the end of the call, at most.
	tidyAfter = 20_000
	// lastTidy is how long a call that has failed still tidies.
	lastTidy = time.Second
)

// deletion is one call of DeleteAll.
type deletion struct {
	n        *kv.Node
	progress *progress                  // counts the records of all tables
	lowered  map[*table]map[sumKey]bool // their counters may be 0 now
}

// target is a span of a table or an index, and how far its deletion has got.
type target struct {
	table *table
	from  source
	left  span
	// pick returns those of some records that are to go.
	pick func(*kv.Tx, schema, []*record) ([]*record, error)
	// stuckAt is the last place of the step that has failed, if references may be the cause.
	stuckAt string
}

// batch is what a step has read.
type batch struct {
	records []*record
	passed  int    // places, of which some may have no record any more
	last    string // of those
	cut     bool   // it has had no room for the next record
}

// drain deletes the records of a target, up to a limit.
func (d *deletion) drain(ctx context.Context, g *target, limit int) (deleted int, _ error) {
	g.stuckAt = ""
	for size := g.largestStep(); deleted < limit; {
		size = min(size, limit-deleted)
		began := clock.Start()
		b, count, err := d.step(ctx, g, size)
		took := began.Elapsed()
		if errors.Is(err, kv.ErrTooLarge) && b.passed > 1 {
			size = b.passed / 2
			continue
		} else if errors.Is(err, kv.ErrTooLarge) || errors.Is(err, ErrReferenced) {
			g.stuckAt = b.last
		}
		deleted += count
		if err == nil {
			err = d.tidy(ctx, tidyAfter)
		}
		if err != nil || !b.cut && b.passed < size {
			return deleted, err
		}
		g.left = g.left.after(b.last)
		size = min(g.largestStep(), b.passed+b.passed/8+1)
		if took > stepTime {
			size = min(size, max(int(time.Duration(b.passed)*stepTime/took), stepSize))
		}
	}
	return deleted, nil
}

// isScanned reports whether a step scans its records itself. Other spans would tie its transaction
// to all groups, or to the entries of an index, and so are listed before it.
func (g *target) isScanned() bool {
	_, inOne := cluster.PrefixSlot([]byte(g.table.keys.Records() + g.left.prefix))
	return inOne && g.from == source(g.table)
}

func (g *target) largestStep() int {
	if references := len(g.table.referrers); references > 0 {
		return min(stepSize, stepParents/references-1)
	} else if g.isScanned() {
		return scanSize
	}
	return stepSize
}

// step deletes the first records of a target, with their cascade, in one transaction.
func (d *deletion) step(ctx context.Context, g *target, size int) (b batch, count int, err error) {
	t := g.table
	beside := []byte(t.keys.Records() + g.left.prefix)
	read := func(tx *kv.Tx) iter.Seq2[hit, error] { return t.walk(tx, g.left, size) }
	if !g.isScanned() {
		ids, places, err := nextHits(ctx, d.n, g.from, g.left, size)
		if err != nil || len(ids) == 0 {
			return b, 0, err
		}
		beside = t.keys.Record(ids[0].text)
		read = func(tx *kv.Tx) iter.Seq2[hit, error] { return t.hitsAt(tx, ids, places) }
	}
	var gone cascade
	err = transact(ctx, d.n, func(tx *kv.Tx) error {
		s, err := t.readSchema(tx, beside)
		if err != nil {
			return err
		}
		if b, err = takeBatch(s, read(tx)); err != nil {
			return err
		}
		picked, err := g.pick(tx, s, b.records)
		if err != nil {
			return err
		}
		if gone, err = t.cascadeOf(tx, s, picked); err != nil {
			return err
		}
		gone.delete(tx)
		d.noteLowered(gone) // also for a run whose outcome stays unknown
		return nil
	})
	if err != nil {
		return b, 0, err
	}
	for _, part := range gone {
		d.progress.add(len(part.records))
	}
	return b, len(gone[0].records), nil
}

func takeBatch(s schema, hits iter.Seq2[hit, error]) (b batch, _ error) {
	var writes, written, read int
	for h, err := range hits {
		if err != nil {
			return b, err
		}
		if h.record != nil {
			count, bytes := h.CostOfDeletion(s)
			writes += count
			written += bytes
			read += len(h.Data)
			b.cut = len(b.records) > 0 &&
				(writes > stepWrites || written > stepBytes || read > stepReads)
			if b.cut {
				break
			}
			b.records = append(b.records, h.record)
		}
		b.passed++
		b.last = h.place
	}
	return b, nil
}

// hitsAt yields the records that were listed at some places, or nil for those that are gone.
func (t *table) hitsAt(r kv.Reader, ids []Key, places []string) iter.Seq2[hit, error] {
	return func(yield func(hit, error) bool) {
		for at := 0; at < len(ids); at += readAtOnce {
			records, err := t.readMany(r, ids[at:min(at+readAtOnce, len(ids))])
			if err != nil {
				yield(hit{}, err)
				return
			}
			for i, rec := range records {
				if !yield(hit{places[at+i], rec}, nil) {
					return
				}
			}
		}
	}
}

// nextHits returns the IDs of the first records in a span, each once, and their places. It reads
// only keys.
func nextHits(
	ctx context.Context, n *kv.Node, from source, s span, size int,
) (ids []Key, places []string, err error) {
	s.skip = math.MaxInt
	err = persist(ctx, func() error {
		ids, places = nil, nil
		seen := map[string]bool{}
		for h, err := range from.walk(n.Reader(ctx, kv.Linearizable()), s, size) {
			if err != nil {
				return err
			}
			key, id := tableformat.ParsePlace(h.place)
			id = cmp.Or(id, key) // a place in a table is only the ID
			if !seen[id] {
				seen[id] = true
				ids, places = append(ids, Key{id}), append(places, h.place)
			}
			if len(ids) == size {
				break
			}
		}
		return nil
	})
	return ids, places, err
}

func (d *deletion) noteLowered(c cascade) {
	for _, part := range c {
		if d.lowered[part.table] == nil {
			d.lowered[part.table] = map[sumKey]bool{}
		}
		lowered := d.lowered[part.table]
		for _, rec := range part.records {
			for _, key := range sumKeysOf(part.schema, rec) {
				lowered[key] = true
			}
		}
	}
}

// tidy removes the counters that count nothing any more, in the tables where more than so many
// wait for that.
func (d *deletion) tidy(ctx context.Context, waiting int) error {
	for t, keys := range d.lowered {
		if len(keys) <= waiting {
			continue
		} else if err := t.removeEmpty(ctx, d.n, slices.Collect(maps.Keys(keys))); err != nil {
			return err
		}
		clear(keys)
	}
	return nil
}

// end tidies also after a failure, because the next call would not meet the same keys.
func (d *deletion) end(ctx context.Context, failure error) error {
	defer d.progress.end()
	if failure == nil && ctx.Err() == nil {
		return d.tidy(ctx, 0)
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), lastTidy)
	defer cancel()
	return cmp.Or(failure, d.tidy(ctx, 0))
}
