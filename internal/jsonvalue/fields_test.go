package jsonvalue

import (
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"testing"
	"time"
)

type (
	line struct {
		Price int
		Note  string `json:",omitempty"`
	}
	invoice struct {
		base
		*Billing
		Lines  []line
		Sizes  map[string]*line `json:"by.size,omitempty"`
		At     time.Time        `json:",omitzero"`
		Big    int64            `json:",string,omitempty"`
		Extra  any              `json:",omitempty"`
		Parent *invoice         `json:",omitempty"`
	}
	pointer *pointer
)

func TestFieldsOf(t *testing.T) {
	want := Fields{"": "struct", "id": "integer", "city": "string", "lines": "list",
		"lines[]": "struct", "lines[].price": "integer", "lines[].note": "string",
		"by%2esize": "map", "by%2esize{}": "struct", "by%2esize{}.price": "integer",
		"by%2esize{}.note": "string", "at": "string", "big": "string", "extra": "any", "parent": "@"}
	got := FieldsOf(reflect.TypeFor[*invoice]())
	if !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	for path, known := range map[string]bool{"id": true, "tax": false, "lines[].tax": false,
		"extra.a[].b": true, "parent.parent.id": true, "parent.tax": false, "id.a": false,
		"by%2esize.xl": true, "by%2esize{}.tax": false} {
		if got.Knows(path) != known {
			t.Errorf("Knows(%q) is not %t", path, known)
		}
	}
	for _, circle := range []reflect.Type{reflect.TypeFor[Loop](), reflect.TypeFor[pointer]()} {
		if got := FieldsOf(circle); len(got) > 2 {
			t.Errorf("%v has the fields %v", circle, got)
		}
	}
}

func TestCompare(t *testing.T) {
	type tagged struct {
		Price int    `json:"price_cents"`
		Note  string `json:"note"`
	}
	for _, c := range []struct {
		old, next any
		want      string // dropped, added, changed
	}{
		{one[[]line]{}, one[[]*tagged]{}, "{[v[].price] [v[].price_cents] []}"},
		{one[line]{}, struct{}{}, "{[v] [] []}"},
		{one[int]{}, one[string]{}, "{[] [] [v]}"},
		{one[float64]{}, one[int]{}, "{[] [] [v]}"},
		{one[line]{}, one[[]line]{}, "{[] [] [v]}"},
		{one[int32]{}, one[*float64]{}, "{[] [] []}"},
		{one[line]{}, one[json.RawMessage]{}, "{[] [] []}"},
		{one[line]{}, one[object]{}, "{[] [] []}"},
		{one[string]{}, one[path]{}, "{[] [] []}"},
	} {
		got := Compare(FieldsOf(reflect.TypeOf(c.old)), FieldsOf(reflect.TypeOf(c.next)))
		if fmt.Sprint(got) != c.want {
			t.Errorf("from %T to %T: got %v, want %s", c.old, c.next, got, c.want)
		}
	}
}

func TestMisfit(t *testing.T) {
	var types Types
	for text, want := range map[string]string{ // unknown, missing
		`{"id":1,"LINES":null,"Extra":{"a":1}}`:                     "{[] []}",
		`{"ID":1,"Lines":[],"Tax":0,"To":{"a":""},"Tags":[]}`:       "{[] []}",
		`{"Lines":[{"Price":1},{"Cents":5}],"To":{"a":1}}`:          "{[lines[].cents to] [id lines[].price]}",
		`{"ID":1,"Lines":[],"Parent":{"Lines":[],"Tax":1,"ID":2}}`:  "{[tax] []}",
		`{"ID":1,"Lines":[],"by.size":{"xl":{"Price":1,"a":true}}}`: "{[by%2esize{}.a] []}",
	} {
		got := types.Misfit(reflect.TypeFor[invoice](), []byte(text))
		if fmt.Sprint(got) != want {
			t.Errorf("%s: got %v, want %s", text, got, want)
		}
		unknown, err := types.UnmarshalKnown([]byte(text), new(invoice))
		if err != nil || !slices.Equal(unknown, got.Unknown) {
			t.Errorf("%s: UnmarshalKnown got %q, %v", text, unknown, err)
		}
	}
	var v line
	unknown, err := types.UnmarshalKnown([]byte(`{"Tax":2,"price":1}`), &v)
	if v.Price != 1 || !slices.Equal(unknown, []string{"tax"}) || err != nil {
		t.Errorf("a plain type got %v, %q, %v", v, unknown, err)
	}
	if _, err := types.UnmarshalKnown([]byte(`{} x`), new(invoice)); err == nil {
		t.Error("a text with a tail got no error")
	}
}

func FuzzMisfit(f *testing.F) {
	f.Add(`{"":{"":1},"lines[]":1,"Parent":{"a.b":[1]}}`)
	f.Fuzz(func(t *testing.T, text string) {
		of := reflect.TypeFor[invoice]()
		for _, path := range new(Types).Misfit(of, []byte(text)).Unknown {
			if FieldsOf(of).Knows(path) {
				t.Errorf("%q is both unknown and known", path)
			}
		}
	})
}

func TestUnexportedFieldThatHoldsDataIsRefused(t *testing.T) {
	type account struct {
		ID    int
		hash  string
		roles []string
		cache any `json:"-"`
	}
	type MessageState struct{ info *int }
	type message struct {
		state     MessageState
		sizeCache int32
		Name      string
	}
	const why = "field hash: it holds data but is not exported"
	lossy := account{hash: "x"}
	refuses(t, lossy, why)
	refuses(t, map[string][]*account{"a": {nil, &lossy}}, why)
	refuses(t, struct{ account }{lossy}, why)
	refuses(t, object{"a": lossy}, why)
	accepts(t, account{roles: []string{}, cache: 1})
	accepts(t, &message{MessageState{new(int)}, 7, "ann"})
}
