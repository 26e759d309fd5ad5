package format

import (
	"bytes"
	"slices"
	"testing"
)

// Whatever DecodeInto accepts, Raw reads in the same way.
func FuzzRaw(f *testing.F) {
	f.Add([]byte(`1 2 $1u a# $2m !b42# b# $12um c$d# $3 $ {"ID":"a $ b $4 c#"}`))
	f.Add([]byte(`1 0 $ {}`))
	f.Add([]byte(`2 0 $1 a# $ {}`))
	f.Add([]byte(`1 0 $1 a#`))
	f.Fuzz(func(t *testing.T, value []byte) {
		var r Record
		raw, _ := Layout{}.Raw(value)
		version, data, err := raw.Value()
		raw.In(1)
		if (Layout{}).DecodeInto(&r, value) != nil {
			whole := bytes.HasPrefix(value, []byte("1 ")) && bytes.Contains(value, []byte(" $ "))
			if err == nil && !whole {
				t.Fatalf("%q is accepted", value)
			}
			return
		}
		if err != nil || version != r.Version || !bytes.Equal(data, r.Data) {
			t.Fatalf("%q has the value %d %q, %v; want %+v", value, version, data, err, r)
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
			if got.Marked != want.Marked || !slices.Equal(keys, want.Keys) {
				t.Fatalf("%q has %+v in index %d, want %+v", value, got, number, want)
			}
		}
	})
}
