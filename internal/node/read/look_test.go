//go:build heavy

package read_test

import (
	"testing"
	"testing/synctest"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/clock"
	"github.com/hessonite/kv/internal/node/read"
	"github.com/hessonite/kv/internal/node/request"
	"github.com/hessonite/kv/internal/storage/memory"
	"github.com/hessonite/kv/internal/testing/testnode"
)

// A write after the last read voids a Look, unless its only read was of one moment by itself.
func TestLookOutlastsAWriteOnlyAfterOneReadOfOneTag(t *testing.T) {
	a, b, other := []byte("t/{x}a"), []byte("t/{x}b"), []byte("t/{y}a")
	keys := func(keys ...[]byte) func(*read.Look) error {
		return func(l *read.Look) error { return l.Keys(keys...) }
	}
	scan := func(l *read.Look) error { return l.Prefix([]byte("t/{x}")) }
	for name, c := range map[string]struct {
		reads []func(*read.Look) error
		want  bool
	}{
		"one tag":            {[]func(*read.Look) error{keys(a, b)}, true},
		"two tags":           {[]func(*read.Look) error{keys(a, other)}, false},
		"two reads":          {[]func(*read.Look) error{keys(a), keys(other)}, false},
		"a scan":             {[]func(*read.Look) error{scan}, false},
		"a scan, then a key": {[]func(*read.Look) error{scan, keys(other)}, false},
		"a key, then a scan": {[]func(*read.Look) error{keys(a), scan}, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			coordinator := cluster.NewMemory()
			defer coordinator.Close()
			n := testnode.Alone(t, memory.New(memory.Options{}), coordinator, clock.New())
			defer n.Close()
			if err := n.Assign(t.Context(), cluster.AllSlots()); err != nil {
				t.Fatal(err)
			}
			look := n.Reads.BeginLook("t/", nil)
			for _, read := range c.reads {
				if err := read(look); err != nil {
					t.Fatal(err)
				}
			}
			write := []request.Op{{Key: a, Value: []byte("v")}}
			if _, err := n.Writes.Write(t.Context(), write, request.WriteOptions{}); err != nil {
				t.Fatal(err)
			}
			if got := look.Unchanged(); got != c.want {
				t.Errorf("%s: Unchanged is %t", name, got)
			}
		})
	}
}
