package kvtable

import (
	"testing"

	"github.com/hessonite/kv"
)

func TestARecordThatWouldChangeIsRefused(t *testing.T) {
	type event struct {
		Name  string
		Extra any
	}
	events := New("events", func(event) Key { return K(1) })
	bubble(t, func(t *testing.T, n *kv.Node) {
		must(t, put(t, n, events, event{"first", 7}))
		is(t, put(t, n, events, event{Name: "caf\xe9"}), kv.ErrInvalid)
		is(t, put(t, n, events, event{Extra: int64(1<<53 + 1)}), kv.ErrInvalid)
		if got, err := events.Get(n.Reader(t.Context()), K(1)); got != (event{"first", 7.0}) {
			t.Fatalf("got %v, %v, want the first record", got, err)
		}
	})
}
