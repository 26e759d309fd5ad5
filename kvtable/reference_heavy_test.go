//go:build heavy

package kvtable

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/testing/testkit"
)

// The call is stopped once in each table.
func TestDeleteAllOfALargeTenant(t *testing.T) {
	testkit.Slow(t)
	watched(t, func(t *testing.T, n *kv.Node) {
		total := testkit.BySize(5000, 20_000, 100_000)
		d := newDesk(t, n, true).prepared()
		d.fill("red", total/10, 3*total/10, 6*total/10)
		d.fill("redder", 1, 2, 3)
		for _, stopIn := range []int{3, 2, 1} {
			before := d.counts("red")
			ctx := stopAfter(t, "Transact", func() bool { // records go roughly in the order of their IDs
				_, err := d.tables()[stopIn].Get(n.Reader(t.Context()), K("red", before[stopIn]/10))
				return errors.Is(err, kv.ErrNotFound)
			})
			deleted, err := d.orgs.DeleteAll(ctx, n, Query{Prefix: K("red")})
			left := d.counts("red")
			if is(t, err, context.Canceled); deleted != 0 || left[0] != 1 || left[stopIn] == 0 {
				t.Fatalf("got %d deleted and %v left, want a stop within table %d", deleted, left, stopIn)
			}
			d.isSound()
		}
		deleted, err := d.orgs.DeleteAll(t.Context(), n, Query{Prefix: K("red")})
		if deleted != 1 || err != nil {
			t.Fatalf("got %d, %v; want 1", deleted, err)
		}
		for _, table := range d.tables() {
			for it, err := range n.Scan(t.Context(), table.Prefix(), kv.KeysOnly()) {
				if must(t, err); strings.Contains(string(it.Key), "{red#}") {
					t.Fatalf("%s is left", it.Key)
				}
			}
		}
		d.has("redder", 1, 1, 2, 3, 0)
	})
}
