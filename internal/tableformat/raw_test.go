package tableformat

import (
	"bytes"
	"slices"
	"testing"
)

// Whatever DecodeInto accepts, Split reads in the same way.
func FuzzRaw(f *testing.F) {
	f.Add([]byte(`1 2 $1u a# $2m !b42# b# $12um c$d# $3 $ {"ID":"a $ b $4 c#"}`))
	f.Add([]byte(`1 0 $ {}`))
	f.Add([]byte(`2 0 $1 a# $ {}`))
	f.Add([]byte(`1 0 $1 a#`))
	f.Fuzz(func(t *testing.T, value []byte) {
		var r Record
		raw, err := Layout{}.Split(value)
		raw.In(1).Has("")
		if (Layout{}).DecodeInto(&r, value) != nil {
			whole := bytes.HasPrefix(value, []byte("1 ")) && bytes.Contains(value, []byte(" $ "))
			if err == nil && !whole {
				t.Fatalf("%q is accepted", value)
			}
			return
		}
		if err != nil || raw.Version != r.Version || !bytes.Equal(raw.Data, r.Data) {
			t.Fatalf("%q is split into %+v, %v; want %+v", value, raw, err, r)
		}
		for number := range 14 {
			got, want := raw.In(number), r.In(number)
			if got.Found != (want != nil) {
				t.Fatalf("%q has %+v in index %d, want %+v", value, got, number, want)
			} else if want == nil {
				want = new(Listing)
			}
			var keys []string
			for key := range got.Keys() {
				keys = append(keys, string(key))
			}
			lacks := func(key string) bool { return !got.Has(key) || !got.HasPrefix(key[:1]) }
			if got.Marked != want.Marked || !slices.Equal(keys, want.Keys) ||
				slices.ContainsFunc(keys, lacks) || got.Has("") || got.HasPrefix(" ") {
				t.Fatalf("%q has %+v in index %d, want %+v", value, got, number, want)
			}
		}
	})
}
