package kvcache

import (
	"bytes"
	"encoding/json"
	"fmt"
	"reflect"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/jsonvalue"
)

// codec converts values for the store. encoding/json leaves out what it cannot carry, and ignores
// what does not fit, both without an error. So the codec checks the default encoding on both ways.
// With Encode or Decode, that is up to the user.
type codec[V any] struct {
	marshal   func(V) ([]byte, error)
	unmarshal func([]byte) (V, error)
	shape     uint64 // of V; zero with Encode or Decode
	types     *jsonvalue.Types
}

func newCodec[V any](o Options[V]) codec[V] {
	c := codec[V]{marshal: o.Encode, unmarshal: o.Decode}
	if o.Encode == nil && o.Decode == nil {
		c.shape = shapeOf(reflect.TypeFor[V]())
		c.types = new(jsonvalue.Types)
	}
	if o.Encode == nil {
		c.marshal = func(v V) ([]byte, error) { return json.Marshal(v) }
	}
	if o.Decode == nil {
		c.unmarshal = func(b []byte) (v V, err error) {
			err = json.Unmarshal(b, &v)
			return v, err
		}
	}
	return c
}

// encode fails if a hit would return another value than v.
func (c *codec[V]) encode(v V) ([]byte, error) {
	b, err := c.marshal(v)
	if err != nil || c.shape == 0 {
		return b, err
	}
	const advice = "set Options.Encode and Decode, or tag the field `json:\"-\" kv:\"-\"`"
	back, err := c.unmarshal(b)
	if err != nil {
		return nil, fmt.Errorf("%w: JSON cannot carry a %v (%w); %s",
			kv.ErrInvalid, reflect.TypeFor[V](), err, advice)
	}
	if reflect.DeepEqual(v, back) {
		return b, nil
	}
	before, after := reflect.ValueOf(&v).Elem(), reflect.ValueOf(&back).Elem()
	if err := c.types.CheckHidden(before, after); err != nil {
		return nil, fmt.Errorf("%w: a cached %v: %w", kv.ErrInvalid, reflect.TypeFor[V](), err)
	}
	if path, lost := lostIn(before, after); lost {
		return nil, fmt.Errorf("%w: JSON does not bring back (%v)%s as it was loaded; %s",
			kv.ErrInvalid, reflect.TypeFor[V](), path, advice)
	}
	return b, nil
}

// decode returns the value of an entry, unless that was written for another type.
func (c *codec[V]) decode(e entry) (v V, ok bool) {
	if c.shape != 0 && e.tag != tagValue && e.shape != c.shape {
		return v, false
	}
	v, err := c.unmarshal(e.value)
	if err != nil || c.shape == 0 || e.tag != tagValue {
		return v, err == nil
	}
	// The entry names no shape. If a field has come or gone, the value encodes differently now.
	again, err := c.marshal(v)
	return v, err == nil && bytes.Equal(again, e.value)
}
