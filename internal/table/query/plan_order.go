package query

import (
	"fmt"
	"slices"
	"strings"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/table"
	"github.com/hessonite/kv/internal/table/format"
)

// orderKind says what the rank of a record is. A cursor holds a rank, so that must not change.
type orderKind uint8

const (
	byOwnKey   orderKind = iota // span.rank of its place in the selection's table or index
	byWord                      // span.rank of the place of its first word that matches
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

func (p *plan) chooseOrder(q table.Query) (err error) {
	first, by, o := p.conditions[0], p.Selection.order, &p.order
	switch {
	case by.key != nil:
		o.kind = byFunction
	case by.index != nil:
		o.kind, o.prefix = byIndex, by.prefix.Text
		o.span, err = p.table.SpanOf(by.index, p.r, table.Query{Prefix: by.prefix, AnyType: q.AnyType})
		o.index = p.use(by.index, o.span.Home())
		p.narrowOrder()
	case first.words != nil:
		o.index = first.index
		o.kind, o.span = first.words.order(p.table.Keys)
	case p.from == nil:
		o.kind = byID
	default:
		o.index, o.span = first.index, first.span
		first.isWalked = true
		o.repeats = p.repeats && (p.isWhole() || p.skipped != nil)
		o.takesFirst = p.repeats && !o.repeats
	}
	o.span.Reverse = q.Reverse
	return err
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
		c.isWalked, o.isNarrowed = true, true
		o.span.Prefix = s.Prefix
		o.span = o.span.NotBelow(s.From)
		if s.To != "" {
			o.span = o.span.Below(s.To)
		}
	}
}

// orderName tells apart the orders whose ranks do not compare, for the checksum of a cursor.
func (p *plan) orderName() string {
	switch o := &p.order; {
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

func isKeyless(rank string) bool { return strings.HasPrefix(rank, " ") }

func (o *ordering) compare(a, b string) int {
	if o.kind >= byIndex && isKeyless(a) != isKeyless(b) {
		if isKeyless(a) {
			return 1
		}
		return -1
	} else if o.span.Reverse {
		return strings.Compare(b, a)
	}
	return strings.Compare(a, b)
}

// needsOnlyIDs reports whether the rank of a record follows from its ID.
func (o *ordering) needsOnlyIDs() bool {
	return o.kind == byID || o.kind == byOwnKey && o.index == nil
}

// ranksChange reports whether a write can move a record of the result to another place in it.
func (o *ordering) ranksChange() bool { return !o.needsOnlyIDs() && !o.repeats }

// ahead returns what the walk has to read behind a rank, which may be "".
func (o *ordering) ahead(rank string) table.Span {
	switch s := o.span; {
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

// rankOfID is for a record whose ID says all, or which has no key.
func (p *plan) rankOfID(id []byte) string {
	if p.order.kind == byOwnKey {
		return p.order.span.Rank(p.table.Keys.Stored(string(id)))
	}
	return " " + string(id)
}

// ranksOf returns the ranks of a record that qualifies. The next call overwrites them.
func (p *plan) ranksOf(rec *fetched) ([]string, error) {
	o, ranks := &p.order, p.ranks[:0]
	rankOf := func(key []byte) string {
		return o.span.Rank(p.table.Keys.Place(string(key), string(rec.id)))
	}
	switch {
	case o.needsOnlyIDs():
	case o.kind == byFunction:
		if err := p.decode(rec); err != nil {
			return nil, err
		} else if key := p.Selection.order.key(p.value); !key.IsNone() {
			ranks = append(ranks, key.Text[:min(len(key.Text), table.MaxKeySize)]+" "+string(rec.id))
		}
	case o.kind == byWord:
		key, err := p.matchingKey(p.conditions[0], rec)
		if key == nil {
			return nil, err
		}
		ranks = append(ranks, rankOf(key))
	case o.kind == byIndex:
		for _, key := range p.keysOf(o.index, rec) {
			if !table.HasPrefix(key, table.FirstPart(table.Key{Text: o.prefix})) {
				return nil, fmt.Errorf("%w: the keys of %s do not begin with the prefix of OrderBy; "+
					"give OrderBy the zero Key, or an index whose keys do", kv.ErrInvalid, o.index.Title())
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

// stillHas reports whether a record that qualifies has the rank at which it was listed.
func (p *plan) stillHas(rec *fetched, at *ranked) (bool, error) {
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
	if o.kind == byWord && len(ranks) > 0 && len(rec.raw) > table.LargeRecord {
		p.noteOnlyRank(at.id, ranks[0])
	}
	return slices.Contains(ranks, at.rank), err
}

// noteOnlyRank spares the walk of a word's beginning from reading a large record again for each of
// its words. It may have thousands.
func (p *plan) noteOnlyRank(id, rank string) {
	if p.onlyRanks == nil || len(p.onlyRanks) == table.KeysAtOnce {
		p.onlyRanks = map[string]string{}
	}
	p.onlyRanks[id] = rank
}
