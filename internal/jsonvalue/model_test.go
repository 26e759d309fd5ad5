package jsonvalue

import (
	"encoding/json"
	"encoding/json/jsontext"
	jsonv2 "encoding/json/v2"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/hessonite/kv/internal/testing/property"
)

// These tests compare the package with the encoding/json that is installed.

type (
	masked   string // writes something else
	appended uint8  // writes a text, and cannot read it
	streamed struct{ cents int }
	// foreseen has a method that encoding/json may learn to call.
	foreseen int
)

func (masked) MarshalJSONTo(e *jsontext.Encoder) error { return e.WriteToken(jsontext.String("*")) }
func (appended) AppendText(b []byte) ([]byte, error)   { return append(b, "paid"...), nil }
func (foreseen) MarshalJSONNext()                      {}

func (s streamed) MarshalJSONTo(e *jsontext.Encoder) error { return jsonv2.MarshalEncode(e, s.cents) }

func (s *streamed) UnmarshalJSONFrom(d *jsontext.Decoder) error {
	return jsonv2.UnmarshalDecode(d, &s.cents)
}

// drawStruct returns a struct whose names often collide, with tags that are usual, odd or wrong.
func drawStruct(t *rapid.T, depth int) reflect.Type {
	names := []string{"", "", "", "", "A", "B", "x", "x y", "y'z", "'q'", "-"}
	options := []string{"embed", "embed", "omitempty", "omitzero", "string", "case:strict",
		"case:ignore", "inline", "unknown", "embed ", " embed", ""}
	var fields []reflect.StructField
	for _, name := range []string{"A", "B", "C"}[:rapid.IntRange(1, 3).Draw(t, "fields")] {
		tag := rapid.SliceOfN(rapid.SampledFrom(options), 0, 2).Draw(t, "options")
		tag = slices.Insert(tag, 0, rapid.SampledFrom(names).Draw(t, "name"))
		f := reflect.StructField{Name: name, Type: drawType(t, depth)}
		if text := strings.Join(tag, ","); text != "-" {
			f.Tag = reflect.StructTag("json:" + strconv.Quote(text))
		}
		isUnnamedStruct := f.Type.Kind() == reflect.Struct && f.Type.Name() == ""
		f.Anonymous = isUnnamedStruct && rapid.Bool().Draw(t, "anonymous")
		fields = append(fields, f)
	}
	return reflect.StructOf(fields)
}

func drawType(t *rapid.T, depth int) reflect.Type {
	leaves := []any{0, "", 0.0, []byte{}, [1]int{}, map[string]int{}, masked(""), appended(0),
		[]appended{}, streamed{}, foreseen(0)}
	choice := rapid.IntRange(0, 5).Draw(t, "shape")
	switch {
	case depth == 0 || choice < 2:
		return reflect.TypeOf(rapid.SampledFrom(leaves).Draw(t, "leaf"))
	case choice == 2:
		return reflect.PointerTo(drawStruct(t, depth-1))
	case choice == 3:
		return reflect.SliceOf(drawStruct(t, depth-1))
	}
	return drawStruct(t, depth-1)
}

// fill gives each part of a value a number of its own, so that nothing is omitted or mixed up.
func fill(v reflect.Value, last *int) {
	*last++
	switch kind := v.Kind(); {
	case v.Type() == reflect.TypeFor[streamed]():
		v.Set(reflect.ValueOf(streamed{*last}))
	case kind == reflect.Struct:
		for _, field := range v.Fields() {
			fill(field, last)
		}
	case kind == reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		fill(v.Elem(), last)
	case kind == reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		fill(v.Index(0), last)
	case kind == reflect.Array:
		fill(v.Index(0), last)
	case kind == reflect.Map:
		v.Set(reflect.ValueOf(map[string]int{"entry": *last}))
	case kind == reflect.String:
		v.SetString(fmt.Sprint("text", *last))
	default:
		v.Set(reflect.ValueOf(1 + *last%200).Convert(v.Type()))
	}
}

func TestModelAgreesWithEncodingJSON(t *testing.T) {
	property.Check(t, func(t *rapid.T) {
		for range 10 {
			of := drawStruct(t, 2)
			v, back := reflect.New(of), reflect.New(of)
			fill(v.Elem(), new(int))
			text, err := json.Marshal(v.Elem().Interface())
			if err != nil {
				t.Fatal(err)
			}
			err = json.Unmarshal(text, back.Interface())
			comesBack := err == nil && reflect.DeepEqual(v.Interface(), back.Interface())

			var types Types
			data, _, err := types.Marshal(v.Interface())
			if (err == nil) != comesBack || (err == nil && string(data) != string(text)) {
				t.Fatalf("%v is written as %s, and comes back: %t; got %s, %v",
					of, text, comesBack, data, err)
			}
			got := reflect.New(of)
			err = types.Unmarshal(text, got.Interface())
			if comesBack && (err != nil || !reflect.DeepEqual(got.Interface(), v.Interface())) {
				t.Fatalf("%v reads %s as %+v, %v", of, text, got.Elem(), err)
			}

			fields := FieldsOf(of)
			written := slices.Sorted(maps.Keys(fields.Held(text)))
			if want := slices.Sorted(maps.Keys(fields)); !slices.Equal(written, want) {
				t.Fatalf("%v is written as %s, with %q; the model has %q", of, text, written, want)
			}
		}
	})
}

func TestOnlyWellKnownTypesSkipTheRoundTrip(t *testing.T) {
	type usual struct {
		N int `json:"n,omitempty,string"`
	}
	type unusual struct {
		//lint:ignore SA5008 the option stands for one of a later Go
		N int `json:"n,later"`
	}
	for v, want := range map[any]bool{usual{}: true, unusual{}: false, one[foreseen]{}: false} {
		if got := new(Types).of(reflect.TypeOf(v)).plain; got != want {
			t.Errorf("%T is plain: %t", v, got)
		}
	}
}

func TestEmbeddedMapKnowsEachMember(t *testing.T) {
	type customer struct {
		Name   string
		Custom map[string]string `json:",embed"`
	}
	accepts(t, customer{"Ann", map[string]string{"dog": "Rex"}})
	refuses(t, customer{"Ann", map[string]string{"name": "Rex"}}, "field Name")
	m := new(Types).Misfit(reflect.TypeFor[customer](), []byte(`{"Name":"Ann","dog":"Rex"}`))
	if m.Unknown != nil || m.Missing != nil {
		t.Errorf("got %+v", m)
	}
}

func TestProbeFindsWhatWouldReadAsAnotherValue(t *testing.T) {
	tagged := func(v any, tag string) reflect.Type {
		return reflect.StructOf([]reflect.StructField{
			{Name: "V", Type: reflect.TypeOf(v), Tag: reflect.StructTag(`json:"` + tag + `"`)}})
	}
	entries := map[string]int{}
	for _, c := range []struct {
		old, next    reflect.Type
		fits, misfit string
	}{
		{holding(0.0), holding(float32(0)), `{"V":0.1}`, `{"V":1234567.89}`},
		{holding(0), holding(0.0), `{"V":9007199254740992}`, `{"V":9007199254740993}`},
		{holding(0), holding(float32(0)), `{"V":16777216}`, `{"V":-16777217}`},
		{holding([]int{}), holding([2]int{}), `{"V":[1,2,0]}`, `{"V":[1,2,3]}`},
		{holding([3]int{}), holding([2]int{}), `{"V":[1]}`, `{"V":[0,0,3]}`},
		{holding(map[string][]float64{}), holding(map[string][2]float32{}),
			`{"V":{"a":[1.5],"b":null}}`, `{"V":{"a":[1.5],"":[0,1e-60]}}`},
		{holding(""), tagged("", "v,case:strict"), `{"v":"a","V":""}`, `{"V":"a"}`},
		{holding(line{}), tagged(line{}, ",embed"), `{"V":{"Price":0}}`, `{"V":{"Price":1}}`},
		{holding(entries), tagged(entries, ",embed"), `{"V":{}}`, `{"V":{"a":1}}`},
		{tagged(entries, ",embed"), holding(entries), `{"V":{"a":1}}`, `{"a":1}`},
	} {
		p := NewProbe(doubtOf(c.old, c.next))
		if p == nil {
			t.Errorf("from %v to %v: got no probe", c.old, c.next)
			continue
		}
		if _, confirms := p.Examine([]byte(c.misfit)); !confirms {
			t.Errorf("from %v to %v: %s passes", c.old, c.next, c.misfit)
		}
		if e, confirms := p.Examine([]byte(c.fits)); confirms {
			t.Errorf("from %v to %v: %s got %+v", c.old, c.next, c.fits, e)
		}
	}
}
