//go:build heavy

package kvtable

import (
	"testing"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/hook"
	"github.com/hessonite/kv/internal/table"
	"github.com/hessonite/kv/internal/table/indexing"
)

type withDoor = hook.Reader[table.Door]

// slowReader calls its functions around each GetMany. It cannot begin a transaction.
type slowReader struct {
	kv.Reader
	before, after func()
}

func (r slowReader) GetMany(keys [][]byte) ([]kv.Item, error) {
	r.before()
	defer r.after()
	return r.Reader.GetMany(keys)
}

// A record that was marked before a read began counts, whenever the sweep passes the read.
func TestSumCountsARecordThatIsSweptDuringTheRead(t *testing.T) {
	inBothLayouts(t, func(t *testing.T, n *kv.Node, partitioned bool) {
		ctx, old, users := t.Context(), tenants(partitioned), tenants(partitioned)
		ages := users.Sum("ages", agesOfTenant)
		withoutSweeper(t, n, users)
		sweep := func() {
			must(t, indexing.Sweep(ctx, n, users.core.IndexNamed("ages")))
			must(t, indexing.ClearFlags(ctx, n, users.core))
		}

		must(t, put(t, n, old, user{"a", "red", 11, nil}))
		got, err := ages.Get(slowReader{n.Reader(ctx), func() {}, sweep}, K("red"))
		if want := (Total{K("red"), 1, 11}); got != want || err != nil {
			t.Errorf("Get got %v, %v; want %v", got, err, want)
		}

		must(t, put(t, n, old, user{"a", "white", 12, nil}))
		hasTotals(t, struct {
			kv.Reader
			withDoor
		}{slowReader{n.Reader(ctx), sweep, func() {}}, n.Reader(ctx).(withDoor)}, ages, Query{},
			Total{K("red"), 1, 11}, Total{K("white"), 1, 12})
	})
}
