package query

import (
	"fmt"
	"slices"
	"strings"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/table"
	"github.com/hessonite/kv/internal/table/format"
)

// This file chooses the order of a plan, and gives each record its rank in it.

// orderKind says what the rank of a record is. A cursor holds a rank, so that must not change.
type orderKind uint8

const (
	byOwnKey   orderKind = iota // Span.Rank of its place in the selection's table or index
	byWord                      // Span.Rank of the place of its first word that matches
	byID                        // a space and its ID
	byIndex                     // its place in the index of OrderBy, or without one as byID
	byFunction                  // its key of SortBy, a space and its ID
)

// ordering is the order of a result.
type ordering struct {
	kind orderKind
	// One of these is set if a record may have several keys in the index. It has a rank for each in
	// the index's own methods and for Via, and otherwise only the first that the walk meets.
	repeats, takesFirst bool
	index               *openIndex // whose entries the walk reads; nil for the keys of the table
	span                table.Span // of the walk
	prefix              string     // of OrderBy
	isNarrowed          bool       // see narrowOrder
}

// chooseOrder sets the order of the result, and the span that a walk in it reads.
func (p *plan) chooseOrder(q table.Query) (err error) {
	first := p.conditions[0]
	by := p.Selection.order
	o := &p.order
	switch {
	case by.key != nil:
		o.kind = byFunction
	case by.index != nil:
		o.kind = byIndex
		o.prefix = by.prefix.Text
		underPrefix := table.Query{Prefix: by.prefix, AnyType: q.AnyType}
		o.span, err = p.table.SpanOf(by.index, p.r, underPrefix)
		o.index = p.useIndex(by.index, o.span.Home()) // the trace names it, also after an error
		if err != nil {
			return err
		}
		p.narrowOrder()
	case first.words != nil:
		o.index = first.index
		o.kind, o.span = first.words.order(p.table.Keys)
	case p.from == nil:
		o.kind = byID
	default:
		o.index = first.index
		o.span = first.span
		first.isWalked = true
		o.repeats = p.repeats && (p.isWhole() || p.skipped != nil)
		o.takesFirst = p.repeats && !o.repeats
	}
	o.span.Reverse = q.Reverse
	return nil
}

// narrowOrder spares the walk of OrderBy the keys that a condition of the same index rules out, as
// in a range of dates that is sorted by date. The walk then lists all records of that condition,
// and no others.
func (p *plan) narrowOrder() {
	o := &p.order
	for _, c := range p.conditions {
		if c.index != o.index || c.words != nil {
			continue
		}
		s, isOne := c.span.AsOneRange()
		if !isOne || !strings.HasPrefix(s.Prefix, o.span.Prefix) {
			continue
		}
		c.isWalked = true
		o.isNarrowed = true
		o.span.Prefix = s.Prefix
		o.span = o.span.NotBelow(s.From)
		if s.To != "" {
			o.span = o.span.Below(s.To)
		}
	}
}

// orderName tells apart the orders whose ranks do not compare, for the checksum of a cursor.
func (p *plan) orderName() string {
	o := &p.order
	switch {
	case o.kind == byOwnKey && p.merges:
		return p.from.OrderName() + " merged"
	case o.kind == byOwnKey:
		return p.from.OrderName()
	case o.kind == byIndex, o.kind == byWord:
		return o.index.OrderName()
	case o.kind == byID:
		return p.table.OrderName() + " by ID"
	}
	return p.table.OrderName() + " by function"
}

// isKeyless reports whether a rank has only an ID, and no key before it.
func isKeyless(rank string) bool { return strings.HasPrefix(rank, " ") }

// compare orders two ranks. With OrderBy and SortBy, records without a key come last, also in
// reverse.
func (o *ordering) compare(a, b string) int {
	isSorted := o.kind == byIndex || o.kind == byFunction
	if isSorted && isKeyless(a) != isKeyless(b) {
		if isKeyless(a) {
			return 1
		}
		return -1
	}
	if o.span.Reverse {
		return strings.Compare(b, a)
	}
	return strings.Compare(a, b)
}

// needsOnlyIDs reports whether the rank of a record follows from its ID.
func (o *ordering) needsOnlyIDs() bool {
	return o.kind == byID || (o.kind == byOwnKey && o.index == nil)
}

// ranksChange reports whether a write can move a record of the result to another place in it.
func (o *ordering) ranksChange() bool { return !o.needsOnlyIDs() && !o.repeats }

// ahead returns what the walk has to read behind a rank, which may be "".
func (o *ordering) ahead(rank string) table.Span {
	s := o.span
	switch {
	case rank == "":
		return s
	case o.kind == byIndex && isKeyless(rank):
		return s.Nothing()
	case s.Reverse:
		return s.Below(rank)
	case o.kind == byID:
		return s.NotBelow(rank + "\x01") // behind that ID under all prefixes
	default:
		return s.NotBelow(rank + "\x00")
	}
}

// rankAt returns the rank for which a key of the walk stands.
func (o *ordering) rankAt(place string) string {
	if o.kind == byID {
		return place[strings.LastIndexByte(place, ' '):]
	}
	return o.span.Rank(place)
}

// rankOfID returns the rank of a record in an order of IDs, or of one that has no key.
func (p *plan) rankOfID(id []byte) string {
	if p.order.kind == byOwnKey {
		return p.order.span.Rank(p.table.Keys.Stored(string(id)))
	}
	return " " + string(id)
}

// ranksOf returns the ranks of a record that qualifies. The next call overwrites them.
func (p *plan) ranksOf(rec *fetched) ([]string, error) {
	o := &p.order
	ranks := p.ranks[:0]
	rankOf := func(key []byte) string {
		return o.span.Rank(p.table.Keys.Place(string(key), string(rec.id)))
	}
	switch {
	case o.needsOnlyIDs():
	case o.kind == byFunction:
		if err := p.decode(rec); err != nil {
			return nil, err
		}
		key := p.Selection.order.key(p.value)
		if !key.IsNone() {
			text := key.Text[:min(len(key.Text), table.MaxKeySize)]
			ranks = append(ranks, text+" "+string(rec.id))
		}
	case o.kind == byWord:
		key, err := p.matchingKey(p.conditions[0], rec)
		if err != nil || key == nil {
			return nil, err
		}
		ranks = append(ranks, rankOf(key))
	case o.kind == byIndex:
		for _, key := range p.keysOf(o.index, rec) {
			if !table.HasPrefix(key, table.FirstPart(table.Key{Text: o.prefix})) {
				return nil, fmt.Errorf(
					"%w: the keys of %s do not begin with the prefix of OrderBy; "+
						"give OrderBy the zero Key, or an index whose keys do",
					kv.ErrInvalid, o.index.Title())
			}
			if len(ranks) == 0 && table.HasPrefix(key, o.prefix) {
				ranks = append(ranks, rankOf(key))
			}
		}
	default:
		for _, key := range p.keysOf(o.index, rec) {
			if p.admitsKey(p.conditions[0], key, rec.id) {
				ranks = append(ranks, rankOf(key))
			}
		}
		if o.takesFirst && len(ranks) > 1 {
			ranks = append(ranks[:0], slices.MinFunc(ranks, o.compare))
		}
	}
	if len(ranks) == 0 {
		ranks = append(ranks, p.rankOfID(rec.id))
	}
	p.ranks = ranks
	return ranks, nil
}

// stillHasRank reports whether a record that qualifies has the rank at which it was listed.
func (p *plan) stillHasRank(rec *fetched, at *ranked) (bool, error) {
	o := &p.order
	if o.needsOnlyIDs() {
		return true, nil
	}
	if at.place != "" && o.kind != byWord && !o.takesFirst { // that spares making the ranks
		key, _ := format.ParsePlace(at.place)
		return slices.ContainsFunc(p.keysOf(o.index, rec),
			func(has []byte) bool { return string(has) == key }), nil
	}
	ranks, err := p.ranksOf(rec)
	if err != nil {
		return false, err
	}
	if o.kind == byWord && len(ranks) > 0 && len(rec.raw) > table.LargeRecord {
		p.noteOnlyRank(at.id, ranks[0])
	}
	return slices.Contains(ranks, at.rank), nil
}

// noteOnlyRank spares the walk of a word's beginning from reading a large record again for each of
// its words. It may have thousands.
func (p *plan) noteOnlyRank(id, rank string) {
	if p.onlyRanks == nil || len(p.onlyRanks) == table.KeysAtOnce {
		p.onlyRanks = map[string]string{}
	}
	p.onlyRanks[id] = rank
}
