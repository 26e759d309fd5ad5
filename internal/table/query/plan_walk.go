package query

import (
	"bytes"
	"maps"
	"slices"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/table"
	"github.com/hessonite/kv/internal/table/bulkread"
)

// This file walks the keys of a plan's order.

const (
	// entriesPerCandidate is how far the walk goes before it is cheaper to sort the candidates.
	entriesPerCandidate = 10
	// termKeysPerRecord is how many keys each term gets to read for one record of the walk.
	termKeysPerRecord = 4
)

// walk reports whether it has passed all keys. Otherwise the plan has enough, or has candidates
// that are better sorted.
func (p *plan) walk() (ended bool, _ error) {
	w := &planWalk{plan: p}
	for size := w.nextSize(); p.wanted() > 0; size = w.nextSize() {
		if p.races && p.found == nil {
			if err := p.readTerms(termKeysPerRecord * size); err != nil {
				return false, err
			}
		}
		if !w.isWorthIt() {
			return false, w.flush()
		} else if p.found != nil {
			size = min(size, w.budget-w.passed)
		}
		if w.keys == nil {
			if err := w.begin(size); err != nil {
				return false, err
			}
		}
		chunk, ended, err := w.keys.next(size)
		if err == nil {
			err = w.pass(chunk)
		}
		if err != nil {
			return false, err
		} else if ended && p.wanted() > 0 {
			w.pending = append(w.pending, w.marked...)
			err := w.flush()
			p.sawEnd = p.sawEnd || p.wanted() > 0
			return true, err
		} else if p.races && p.found == nil {
			if err := w.flush(); err != nil {
				return false, err
			}
		}
	}
	return false, nil
}

// planWalk is the state of a walk.
type planWalk struct {
	*plan
	keys      *placeReader
	trusts    bool     // an entry with an admitted ID says all, even without candidates
	marked    []ranked // the marked records that are yet to come, in their order
	pending   []ranked // what is yet to be delivered
	passed    int      // keys
	budget    int      // up to which passed may grow once there are candidates
	checksAll bool     // the keys may include entries that are gone
}

// isWorthIt reports whether walking on is likely to cost less than sorting the candidates.
func (w *planWalk) isWorthIt() bool {
	if w.found == nil {
		return true
	} else if w.budget == 0 {
		if w.order.needsOnlyIDs() || w.found.left <= min(w.wanted(), LoopAhead) {
			return false
		}
		w.budget = w.passed + entriesPerCandidate*w.found.left
	}
	return w.found.left > 0 && w.passed < w.budget
}

// nextSize estimates how many more keys it takes, by the share of those so far that have counted.
func (w *planWalk) nextSize() int {
	wanted := min(w.wanted()-len(w.pending), table.KeysAtOnce)
	switch {
	case w.passed > 0:
		estimate := wanted * w.passed / max(w.accepted+len(w.pending), 1)
		return min(max(estimate+estimate/4, w.passed/4, 16), table.KeysAtOnce)
	case w.left == table.MaxSkip: // the loop may end early
		return LoopAhead
	case w.found != nil:
		return min(4*wanted, table.KeysAtOnce)
	}
	return wanted
}

func (w *planWalk) begin(size int) error {
	o := &w.order
	w.trusts = w.entriesSayAll()
	// If each record is read anyway, the scan may yield entries that are gone. That spares a disk
	// the lookup of each.
	w.checksAll = o.index != nil && !w.races && w.found == nil && (w.skip == 0 || w.filters != nil)
	w.keys = w.readPlaces(o.ahead(w.position), size, w.checksAll)
	return w.findMarked()
}

// findMarked reads the marked records, which take the place of their entries.
func (w *planWalk) findMarked() error {
	x := w.order.index
	if x == nil || x.marked == nil {
		return nil
	}
	var ids [][]byte
	for _, text := range slices.Sorted(maps.Keys(x.marked)) {
		if id := []byte(text); w.admitsID(id) && (w.found == nil || w.found.find(id) >= 0) {
			ids = append(ids, id)
		}
	}
	_, _, err := w.fetch(len(ids), func(i int) []byte { return ids[i] },
		func(i int, rec *fetched) (bool, error) {
			if rec == nil {
				return true, nil
			} else if isListed, err := w.isListed(rec, w.conditions); !isListed {
				return true, err
			}
			ranks, err := w.ranksOf(rec)
			for _, rank := range ranks {
				if w.isAhead(rank) && (w.order.kind != byIndex || !isKeyless(rank)) {
					w.marked = append(w.marked, ranked{rank: rank, id: string(ids[i])})
				}
			}
			return true, err
		})
	slices.SortFunc(w.marked, func(a, b ranked) int { return w.order.compare(a.rank, b.rank) })
	return err
}

// pass takes the next keys of the order.
func (w *planWalk) pass(chunk *bulkread.List) error {
	o, soon := &w.order, expiryHorizon(w.r, chunk)
	var skipped []byte // the last key that was skipped without making its rank
	w.passed += chunk.Len()
	for i := 0; i < chunk.Len() && w.wanted() > 0; i++ {
		place := chunk.At(i)
		id := w.idAt(o.index, place)
		admitted, sure := w.admits(place, id, o.index != nil && expiresBefore(chunk, i, soon))
		if !admitted {
			continue
		} else if sure && w.skip > 0 && len(w.pending)+len(w.marked) == 0 {
			skipped = place
			w.skip--
			w.accepted++
			if w.skipped != nil {
				if err := w.skipped(place[len(o.span.Among.Of(place)):]); err != nil {
					return err
				}
			}
			continue
		}
		at := ranked{place: string(place), sure: sure}
		if at.rank = o.rankAt(at.place); o.index == nil {
			at.id = string(id)
		} else {
			at.id = at.place[len(place)-len(id):]
		}
		if only, isKnown := w.onlyRanks[at.id]; isKnown && only != at.rank {
			continue
		}
		for ; len(w.marked) > 0 && o.compare(w.marked[0].rank, at.rank) < 0; w.marked = w.marked[1:] {
			w.pending = append(w.pending, w.marked[0])
		}
		if w.pending = append(w.pending, at); len(w.pending) >= w.batchSize() {
			if err := w.flush(); err != nil {
				return err
			}
		}
	}
	if skipped != nil {
		if rank := o.rankAt(string(skipped)); w.isAhead(rank) {
			w.position = rank
		}
	}
	return nil
}

// admits reports whether a key may stand for a record of the result, and whether it surely does.
func (w *planWalk) admits(place, id []byte, isExpiring bool) (admitted, sure bool) {
	o := &w.order
	if o.index.isMarked(id) || w.given.has(id) {
		return false, false
	}
	if o.kind == byWord && !w.conditions[0].words.admitsEntry(place) {
		return false, false
	}
	mayRankElsewhere := o.kind == byWord || o.takesFirst // only the record can tell
	sure = w.filters == nil && !isExpiring && !w.checksAll && !mayRankElsewhere
	if w.found == nil {
		return w.admitsID(id), sure && w.trusts
	}
	i := w.found.find(id)
	if i < 0 {
		return false, false
	}
	sure = sure && w.isSure(i)
	if !isExpiring && !o.repeats && !mayRankElsewhere { // this is its only entry
		w.found.remove(i)
	}
	return true, sure
}

func (w *planWalk) flush() error {
	err := w.deliver(w.pending)
	w.pending = w.pending[:0]
	return err
}

// idAt returns the ID in a key of an index, or of the table for nil.
// The next call may overwrite it.
func (p *plan) idAt(x *openIndex, place []byte) []byte {
	if x == nil {
		return p.untagged(place)
	}
	return place[bytes.IndexByte(place, ' ')+1:] // it has one space, and LastIndexByte is far slower
}

// placeReader reads the places in a span of the order, some at a time.
type placeReader struct {
	*plan
	of     *bulkread.Range
	series int
	merge  *table.Merge // if the span has several prefixes
}

// readPlaces takes how many places the caller expects to need.
func (p *plan) readPlaces(s table.Span, size int, checksAll bool) *placeReader {
	pr, base := &placeReader{plan: p, of: p.newRange()}, p.baseOf(p.order.index)
	if one, isOne := s.AsOneRange(); isOne {
		one.AsRange(pr.of, base).Candidates = checksAll
	} else if checksAll {
		pr.merge = s.NewMerge(p.r, base, table.DoorOf(p.r).Candidates(), size)
	} else {
		pr.merge = s.NewMerge(p.r, base, kv.KeysOnly(), size)
	}
	return pr
}

// next returns a list that the next call overwrites.
func (pr *placeReader) next(size int) (places *bulkread.List, ended bool, err error) {
	places = &pr.of.Keys
	places.Reset()
	if pr.merge == nil && !pr.of.Ended {
		pr.of.Limit = size
		err = bulkread.Keys(pr.r, []*bulkread.Range{pr.of}, &pr.series)
	}
	for pr.merge != nil && !pr.of.Ended && err == nil && places.Len() < size {
		var it *kv.Item
		if it, err = pr.merge.Next(); it == nil {
			pr.of.Ended = true
		} else if it.ExpiresAt.IsZero() {
			places.Add(it.Key[len(pr.merge.Base):], 0)
		} else {
			places.Add(it.Key[len(pr.merge.Base):], it.ExpiresAt.UnixMilli())
		}
	}
	pr.noteEntries(pr.order.index, places.Len())
	return places, pr.of.Ended, err
}

// expiryHorizon returns the time before which an expiry in a list makes an entry doubtful.
func expiryHorizon(r kv.Reader, entries *bulkread.List) int64 {
	if !entries.Expires() {
		return 0
	}
	return table.ExpiringBefore(r).UnixMilli()
}

func expiresBefore(entries *bulkread.List, i int, horizon int64) bool {
	return horizon != 0 && entries.ExpiresAt(i) != 0 && entries.ExpiresAt(i) < horizon
}
