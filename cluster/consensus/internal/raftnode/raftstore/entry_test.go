package raftstore

import (
	"errors"
	"reflect"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

func FuzzEntry(f *testing.F) {
	f.Add(EncodeEntry(&raft.Log{Index: 1, Term: 2, Data: []byte("d"), Extensions: []byte("e"),
		AppendedAt: time.Unix(1, 2)}))
	f.Fuzz(func(t *testing.T, b []byte) {
		var l raft.Log
		if err := DecodeEntry(b, 1, &l); err != nil {
			if !errors.Is(err, ErrDamaged) {
				t.Fatal(err)
			}
			return
		}
		var again raft.Log
		if err := DecodeEntry(EncodeEntry(&l), 1, &again); err != nil ||
			!reflect.DeepEqual(l, again) {
			t.Fatalf("%+v became %+v, %v", l, again, err)
		}
	})
}
