package vlog

import (
	"slices"
	"testing"
)

func FuzzEnds(f *testing.F) {
	f.Add(EncodeEnds(7, nil))
	f.Add(EncodeEnds(7, []End{{1, 2}, {1 << 30, 1 << 60}}))
	f.Fuzz(func(t *testing.T, b []byte) {
		ends := DecodeEnds(7, b)
		if again := DecodeEnds(7, EncodeEnds(7, ends)); !slices.Equal(again, ends) {
			t.Fatalf("%v became %v", ends, again)
		}
		if DecodeEnds(8, EncodeEnds(7, []End{{1, 2}})) != nil {
			t.Fatal("the ends of another content")
		}
	})
}
