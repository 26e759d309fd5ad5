package table

import (
	"fmt"
	"math/bits"
	"strings"
	"sync/atomic"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/table/format"
	"github.com/hessonite/kv/internal/table/keypart"
)

// This file refuses a key that finds nothing because its parts differ, in number or type, from
// those of all keys. It costs no request until a key looks wrong.
//
// The process learns the shape from the keys that it has written, read in Prepare, or found. A key
// is refused only if these all have one other shape.

// shape has the types of the parts of a key, with three bits each, and the first part lowest.
type shape uint64

const (
	noShape shape = 0
	mixed         = ^noShape // several shapes, or too many parts
)

// shapeOf returns the shape of a key. It ignores the amount that follows the key of a sum.
func shapeOf(key string) (s shape) {
	for shift := 0; ; shift += 3 {
		end := strings.IndexByte(key, '#') + 1
		if end == 0 {
			return s
		}
		if shift > 60 {
			return mixed
		}
		s |= shape(keypart.TypeOf(key[:end])+1) << shift
		key = key[end:]
	}
}

// union returns the shape of the keys that have one of two shapes.
func (s shape) union(other shape) shape {
	if s == other || s == noShape || other == noShape {
		return max(s, other)
	}
	return mixed
}

func (s shape) beginsWith(prefix shape) bool {
	parts := (bits.Len64(uint64(prefix)) + 2) / 3
	return s&(1<<(3*parts)-1) == prefix
}

func (s shape) String() string {
	if s == mixed {
		return "(many parts)"
	}
	var types []string
	for ; s != noShape; s >>= 3 {
		types = append(types, keypart.Type(s&7-1).String())
	}
	return "(" + strings.Join(types, ", ") + ")"
}

// KeyShapes knows the shape of the keys of a table, an index or a sum.
type KeyShapes struct {
	seen atomic.Uint64 // of the keys that this process has written, read in Prepare or found
}

// declare switches the checks off for a table with Options.MixedKeys.
func (k *KeyShapes) declare(isMixed bool) {
	if isMixed {
		k.seen.Store(uint64(mixed))
	}
}

// Note learns the shape of keys that exist.
func (k *KeyShapes) Note(keys ...string) {
	for _, key := range keys {
		s := shapeOf(key)
		for {
			old := shape(k.seen.Load())
			next := old.union(s)
			if next == old || k.seen.CompareAndSwap(uint64(old), uint64(next)) {
				break
			}
		}
	}
}

// rulesOut reports whether all keys have one shape, which a key lacks, or with which a prefix does
// not begin. A key that stands for none is no slip.
func (k *KeyShapes) rulesOut(key Key, isPrefix bool) bool {
	seen := shape(k.seen.Load())
	if seen == noShape || seen == mixed || key.IsNone() {
		return false
	}
	s := shapeOf(key.Text)
	fits := s == seen || (isPrefix && seen.beginsWith(s))
	return !fits
}

func wrongShapeError(from Keyed, key Key) error {
	return fmt.Errorf("%w: the key %.200s has the parts %s, but the keys of %s have %s; give it "+
		"those, or set Options.MixedKeys if the keys differ on purpose", kv.ErrInvalid,
		key.Quoted(), shapeOf(key.Text), from.Title(), shape(from.Types().Shapes.seen.Load()))
}

// NoteKey learns the shape of a key that a call has found. For one that it has not found, it fails
// if the key's shape is the reason.
func NoteKey(from Keyed, key Key, found bool) error {
	shapes := &from.Types().Shapes
	if found {
		shapes.Note(key.Text)
		return nil
	}
	if shapes.rulesOut(key, false) {
		return wrongShapeError(from, key)
	}
	return nil
}

// NoteKeys is NoteKey for several keys, of which those with a total were found.
func NoteKeys(from Keyed, keys []Key, found []Total) error {
	for _, total := range found {
		from.Types().Shapes.Note(total.Key.Text)
	}
	for _, key := range keys {
		if from.Types().Shapes.rulesOut(key, false) {
			return wrongShapeError(from, key)
		}
	}
	return nil
}

// CheckPrefixShape fails for a prefix that no key can begin with. If it looks so, the store has the
// last word.
func CheckPrefixShape(from Keyed, r kv.Reader, l format.Layout, prefix Key) error {
	if !from.Types().Shapes.rulesOut(prefix, true) {
		return nil
	}
	key, err := firstKey(from, Peek(r), Span{Prefix: l.Stored(prefix.Text)})
	if err != nil {
		return err
	}
	if key == "" {
		return wrongShapeError(from, prefix)
	}
	from.Types().Shapes.Note(key)
	return nil
}
