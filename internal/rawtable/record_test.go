package rawtable

import (
	"reflect"
	"testing"
)

// The tests of cmd/kvctl compare what this package writes with package kvtable.
func FuzzDecode(f *testing.F) {
	f.Add([]byte(`1 0 $1u ann@example.com# $2m !b42# !b43# $3 $ {"ID":"a $ b"}`))
	f.Add([]byte(`{"format":1,"indexes":[{"name":"a","number":1}]}`))
	f.Fuzz(func(t *testing.T, value []byte) {
		_, _ = DecodeSchema(value)
		if r, err := Decode(value); err == nil {
			if again, err := Decode(r.encode()); err != nil || !reflect.DeepEqual(r, again) {
				t.Fatalf("%+v became %+v: %v", r, again, err)
			}
		}
	})
}
