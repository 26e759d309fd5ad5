package jsonvalue

import (
	"bytes"
	"encoding/json/jsontext"
	"fmt"
	"iter"
	"reflect"
	"slices"
)

// This file finds the flaws of a JSON text. encoding/json lets them pass in a raw value, but other
// readers refuse the whole text, or the whole file that has it.

// IsSound reports whether a text is JSON without a flaw: a string that is not UTF-8 or has half of
// a surrogate pair, or a name that an object has twice.
func IsSound(data []byte) bool { return jsontext.Value(data).IsValid() }

// MayHaveFlaws reports whether the values of a type can keep a flaw, and write it again.
func (all *Types) MayHaveFlaws(t reflect.Type) bool { return !all.of(t).plain }

// AddedFlaw returns an error for the first flaw of a JSON text that none of some earlier texts has,
// wherever that may be in them.
func AddedFlaw(data []byte, earlier ...[]byte) error {
	if IsSound(data) {
		return nil
	}
	known := map[flaw]bool{}
	for f, d := range flawsOf(data) {
		for !known[f] && len(earlier) > 0 {
			for had := range flawsOf(earlier[len(earlier)-1]) {
				known[had] = true
			}
			earlier = earlier[:len(earlier)-1]
		}
		if known[f] {
			continue
		}
		if f.isRepeated {
			return fmt.Errorf("its JSON has the name %.200q twice", d.StackPointer())
		}
		return fmt.Errorf("its JSON has a string at %.200q that is not UTF-8, or has half of a "+
			`\u pair`, d.StackPointer())
	}
	return nil
}

type flaw struct {
	text       string // with U+FFFD for what is no character
	isRepeated bool
}

// flawsOf yields the flaws of a text as far as it is JSON, with the decoder that has just read them.
func flawsOf(data []byte) iter.Seq2[flaw, *jsontext.Decoder] {
	return func(yield func(flaw, *jsontext.Decoder) bool) {
		d := jsontext.NewDecoder(bytes.NewBuffer(slices.Clip(data)), likeV1)
		names := map[int]map[string]bool{} // of the open object at each depth
		for {
			if d.PeekKind() != '"' {
				token, err := d.ReadToken()
				if err != nil {
					return
				}
				if token.Kind() == '{' {
					names[d.StackDepth()] = map[string]bool{}
				}
				continue
			}
			quoted, err := d.ReadValue()
			if err != nil {
				return
			}
			text, err := jsontext.AppendUnquote(nil, quoted)
			if err != nil && !yield(flaw{text: string(text)}, d) {
				return
			}
			around, tokens := d.StackIndex(d.StackDepth())
			if around != '{' || tokens%2 == 0 {
				continue
			}
			had := names[d.StackDepth()]
			if had[string(text)] && !yield(flaw{string(text), true}, d) {
				return
			}
			had[string(text)] = true
		}
	}
}
