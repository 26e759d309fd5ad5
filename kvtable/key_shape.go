package kvtable

import (
	"fmt"
	"math/bits"
	"reflect"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/keypart"
	"github.com/hessonite/kv/internal/tableformat"
)

// This file refuses a key that finds nothing because its parts differ, in number or type, from those
// of all keys. It costs no request until a key looks wrong.
//
// The process learns the shape from the keys that it has written, read in Prepare, or found. A key
// is refused only if these all have one other shape, which the function also gives to three made-up
// values.

// shape has the types of the parts of a key, with three bits each, and the first part lowest.
type shape uint64

const (
	noShape shape = 0
	mixed         = ^noShape // several shapes, or too many parts
)

// shapeOf ignores the amount that follows the key of a sum.
func shapeOf(key string) (s shape) {
	for shift := 0; ; shift += 3 {
		end := strings.IndexByte(key, '#') + 1
		if end == 0 {
			return s
		} else if shift > 60 {
			return mixed
		}
		s |= shape(keypart.TypeOf(key[:end])+1) << shift
		key = key[end:]
	}
}

// and returns the shape of the keys that have one of two shapes.
func (s shape) and(other shape) shape {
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

// keyShapes knows the shape of the keys of a table, an index or a sum.
type keyShapes struct {
	seen atomic.Uint64 // of the keys that this process has written, read in Prepare or found
	// declared is that of the keys which the function gives to some made-up values. It spares a
	// function with several shapes, of which the table has only one so far.
	declared func() shape
}

// declare takes the function that returns the keys of a value of some type.
func (k *keyShapes) declare(of reflect.Type, keys keysFunc, isMixed bool) {
	if isMixed {
		k.seen.Store(uint64(mixed))
	}
	k.declared = sync.OnceValue(func() (s shape) {
		for size := range 3 {
			s = s.and(shapeFor(of, size, keys))
		}
		return s
	})
}

func shapeFor(of reflect.Type, size int, keys keysFunc) (s shape) {
	if of.Kind() == reflect.Interface { // no value of it can be made up
		return noShape
	}
	defer func() { _ = recover() }() // the function need not take such a value
	for _, key := range keys(nil, madeUp(of, size, 5).Addr().Interface()) {
		s = s.and(shapeOf(key))
	}
	return s
}

// madeUp returns a value whose numbers and lists have a size, down to some depth. For the size 0,
// that is the zero value.
func madeUp(of reflect.Type, size, depth int) reflect.Value {
	v := reflect.New(of).Elem()
	switch kind := of.Kind(); {
	case size == 0 || depth == 0:
	case of == reflect.TypeFor[time.Time]():
		v.Set(reflect.ValueOf(time.Unix(int64(size), 0)))
	case v.CanInt(), v.CanUint(), v.CanFloat():
		v.Set(reflect.ValueOf(size).Convert(of))
	case kind == reflect.Bool:
		v.SetBool(size == 1)
	case kind == reflect.String && size == 1:
		v.SetString("1")
	case kind == reflect.String:
		v.SetString("1/1.1:1,1-1_1@1|1 1") // for a function that splits a path or an address
	case kind == reflect.Pointer:
		v.Set(madeUp(of.Elem(), size, depth-1).Addr())
	case kind == reflect.Array && v.Len() > 0:
		v.Index(0).Set(madeUp(of.Elem(), size, depth-1))
	case kind == reflect.Slice:
		for range size {
			v.Set(reflect.Append(v, madeUp(of.Elem(), size, depth-1)))
		}
	case kind == reflect.Struct:
		for _, field := range v.Fields() {
			if field.CanSet() {
				field.Set(madeUp(field.Type(), size, depth-1))
			}
		}
	}
	return v
}

func (k *keyShapes) note(keys ...string) {
	for _, key := range keys {
		for s := shapeOf(key); ; {
			old := shape(k.seen.Load())
			if next := old.and(s); next == old || k.seen.CompareAndSwap(uint64(old), uint64(next)) {
				break
			}
		}
	}
}

// rulesOut reports whether all keys have one shape, which a key lacks, or with which a prefix does
// not begin. A key that stands for none is no slip.
func (k *keyShapes) rulesOut(key Key, isPrefix bool) bool {
	seen, s := shape(k.seen.Load()), shapeOf(key.text)
	if seen == noShape || seen == mixed || key.isNone() || s == seen ||
		isPrefix && seen.beginsWith(s) {
		return false
	}
	return k.declared() == seen
}

func wrongShape(from keyed, key Key) error {
	return fmt.Errorf("%w: the key %.200s has the parts %s, but the keys of %s have %s; give it "+
		"those, or set Options.MixedKeys if the keys differ on purpose", kv.ErrInvalid,
		key.quoted(), shapeOf(key.text), from.title(), from.types().shapes.declared())
}

// noteKey is for a key that a call has looked for. It fails if that could not have been found.
func noteKey(from keyed, key Key, found bool) error {
	shapes := &from.types().shapes
	if found {
		shapes.note(key.text)
	} else if shapes.rulesOut(key, false) {
		return wrongShape(from, key)
	}
	return nil
}

// noteKeys is noteKey for several keys, of which those in a map were found.
func noteKeys(from keyed, keys []Key, found map[Key]Total) error {
	for key := range found {
		from.types().shapes.note(key.text)
	}
	for _, key := range keys {
		if from.types().shapes.rulesOut(key, false) {
			return wrongShape(from, key)
		}
	}
	return nil
}

// checkPrefixShape fails for a prefix that no key can begin with. If it looks so, the store has the
// last word.
func checkPrefixShape(from keyed, r kv.Reader, l tableformat.Layout, prefix Key) error {
	if !from.types().shapes.rulesOut(prefix, true) {
		return nil
	}
	key, err := firstKey(from, peek(r), span{prefix: l.Stored(prefix.text)})
	if err == nil && key == "" {
		return wrongShape(from, prefix)
	}
	from.types().shapes.note(key)
	return err
}
