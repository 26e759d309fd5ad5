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

// walk delivers the records in the order of their keys, and reports whether it has passed all keys.
// Otherwise the plan has enough, or has candidates that are better sorted.
func (p *plan) walk() (ended bool, _ error) {
	w := &planWalk{plan: p}
	for p.wanted() > 0 {
		size := w.nextSize()
		if p.races && p.found == nil {
			if err := p.readTerms(termKeysPerRecord * size); err != nil {
				return false, err
			}
		}
		if !w.beatsSorting() {
			return false, w.flush()
		}
		if p.found != nil {
			size = min(size, w.budget-w.passed)
		}
		if w.keys == nil {
			if err := w.begin(size); err != nil {
				return false, err
			}
		}
		chunk, ended, err := w.keys.next(size)
		if err != nil {
			return false, err
		}
		if err := w.passKeys(chunk); err != nil {
			return false, err
		}
		if ended && p.wanted() > 0 {
			w.pending = append(w.pending, w.marked...)
			if err := w.flush(); err != nil {
				return false, err
			}
			p.sawEnd = p.sawEnd || p.wanted() > 0
			return true, nil
		}
		if p.races && p.found == nil {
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

// beatsSorting reports whether walking on is likely to cost less than sorting the candidates. The
// first call that has candidates sets the budget.
func (w *planWalk) beatsSorting() bool {
	if w.found == nil {
		return true
	}
	if w.budget == 0 {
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

// begin opens the reader of the keys, and reads the marked records. size is that of the first step.
func (w *planWalk) begin(size int) error {
	o := &w.order
	w.trusts = w.entriesSuffice()
	// If each record is read anyway, the scan may yield entries that are gone. That spares a disk
	// the lookup of each.
	readsEachRecord := !w.races && w.found == nil && (w.skip == 0 || w.filters != nil)
	w.checksAll = o.index != nil && readsEachRecord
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
		id := []byte(text)
		if w.admitsID(id) && (w.found == nil || w.found.find(id) >= 0) {
			ids = append(ids, id)
		}
	}
	id := func(i int) []byte { return ids[i] }
	_, _, err := w.fetch(len(ids), id, func(i int, rec *fetched) (bool, error) {
		if rec == nil {
			return true, nil
		}
		isListed, err := w.isListed(rec, w.conditions)
		if err != nil {
			return false, err
		}
		if !isListed {
			return true, nil
		}
		ranks, err := w.ranksOf(rec)
		if err != nil {
			return false, err
		}
		for _, rank := range ranks {
			comesAfterWalk := w.order.kind == byIndex && isKeyless(rank) // see findKeyless
			if w.isAhead(rank) && !comesAfterWalk {
				w.marked = append(w.marked, ranked{rank: rank, id: string(ids[i])})
			}
		}
		return true, nil
	})
	if err != nil {
		return err
	}
	slices.SortFunc(w.marked, func(a, b ranked) int { return w.order.compare(a.rank, b.rank) })
	return nil
}

// passKeys takes the next keys of the order. It skips those that it can without their records, and
// delivers the others in batches, with the marked records in their places.
func (w *planWalk) passKeys(chunk *bulkread.List) error {
	o := &w.order
	soon := expiryHorizon(w.r, chunk)
	var skipped []byte // the last key that was skipped without making its rank
	w.passed += chunk.Len()
	for i := 0; i < chunk.Len() && w.wanted() > 0; i++ {
		place := chunk.At(i)
		id := w.idAt(o.index, place)
		isExpiring := o.index != nil && expiresBefore(chunk, i, soon)
		admitted, sure := w.admits(place, id, isExpiring)
		if !admitted {
			continue
		}
		if sure && w.skip > 0 && len(w.pending)+len(w.marked) == 0 {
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
		at.rank = o.rankAt(at.place)
		if o.index == nil {
			at.id = string(id)
		} else {
			at.id = at.place[len(place)-len(id):]
		}
		if only, isKnown := w.onlyRanks[at.id]; isKnown && only != at.rank {
			continue
		}
		for len(w.marked) > 0 && o.compare(w.marked[0].rank, at.rank) < 0 {
			w.pending = append(w.pending, w.marked[0])
			w.marked = w.marked[1:]
		}
		w.pending = append(w.pending, at)
		if len(w.pending) >= w.batchSize() {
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

// flush delivers the pending records.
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
	// A place has one space, and LastIndexByte is far slower.
	return place[bytes.IndexByte(place, ' ')+1:]
}

// placeReader reads the places in a span of the order, some at a time.
type placeReader struct {
	*plan
	rg     *bulkread.Range
	series int
	merge  *table.Merge // if the span has several prefixes
}

// readPlaces returns a reader of a span of the order. size is how many places the caller expects to
// need. With checksAll, they may include entries that are gone.
func (p *plan) readPlaces(s table.Span, size int, checksAll bool) *placeReader {
	pr := &placeReader{plan: p, rg: p.newRange()}
	base := p.baseOf(p.order.index)
	one, isOne := s.AsOneRange()
	switch {
	case isOne:
		one.AsRange(pr.rg, base)
		pr.rg.Candidates = checksAll
	case checksAll:
		pr.merge = s.NewMerge(p.r, base, table.DoorOf(p.r).Candidates(), size)
	default:
		pr.merge = s.NewMerge(p.r, base, kv.KeysOnly(), size)
	}
	return pr
}

// next returns up to so many more places, in a list that the next call overwrites.
func (pr *placeReader) next(size int) (places *bulkread.List, ended bool, err error) {
	places = &pr.rg.Keys
	places.Reset()
	switch {
	case pr.rg.Ended:
	case pr.merge == nil:
		pr.rg.Limit = size
		err = bulkread.Keys(pr.r, []*bulkread.Range{pr.rg}, &pr.series)
	default:
		err = pr.readMerged(size)
	}
	pr.noteEntries(pr.order.index, places.Len()) // also those that came before an error
	return places, pr.rg.Ended, err
}

// readMerged fills the list with up to so many places of a span that has several prefixes.
func (pr *placeReader) readMerged(size int) error {
	places := &pr.rg.Keys
	for places.Len() < size {
		it, err := pr.merge.Next()
		if err != nil {
			return err
		}
		if it == nil {
			pr.rg.Ended = true
			return nil
		}
		var expiresAt int64
		if !it.ExpiresAt.IsZero() {
			expiresAt = it.ExpiresAt.UnixMilli()
		}
		places.Add(it.Key[len(pr.merge.Base):], expiresAt)
	}
	return nil
}

// expiryHorizon returns the time before which an expiry in a list makes an entry doubtful.
func expiryHorizon(r kv.Reader, entries *bulkread.List) int64 {
	if !entries.Expires() {
		return 0
	}
	return table.ExpiringBefore(r).UnixMilli()
}

// expiresBefore reports whether an entry of a list expires before a time from expiryHorizon.
func expiresBefore(entries *bulkread.List, i int, horizon int64) bool {
	return horizon != 0 && entries.ExpiresAt(i) != 0 && entries.ExpiresAt(i) < horizon
}
