package format

import (
	"slices"
	"strconv"
	"strings"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
)

// This file has the listing $0 in the head of a record. It belongs to no index, and holds the
// record's rank, its dirty markers, and the two words of provenance.go, such as:
//
//	$0 #3 +fill-plan ~copy-street @1042 =
//
// v0.9 takes it for the listing of a dropped index, and leaves it out when it writes the record.

// The listing $0, and the first character of each of its words.
const (
	stateListing = "$0"
	rankSign     = '#'
	dueSign      = '+'
	changedSign  = '~'
	createdSign  = '@'
	// maintenanceSign is a whole word.
	maintenanceSign = '='
)

// Marker says that a process which does not name a migration has written a record after that
// migration had begun.
type Marker struct {
	Migration string
	// Due says that the migration's function must get the record, which is so after an insert.
	// Otherwise the record is changed, and the function may have had it before.
	Due bool
}

// Markers are the dirty markers of a record, sorted by their migrations. Records share these
// lists, so no method changes one.
type Markers []Marker

// Find returns the marker for a migration.
func (all Markers) Find(migration string) (_ Marker, found bool) {
	for _, m := range all {
		if m.Migration == migration {
			return m, true
		}
	}
	return Marker{}, false
}

// With returns the markers with m in place of any other for its migration.
func (all Markers) With(m Marker) Markers {
	next := append(all.Without(m.Migration), m)
	slices.SortFunc(next,
		func(a, b Marker) int { return strings.Compare(a.Migration, b.Migration) })
	return next
}

// Without returns the markers without the one for a migration.
func (all Markers) Without(migration string) (rest Markers) {
	for _, m := range all {
		if m.Migration != migration {
			rest = append(rest, m)
		}
	}
	return rest
}

// AllMarkers returns the prefix of the keys that find the marked records.
func (l Layout) AllMarkers() string { return l.Prefix + markersPart }

// Markers returns the prefix of the keys that find the records with a marker for a migration.
func (l Layout) Markers(migration string) string { return l.AllMarkers() + migration + "/" }

// Marker returns the key that exists while a record has a marker for a migration. It may outlive
// the marker, so the record decides.
func (l Layout) Marker(migration, id string) []byte {
	return l.inIndex(markersPart, migration, id, 0)
}

// appendState appends the listing $0, unless it would be empty.
func (r *Record) appendState(b []byte) []byte {
	if !r.HasRank && len(r.Markers) == 0 && r.Created == 0 && !r.IsMaintenance {
		return b
	}
	b = append(b, " "+stateListing...)
	if r.HasRank {
		b = strconv.AppendInt(append(b, ' ', rankSign), int64(r.Rank), 10)
	}
	for _, m := range r.Markers {
		sign := byte(changedSign)
		if m.Due {
			sign = dueSign
		}
		b = append(append(b, ' ', sign), m.Migration...)
	}
	if r.Created != 0 {
		b = strconv.AppendUint(append(b, ' ', createdSign), uint64(r.Created), 10)
	}
	if r.IsMaintenance {
		b = append(b, ' ', maintenanceSign)
	}
	return b
}

// stateSize returns how many bytes appendState appends.
func (r *Record) stateSize() int {
	var space [32]byte
	return len(r.appendState(space[:0]))
}

// decodeState takes in the listing $0 if the listings begin with it, and returns the others.
func (r *Record) decodeState(listings string) (rest string, more, valid bool) {
	word, rest, more := strings.Cut(listings, " ")
	if word != stateListing {
		return listings, true, true
	}
	for more && !strings.HasPrefix(rest, "$") {
		word, rest, more = strings.Cut(rest, " ")
		if !r.decodeStateWord(word) {
			return "", false, false
		}
	}
	return rest, more, true
}

// decodeStateWord takes in a word of the listing $0, and reports whether it is well formed.
func (r *Record) decodeStateWord(word string) bool {
	if word == "" {
		return false
	}
	sign, text := word[0], word[1:]
	switch sign {
	case rankSign:
		rank, err := strconv.Atoi(text)
		r.Rank = rank
		r.HasRank = true
		return err == nil && rank >= 0
	case dueSign, changedSign:
		r.Markers = r.Markers.With(Marker{Migration: text, Due: sign == dueSign})
		return IsName(text) && len(r.Markers) <= MaxIndexKeys
	case createdSign:
		lsn, err := strconv.ParseUint(text, 10, 64)
		r.Created = cluster.LSN(lsn)
		return err == nil
	case maintenanceSign:
		r.IsMaintenance = true
		return text == ""
	}
	return false
}

// writeMarkers makes the keys under AllMarkers match the markers of the next record.
func (c Change) writeMarkers(tx *kv.Tx) {
	var had Markers
	if c.Old != nil {
		had = c.Old.Markers
	}
	for _, m := range had {
		if _, stays := c.Next.Markers.Find(m.Migration); !stays {
			tx.Delete(c.Marker(m.Migration, c.Next.ID))
		}
	}
	for _, m := range c.Next.Markers {
		_, hasKey := had.Find(m.Migration)
		if !hasKey || c.Anew || !c.Old.Expires.Equal(c.Next.Expires) {
			tx.Set(c.Marker(m.Migration, c.Next.ID), nil, c.options(ClaimsOutlive)...)
		}
	}
}

// SetMarkers gives a stored record other markers, and changes nothing else. A full store takes
// that unless there are more.
func (l Layout) SetMarkers(tx *kv.Tx, old *Record, markers Markers) {
	next := *old
	next.Markers = markers
	c := Change{Layout: l, Old: old, Next: &next, Reserved: len(markers) <= len(old.Markers)}
	c.IsMaintenance = true
	c.setProvenance()
	c.writeMarkers(tx)
	tx.Set(l.Record(old.ID), l.Encode(&next), c.options(0)...)
}
