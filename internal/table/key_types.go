package table

import (
	"fmt"
	"math/bits"
	"strings"
	"sync"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/table/format"
	"github.com/hessonite/kv/internal/table/keypart"
)

// This file refuses a bound whose part has another type than the keys have there. Parts sort by
// their type first, so such a bound would select all keys or none, whatever its value is.

// SeenTypes remembers which types the keys of a table or an index have had.
type SeenTypes struct {
	mu sync.Mutex
	at []uint8 // for each part of a key, a bit for each keypart.Type

	Shapes KeyShapes
}

// note learns the shape of a key that exists, and the type of each part.
func (s *SeenTypes) note(key string) {
	s.Shapes.Note(key)
	s.mu.Lock()
	defer s.mu.Unlock()
	for i, part := range keypart.Split(key) {
		if i == len(s.at) {
			s.at = append(s.at, 0)
		}
		s.at[i] |= 1 << keypart.TypeOf(part)
	}
}

// allows reports whether part i needs no check, because keys had its type there, or several types.
func (s *SeenTypes) allows(i int, part string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if i >= len(s.at) {
		return false
	}
	hadType := s.at[i]&(1<<keypart.TypeOf(part)) != 0
	hadSeveral := bits.OnesCount8(s.at[i]) > 1
	return hadType || hadSeveral
}

// checkBounds checks the parts that the bounds of a query add to its Prefix.
func (t *Table) checkBounds(from Keyed, r kv.Reader, q Query) error {
	bounds := []string{q.From.Text, q.To.Text}
	for _, rest := range []Key{q.Since, q.Until} {
		if !rest.IsZero() {
			bounds = append(bounds, q.Prefix.Text+rest.Text)
		}
	}
	if q.StartsWith != "" {
		bounds = append(bounds, q.Prefix.with(q.StartsWith).Text)
	}
	for _, bound := range bounds {
		if bound == "" || q.AnyType {
			continue
		}
		known := len(keypart.Split(q.Prefix.Text))
		if err := t.checkParts(from, r, keypart.Split(bound), known); err != nil {
			return err
		}
	}
	return nil
}

// checkParts checks the parts of a key from number first on. It begins with the last: if keys begin
// with the parts before it, those are right too. So it mostly asks only the key's own partition.
func (t *Table) checkParts(from Keyed, r kv.Reader, parts []string, first int) error {
	seen := from.Types()
	for first < len(parts) && seen.allows(first, parts[first]) {
		first++
	}
	r = Peek(r)
	for i := len(parts) - 1; i >= first; i-- {
		before := strings.Join(parts[:i], "")
		// The parts of one type sort together, so the first key and the last tell all types.
		s := Span{Prefix: t.Keys.Stored(before), From: t.Keys.Stored(before + keypart.Lowest)}
		var found []string
		for _, reverse := range []bool{false, true} {
			s.Reverse = reverse
			key, err := firstKey(from, r, s)
			if err != nil {
				return err
			}
			found = keypart.Split(key)
			if len(found) <= i {
				break
			}
			seen.note(key)
			if seen.allows(i, parts[i]) {
				return nil
			}
		}
		if len(found) > i {
			return fmt.Errorf("%w: part %d of %s has the type %s, but the keys of %s have %s "+
				"there; set Query.AnyType if they mix types on purpose", kv.ErrInvalid, i+1,
				Key{strings.Join(parts, "")}.Quoted(), keypart.TypeOf(parts[i]), from.Title(),
				keypart.TypeOf(found[i]))
		}
	}
	return nil
}

// CheckRests is checkBounds for a query of several prefixes. One that has keys stands for all.
func (t *Table) CheckRests(from Keyed, r kv.Reader, q Query, among PrefixSet) error {
	prefix := keypart.Split(keypart.Untagged(among[0]))
	rests := []Key{q.Since, q.Until}
	if q.StartsWith != "" {
		rests = append(rests, NewKey(q.StartsWith))
	}
	known := true
	for _, rest := range rests {
		for i, part := range keypart.Split(rest.Text) {
			known = known && from.Types().allows(len(prefix)+i, part)
		}
	}
	if known || q.AnyType {
		return nil
	}
	r = Peek(r)
	place, err := from.First(r, Span{Among: among})
	if err != nil {
		return err
	}
	if place == "" {
		return nil
	}
	q.Prefix = Key{keypart.Untagged(among.Of(place))}
	return t.checkBounds(from, r, q)
}

// CheckPrefix checks the Prefix of DeleteAll, which would otherwise delete nothing in silence.
func (t *Table) CheckPrefix(from Keyed, r kv.Reader, q Query) error {
	if q.Prefix.IsZero() || q.AnyType {
		return nil
	}
	key, err := firstKey(from, r, Span{Prefix: t.Keys.Stored(q.Prefix.Text)})
	if err != nil {
		return err
	}
	if key != "" {
		from.Types().note(key)
		return nil
	}
	return t.checkParts(from, r, keypart.Split(q.Prefix.Text), 0)
}

// firstKey returns the first key in a span, or "".
func firstKey(from Keyed, r kv.Reader, s Span) (string, error) {
	place, err := from.First(r, s)
	if err != nil {
		return "", err
	}
	key, _ := format.ParsePlace(place)
	return key, nil
}
