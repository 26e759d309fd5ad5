package repair

import (
	"bytes"
	"maps"
	"math"
	"slices"

	"github.com/dgraph-io/badger/v4/y"

	"github.com/hessonite/kv/internal/storage/badger/layout"
)

// lostBlock is what the index of a table says about a damaged block.
type lostBlock struct {
	table      uint64
	level      int
	maxVersion uint64   // of the table
	filter     y.Filter // of the table
	// from and to bound the block's entries, and end with versions. to is behind the last entry, or
	// nil if no bound is known.
	from, to []byte
}

// writeAheadLevel is the level of versions in write-ahead logs, which are newer than all tables.
const writeAheadLevel = -1

// survivor is a version of a key that can still be read.
type survivor struct {
	version uint64
	level   int
	isLive  bool // it is neither a deletion marker nor a tombstone
}

// survivors holds the versions of the keys that lost blocks may have had, by key.
type survivors map[string][]survivor

// newest returns the newest version of a key up to a limit, or the zero value if there is none.
func (s survivors) newest(key []byte, limit uint64) (found survivor) {
	for _, v := range s[string(key)] {
		if v.version <= limit && v.version > found.version {
			found = v
		}
	}
	return found
}

// tableMayHave reports whether the block's table may have had a key.
func (b *lostBlock) tableMayHave(key []byte) bool {
	return len(b.filter) == 0 || b.filter.MayContain(y.Hash(key))
}

// mayHave reports whether the block may have had a version of a key above one number, and up to
// another. A table has the versions of a key in descending order.
func (b *lostBlock) mayHave(key []byte, above, upTo uint64) bool {
	upTo = min(upTo, b.maxVersion)
	return above < upTo &&
		y.CompareKeys(y.KeyWithTs(key, above+1), b.from) >= 0 &&
		(b.to == nil || y.CompareKeys(y.KeyWithTs(key, upTo), b.to) < 0) &&
		b.tableMayHave(key)
}

// mayHaveReplaced reports whether the block may have had a later version of a key than v, up to a
// limit. The versions on a level are later than those on the levels below it.
func (b *lostBlock) mayHaveReplaced(key []byte, v survivor, upTo uint64) bool {
	isAbove := v.version > 0 && v.level < b.level
	return !isAbove && b.mayHave(key, v.version, upTo)
}

// overlaps reports whether the block may have had keys between two others, both of which count.
// These have no versions, and last may be nil.
func (b *lostBlock) overlaps(first, last []byte) bool {
	return (b.to == nil || bytes.Compare(first, y.ParseKey(b.to)) <= 0) &&
		(last == nil || bytes.Compare(last, y.ParseKey(b.from)) >= 0)
}

// placeMarkers hides each version that a lost block may have replaced, behind a deletion marker
// with the next version. It hides all such versions and not only the newest, because a recovery
// reads an earlier state of the database.
func (p *Plan) placeMarkers(found survivors) {
	for _, name := range slices.Sorted(maps.Keys(found)) {
		key := []byte(name)
		if key[0] == layout.MetaPrefix {
			continue // checkOwnKeys has made sure that the engine reads no outdated one
		}
		newest := found.newest(key, math.MaxUint64)
		for _, v := range found[name] {
			i := slices.IndexFunc(p.lost, func(b *lostBlock) bool {
				return b.mayHaveReplaced(key, v, math.MaxUint64)
			})
			if i < 0 || found.newest(key, v.version+1).version > v.version {
				continue
			}
			id := p.lost[i].table
			p.markers[id] = append(p.markers[id], y.KeyWithTs(key, v.version+1))
			if v == newest && v.isLive && key[0] != layout.IndexPrefix && !layout.IsHidden(key) {
				p.Outdated = append(p.Outdated, name[layout.SlotSize:])
			}
		}
	}
	p.Outdated = slices.Compact(p.Outdated)
}

// checkOwnKeys refuses the repair if a lost block may have had one of the engine's own records, as
// Open reads them. An older one would describe other data, and could bring emptied shards back.
func (p *Plan) checkOwnKeys(found survivors) error {
	for _, key := range p.OwnKeys {
		newest := found.newest(key, p.OpensAt)
		for _, b := range p.lost {
			if b.mayHaveReplaced(key, newest, p.OpensAt) || p.mayHaveLostPart(b, key, newest) {
				return refusal("a damaged block of table %d may have held the store's own "+
					"record %q", b.table, key[1:])
			}
		}
	}
	return nil
}

// mayHaveLostPart reports whether a block may have had a part of the value of v. The parts have the
// version of their key.
func (p *Plan) mayHaveLostPart(b *lostBlock, key []byte, v survivor) bool {
	if v.version == 0 || v.level < b.level {
		return false
	}
	for n := range math.MaxUint8 {
		part := p.PartKey(key, byte(n))
		if !b.tableMayHave(part) {
			return false
		}
		if b.mayHave(part, v.version-1, v.version) {
			return true
		}
	}
	return false
}
