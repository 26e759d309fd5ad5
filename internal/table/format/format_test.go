package format

import (
	"reflect"
	"slices"
	"testing"
)

// The tests of kvtable and internal/kvctl have the golden files, and check what is written.

func FuzzRecord(f *testing.F) {
	f.Add("a#", []byte(`1 2 $1u a# $2m !b42# b# $ {"ID":"a $ b"}`))
	f.Add("{a|2#}b#", []byte(`2 0 $1 a#-17 $3 $ {}`))
	f.Fuzz(func(t *testing.T, id string, value []byte) {
		key := []byte(Root + "t/r/" + id)
		l, _ := Locate(key)
		r, err := l.DecodeValue(key, value)
		if err != nil {
			return
		}
		for _, x := range r.Indexed {
			x.Amounts(func(string, int64) bool { return true })
		}
		back, err := l.DecodeValue(l.Record(r.ID), l.Encode(r))
		if err != nil || !reflect.DeepEqual(r, back) {
			t.Fatalf("%q is %+v, and comes back as %+v: %v", value, r, back, err)
		}
	})
}

func FuzzSchema(f *testing.F) {
	f.Add([]byte(`{"format":1,"indexes":[{"name":"a","number":1}]}`))
	f.Add([]byte(`{"format":1,"partitioned":true}`))
	f.Add([]byte(`{"format":2,"indexes":[{"name":"a","number":1,"sum":true}],"marked":[1]}`))
	f.Add([]byte(`{"format":2,"indexes":[{"name":"a","number":1,"sum":true,"multi":true}]}`))
	f.Add([]byte(`{"format":4}`))
	f.Fuzz(func(t *testing.T, value []byte) {
		s, err := DecodeSchema(value)
		multi := slices.ContainsFunc(s.Indexes, func(x Index) bool { return x.Multi && x.Kept() })
		if err == nil && (s.Format > 3 || s.Format < 3 && multi ||
			s.Format < 2 && (s.Partitioned || s.HasSum())) {
			t.Fatalf("%q is accepted as %+v", value, s)
		}
	})
}
