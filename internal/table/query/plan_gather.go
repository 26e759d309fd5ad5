package query

import (
	"bytes"
	"slices"

	"github.com/hessonite/kv/internal/table"
	"github.com/hessonite/kv/internal/table/bulkread"
)

// This file gathers the candidates of a plan: the IDs that all its terms list.
//
// A term is the keys of one In, Range, Via, AndAny or word. A query takes these steps:
//
//  1. The terms are read in turns until one ends. Its IDs are the candidates, and the other terms
//     that have ended narrow them. A Via and an AndAny are read whole. A table's prefix only tests
//     IDs, if another condition has the same prefix or a longer one.
//  2. For a total, the remaining terms are tested against the candidates' listings, without
//     decoding. The plan reads on in those terms instead if a count shows that to be cheaper, if
//     the records miss the cache, or if they are too many for a transaction. A marked ID, a long
//     text and an entry that is about to expire are always tested.
//  3. A walk of the order's keys passes over all that are no candidates. Without a total, it begins
//     at once, tests listings, and takes turns with step 1.
//  4. After ten keys for each candidate, the rest are sorted by their listings. SortBy, and a total
//     with Where, decode all candidates, and keep the first ranks.
//  5. When the index of OrderBy ends, the candidates that it has not listed follow by ID. If the
//     IDs of one range are too many to hold, its records are scanned for them. A loop notes the IDs
//     that it has got, and gets none again.
//
// Each record is checked against its listings before a filter sees it, and the plan reads on if it
// has changed. Package bulkread does the reads, on a primary straight from the cache.
// Package table (moment.go) says how they come to be of one moment.
//
// In scans the keys under all prefixes in parallel, merges them by their rest, and reads only the
// records that it returns. Its cursor has the rest and the prefix, and so bounds every prefix. In a
// transaction each prefix is a range that the primary keeps, and a run gets up to 256 of its 1,024.

const (
	// keysPerMiss is how many keys of a range cost as much as one record from the disk.
	keysPerMiss = 30
	// One from the cache costs as much as keysPerHit keys, and one more for each bytesPerKey.
	keysPerHit, bytesPerKey = 2, 200
	// manyToTest is from how many candidates it pays to count the keys that could replace their
	// test.
	manyToTest = 256
	firstTests = 32 // candidates, which show what a test costs
	// manyInTransaction is from how many candidates a transaction, which may read only so many
	// records, goes by the terms instead.
	manyInTransaction = 8192
)

// term is the keys of one In, Range, Via, AndAny or word.
type term struct {
	*condition
	ranges []*bulkread.Range
	long   *bulkread.Range         // the one with the long texts, which may lack the word
	admits func(place []byte) bool // may be nil

	ids  *bulkread.List // those that were read; doubtful stands in the place of an expiry
	read int            // keys
	held int            // bytes
}

// hasEnded reports whether all keys of the term have been read.
func (t *term) hasEnded() bool {
	return !slices.ContainsFunc(t.ranges, func(rg *bulkread.Range) bool { return !rg.Ended })
}

// makeTerms makes the terms of the conditions, unless the plan has them already.
func (p *plan) makeTerms() error {
	if p.terms != nil {
		return nil
	}
	for _, c := range p.conditions {
		switch {
		case c.onlyTest:
		case c.via != nil:
			if err := p.addVia(c); err != nil {
				return err
			}
		case c.anyOf != nil:
			if err := p.addAny(c); err != nil {
				return err
			}
		case c.words != nil:
			p.addWordTerms(c)
		case c.span.Among == nil:
			p.addTerm(c, c.span)
		default:
			spans := make([]table.Span, len(c.span.Among))
			for i, prefix := range c.span.Among {
				spans[i] = c.span.Under(prefix)
			}
			p.addTerm(c, spans...)
		}
	}
	return nil
}

// addTerm adds a term that reads the keys of a condition in some spans.
func (p *plan) addTerm(c *condition, spans ...table.Span) *term {
	t := &term{condition: c, ids: p.newList()}
	base := p.baseOf(c.index)
	for _, s := range spans {
		s.Reverse = false
		rg := s.AsRange(p.newRange(), base)
		if c.index != nil && c.words == nil { // only the IDs count, so spare copying the prefix
			rg.Cut = len(rg.Prefix)
		}
		t.ranges = append(t.ranges, rg)
	}
	if c.index != nil {
		for id := range c.index.marked { // it may belong to the range, whatever the entries say
			p.addID(t, []byte(id), doubtful)
		}
	}
	p.terms = append(p.terms, t)
	return t
}

// addID adds an ID to a term and counts its memory, unless a range of IDs rules it out.
func (p *plan) addID(t *term, id []byte, flags idFlags) {
	if p.admitsID(id) {
		t.ids.Add(id, int64(flags))
		t.held += len(id) + heldPerID
		p.held += len(id) + heldPerID
	}
}

// addVia reads the whole selection that leads to the IDs, with a plan of its own.
func (p *plan) addVia(c *condition) error {
	t := p.addTerm(c)
	from := newPlan(c.via.sorted(sortOrder{}), p.r, p.call, c.via.table.NewValue())
	defer from.close()
	scope := c.prefixes[0]
	id := []byte(scope)
	source := table.Keyed(c.via.from)
	from.skipped = func(rest []byte) error {
		if end := bytes.IndexByte(rest, ' '); end >= 0 { // the ID of an entry follows
			rest = rest[:end]
		}
		id = append(id[:len(scope)], rest...)
		if len(id) <= table.MaxKeySize {
			p.addID(t, id, 0)
		}
		return p.checkMemory(source)
	}
	if err := from.prepare(table.Query{AnyType: p.anyType}); err != nil {
		return err
	}
	from.held = p.held
	from.skip = table.MaxSkip
	return from.run()
}

// addAny reads the IDs that the arguments of AndAny select into one term.
func (p *plan) addAny(c *condition) error {
	t := p.addTerm(c)
	for _, sel := range c.anyOf {
		if err := p.addSelected(t, sel); err != nil {
			return err
		}
	}
	return nil
}

// addSelected adds the IDs of a selection to a term, with a plan of its own.
func (p *plan) addSelected(t *term, sel *Selection) error {
	from := newPlan(sel.sorted(sortOrder{}), p.r, p.call, p.value)
	defer from.close()
	if err := from.prepare(table.Query{AnyType: p.anyType}); err != nil {
		return err
	}
	t.alternatives = append(t.alternatives, from)
	source := from.sourceOf(from.conditions[0].index)
	from.held = p.held
	from.collect = func(id []byte) error {
		p.addID(t, id, 0)
		return p.checkMemory(source)
	}
	return from.run()
}

// collectIDs passes the ID of each record of the result to collect, at least once.
func (p *plan) collectIDs() error {
	if p.filters != nil {
		return p.eachCandidate(func(rec *fetched) (bool, error) {
			belongs, err := p.qualifies(rec)
			if err != nil {
				return false, err
			}
			if !belongs {
				return true, nil
			}
			p.total++
			return true, p.collect(rec.id)
		})
	}
	c := p.conditions[0]
	p.collectsEntries = len(p.conditions) == 1 && c.index != nil && c.words == nil
	if err := p.countCandidates(); err != nil {
		return err
	}
	for i := range p.found.flags {
		if !p.found.has(i) {
			continue
		}
		if err := p.collect(p.found.ids.At(i)); err != nil {
			return err
		}
	}
	return nil
}

// sourceOf returns the index, or the table for nil, so that an error can name it.
func (p *plan) sourceOf(x *openIndex) table.Keyed {
	if x == nil {
		return p.table
	}
	return x.Index
}

// gather reads the terms until one has ended.
func (p *plan) gather() error {
	if err := p.makeTerms(); err != nil {
		return err
	}
	size := table.KeysAtOnce
	if len(p.terms) > 1 { // one of them may be short
		size /= 4
	}
	read := 0
	for p.found == nil {
		if err := p.readTerms(size); err != nil {
			return err
		}
		read += size
		size = termStep(read)
	}
	return nil
}

// termStep returns how many keys a term reads next.
func termStep(read int) int { return table.KeysAtOnce * min(1+read/(8*table.KeysAtOnce), 8) }

// readTerms gives each term a turn. If one has ended, its IDs become the candidates.
func (p *plan) readTerms(size int) error {
	if err := p.makeTerms(); err != nil {
		return err
	}
	if err := p.readKeys(p.terms, size); err != nil {
		return err
	}
	var least *term
	for _, t := range p.terms {
		if t.hasEnded() && (least == nil || t.ids.Len() < least.ids.Len()) {
			least = t
		}
	}
	if least == nil {
		return nil
	}
	mayBeShorter := func(t *term) bool { return !t.hasEnded() && t.read < least.ids.Len() }
	if least.isReadWhole() && slices.ContainsFunc(p.terms, mayBeShorter) {
		return nil // it has not had to take turns
	}
	p.found = p.newSet(least.ids)
	p.sawEnd = true
	p.exists = least.via == nil
	p.unread = slices.DeleteFunc(slices.Clone(p.terms), func(t *term) bool { return t == least })
	p.intersect()
	return nil
}

// readKeys reads about so many keys of each term, all in one round of requests.
func (p *plan) readKeys(terms []*term, size int) error {
	var ranges []*bulkread.Range
	for _, t := range terms {
		from := len(ranges)
		for _, rg := range t.ranges {
			if !rg.Ended {
				ranges = append(ranges, rg)
			}
		}
		for _, rg := range ranges[from:] {
			rg.Limit = max(size/(len(ranges)-from), 4)
		}
	}
	if len(ranges) == 0 {
		return nil
	}
	if err := bulkread.Keys(p.r, ranges, &p.series); err != nil {
		return err
	}
	for _, t := range terms {
		for _, rg := range t.ranges {
			if err := p.addIDs(t, rg); err != nil {
				return err
			}
		}
		if err := p.checkMemory(p.sourceOf(t.index)); err != nil {
			return err
		}
	}
	return nil
}

// addIDs moves the IDs of the keys that a range has just read to its term.
func (p *plan) addIDs(t *term, rg *bulkread.Range) error {
	keys := &rg.Keys
	soon := expiryHorizon(p.r, keys)
	for i := range keys.Len() {
		place := keys.At(i)
		if t.admits != nil && !t.admits(place) {
			continue
		}
		var flags idFlags
		if rg == t.long || (t.index != nil && expiresBefore(keys, i, soon)) {
			flags = doubtful
		}
		id := p.idAt(t.index, place)
		if p.collectsEntries && flags == 0 && !t.index.isMarked(id) {
			p.accepted++
			if err := p.collect(id); err != nil {
				return err
			}
			continue
		}
		if p.found == nil || p.found.find(id) >= 0 {
			p.addID(t, id, flags)
		}
	}
	t.read += keys.Len()
	p.noteEntries(t.index, keys.Len())
	keys.Reset()
	return nil
}

// intersect narrows the candidates by the terms that have ended by now, and notes which conditions
// are still open.
func (p *plan) intersect() {
	p.unread = slices.DeleteFunc(p.unread, func(t *term) bool {
		if !t.hasEnded() {
			return false
		}
		p.found.keep(t.ids)
		p.exists = p.exists || t.via == nil
		p.held -= t.held
		return true
	})
	p.open = slices.DeleteFunc(slices.Clone(p.conditions), func(c *condition) bool {
		if c.index == nil {
			return true
		}
		hasAllTerms := !c.onlyTest && (c.words == nil || len(c.words.whole) <= wordTerms)
		isOwnTerm := func(t *term) bool { return t.condition == c }
		return hasAllTerms && !slices.ContainsFunc(p.unread, isOwnTerm)
	})
}

// isSure reports whether a candidate is known to meet all conditions.
func (p *plan) isSure(i int) bool {
	flags := p.found.flags[i]
	if flags&tested != 0 {
		return true
	}
	return flags&doubtful == 0 && p.exists && len(p.open) == 0
}

// countCandidates sets the total of a plan without filters. It tests the candidates that are not
// sure against their listings, and reads on in the terms if that turns out to be costly.
func (p *plan) countCandidates() error {
	if err := p.gather(); err != nil {
		return err
	}
	isCostly := table.DoorOf(p.r).IsLimited() && p.found.left >= manyInTransaction
	hasReadMore := false
	size := firstTests
	var batch []int
	for next := 0; next < len(p.found.flags); {
		if isCostly && !hasReadMore {
			if err := p.readMoreKeys(keysPerMiss * (len(p.found.flags) - next)); err != nil {
				return err
			}
			hasReadMore = true
		}
		batch = batch[:0]
		for next < len(p.found.flags) && len(batch) < size {
			if p.found.has(next) && !p.isSure(next) {
				batch = append(batch, next)
			}
			next++
		}
		fromDisk, isLocal, err := p.testCandidates(batch)
		if err != nil {
			return err
		}
		isFirst := size == firstTests
		isCostly = 4*fromDisk > len(batch)
		size = min(4*size, table.KeysAtOnce)
		if isFirst && isLocal && !isCostly {
			if err := p.readShortTerms(); err != nil {
				return err
			}
		}
		if !isLocal { // nothing more is to be learnt, and each batch may be a round trip
			size = table.KeysAtOnce
		}
	}
	p.total = p.found.left
	return nil
}

// testCandidates removes those of some candidates whose records are gone, or no longer listed. Its
// results are those of fetch.
func (p *plan) testCandidates(batch []int) (fromDisk int, isLocal bool, _ error) {
	if p.passAsExisting(batch) {
		return 0, true, nil
	}
	id := func(i int) []byte { return p.found.ids.At(batch[i]) }
	return p.fetch(len(batch), id, func(i int, rec *fetched) (_ bool, err error) {
		candidate := batch[i]
		conditions := p.open
		if p.found.flags[candidate]&doubtful != 0 {
			conditions = p.conditions
		}
		isListed := false
		if rec != nil {
			isListed, err = p.isListed(rec, conditions)
			if err != nil {
				return false, err
			}
		}
		p.found.flags[candidate] |= tested
		if !isListed {
			p.found.remove(candidate)
		}
		return true, nil
	})
}

// passAsExisting marks candidates as tested that only have to exist, such as those of a Via. It
// does nothing and returns false unless the store's cache shows that they all do.
func (p *plan) passAsExisting(batch []int) bool {
	isDoubtful := func(i int) bool { return p.found.flags[i]&doubtful != 0 }
	if len(p.open) > 0 || slices.ContainsFunc(batch, isDoubtful) {
		return false
	}
	key := func(dst []byte, i int) []byte {
		return p.table.Keys.AppendRecord(dst, p.found.ids.At(batch[i]))
	}
	if !bulkread.AllExist(p.r, len(batch), key) {
		return false
	}
	for _, i := range batch {
		p.found.flags[i] |= tested
	}
	p.reads.Records += len(batch)
	return true
}

// readShortTerms reads those of the unread terms to their ends whose keys cost less than their
// share in testing the candidates, if the records are in the cache.
func (p *plan) readShortTerms() error {
	keysPerTest := keysPerHit + p.bytesRead/max(p.reads.Records, 1)/bytesPerKey
	for _, t := range slices.Clone(p.unread) {
		if p.found.left < manyToTest || len(p.open) == 0 {
			return nil
		}
		isShort, err := p.endsWithin(t, keysPerTest*p.found.left/len(p.unread))
		if err != nil {
			return err
		}
		if !isShort {
			continue
		}
		for !t.hasEnded() {
			if err := p.readKeys([]*term{t}, table.KeysAtOnce); err != nil {
				return err
			}
		}
		p.intersect()
	}
	return nil
}

// readMoreKeys reads up to so many more keys of each unread term.
func (p *plan) readMoreKeys(most int) error {
	for read := 0; read < most && len(p.unread) > 0; read += termStep(read) {
		if err := p.readKeys(p.unread, termStep(read)); err != nil {
			return err
		}
		p.intersect()
	}
	return nil
}

// gatherKeyless leaves as candidates those that may lack a key in the index of OrderBy. There are
// mostly none, and the entries show that more cheaply than the records.
func (p *plan) gatherKeyless() error {
	if err := p.gather(); err != nil {
		return err
	}
	if p.found.left == 0 {
		return nil
	}
	x := p.order.index
	s := p.order.span
	s.Reverse = false
	keys := p.readPlaces(s, table.KeysAtOnce, false)
	budget := entriesPerCandidate * p.found.left
	for budget > 0 && p.found.left > 0 {
		chunk, ended, err := keys.next(min(budget, table.KeysAtOnce))
		if err != nil {
			return err
		}
		soon := expiryHorizon(p.r, chunk)
		for i := range chunk.Len() {
			id := p.idAt(x, chunk.At(i))
			at := p.found.find(id)
			if at >= 0 && !x.isMarked(id) && !expiresBefore(chunk, i, soon) {
				p.found.remove(at)
			}
		}
		if ended {
			break
		}
		budget -= chunk.Len()
	}
	return nil
}
