//go:build heavy

package kvtable

import (
	"sync"
	"testing"
	"time"

	"github.com/hessonite/kv/internal/table/steps"
	"github.com/hessonite/kv/kvtest"
)

// The deletion goes backwards, so the zero time lies ahead of it when the record is written.
func TestDeleteAllSparesAZeroTimeThatIsWrittenMeanwhile(t *testing.T) {
	type ticket struct {
		Org    string
		No     int
		Closed time.Time
	}
	for _, partitioned := range []bool{false, true} {
		kvtest.Bubble(t, func(t *testing.T) {
			n, ctx := distantGroups(t, 1, 2).Node(0), t.Context()
			tickets := New("tickets", func(v ticket) Key { return K(v.Org, v.No) },
				Options[ticket]{Partitioned: partitioned})
			byClosed := tickets.Index("closed", func(v ticket) Key { return K(v.Org, v.Closed) })
			must(t, tickets.Prepare(ctx, n))
			old := make([]ticket, 3*steps.Size)
			for i := range old {
				old[i] = ticket{"red", i, time.Now().AddDate(-1, 0, 0)}
			}
			must(t, put(t, n, tickets, old...))

			var deletion sync.WaitGroup
			deletion.Go(func() {
				q := Query{Prefix: red, Until: K(time.Now()), Reverse: true}
				if deleted, err := byClosed.DeleteAll(ctx, n, q); err != nil || deleted != len(old) {
					t.Errorf("it has deleted %d, %v; want %d", deleted, err, len(old))
				}
			})
			time.Sleep(oneWayTrip * 3) // its check is over, and its steps are not
			must(t, put(t, n, tickets, ticket{Org: "red", No: -1}))
			deletion.Wait()
			must(t, second(tickets.Get(n.Reader(ctx), K("red", -1))))
		})
	}
}
