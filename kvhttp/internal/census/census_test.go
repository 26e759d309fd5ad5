//go:build heavy

package census_test

import (
	"errors"
	"fmt"
	"math"
	"strings"
	"testing"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/table/format"
	"github.com/hessonite/kv/internal/testing/testcluster"
	"github.com/hessonite/kv/kvhttp/internal/census"
	"github.com/hessonite/kv/kvtable"
	"github.com/hessonite/kv/kvtest"
)

var must = testcluster.Must

func measured(t *testing.T, n *kv.Node, e census.Effort) admin.TableReport {
	t.Helper()
	all, err := census.Tables(t.Context(), n, e, nil)
	if err != nil || len(all) != 1 {
		t.Fatalf("got %+v, %v, want one table", all, err)
	}
	return all[0]
}

// fill writes that many records into each tenant, all of one size, without package kvtable.
func fill(t *testing.T, n *kv.Node, partitioned bool, sizes ...int) (bytes int64) {
	keys := format.Layout{Prefix: "kvtable/t/", Partitioned: partitioned}
	for tenant, size := range sizes {
		for i := range size {
			r := &format.Record{ID: fmt.Sprintf("t%04d#%04d#", tenant, i), Data: []byte("{}")}
			must(t, n.Set(t.Context(), keys.Record(r.ID), keys.Encode(r)))
			bytes += int64(len(keys.Record(r.ID)) + len(keys.Encode(r)))
		}
	}
	return bytes
}

func TestASmallTableIsExact(t *testing.T) {
	type user struct{ Team, ID string }
	kvtest.Bubble(t, func(t *testing.T) {
		n, ctx := kvtest.NewGroup(t, 1, kvtest.Split(2)).Node(0), t.Context()
		declare := func() *kvtable.Table[user] {
			return kvtable.New("t", func(u user) kvtable.Key { return kvtable.K(u.Team, u.ID) })
		}
		users := declare()
		users.Unique("id", func(u user) kvtable.Key { return kvtable.K(u.ID) })
		must(t, users.Prepare(ctx, n))
		must(t, n.Transact(ctx, func(tx *kv.Tx) error {
			return errors.Join(users.Put(tx, user{"a", "1"}), users.Put(tx, user{"a", "2"}))
		}))
		must(t, n.Set(ctx, []byte("kvtable/stray"), nil))
		var bytes int64
		for it, err := range n.Scan(ctx, []byte("kvtable/t/")) {
			if must(t, err); strings.ContainsRune("riu", rune(it.Key[len("kvtable/t/")])) {
				bytes += int64(len(it.Key) + len(it.Value))
			}
		}
		got := measured(t, n, census.Thorough())
		if got.Records != 2 || got.Bytes != bytes || got.RecordsEstimated || got.BytesEstimated ||
			fmt.Sprint(got.Indexes) != "[{id unique ready 0}]" {
			t.Errorf("got %+v, want 2 records with %d bytes", got, bytes)
		}
	})
}

func TestTheStatesOfIndexes(t *testing.T) {
	kvtest.Bubble(t, func(t *testing.T) {
		n, keys := kvtest.NewGroup(t, 1).Node(0), format.Layout{Prefix: "kvtable/t/"}
		must(t, n.Transact(t.Context(), func(tx *kv.Tx) error {
			keys.WriteSchema(tx, format.Schema{Indexes: []format.Index{
				{Name: "a", Number: 1}, {Name: "b", Number: 2, Built: true, Unique: true},
				{Name: "c", Number: 3, Dropped: true}, {Name: "d", Number: 4, Sum: true, Built: true},
				{Name: "e", Number: 5, Built: true}, {Name: "gone", Number: 6, Dropped: true},
				{Name: "f", Number: 7, Dropped: true}, {Name: "f.rules-2", Number: 8, Built: true}}})
			tx.Set(keys.Entry("c", "k#", "1#"), nil)
			tx.Set(keys.Entry("f", "k#", "1#"), nil)
			tx.Set(keys.Mark("b", "1#"), nil)
			tx.Delete(keys.Built("e"))
			return nil
		}))
		const want = "[{a index building 0} {b unique becoming unique 1} " +
			"{c index being dropped 0} {d sum ready 0} {e index building 0} {f search ready 0}]"
		if got := fmt.Sprint(measured(t, n, census.Light()).Indexes); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	})
}

func TestTheLargestPartitions(t *testing.T) {
	kvtest.Bubble(t, func(t *testing.T) {
		n := kvtest.NewGroup(t, 1, kvtest.Split(2)).Node(0)
		bytes := fill(t, n, true, 1, 30, 2, 4, 9, 3, 8, 1)
		e := census.Effort{Count: 100, Pages: 100, PageSize: 4, Sample: 10, Partitions: 3}
		got, list := measured(t, n, e), ""
		for _, p := range got.Largest {
			list += fmt.Sprintf("%s %d %t, ", p.Name, p.Records, p.BytesEstimated)
		}
		if list != "t0001 30 true, t0004 9 false, t0006 8 false, " || got.Searched != 1 ||
			got.Records != 58 || got.Bytes != bytes || !got.BytesEstimated {
			t.Errorf("got %+v", got)
		}
		e.Count = 20
		if got := measured(t, n, e); !got.Capped || !got.Largest[0].Capped || got.Records != 48 {
			t.Errorf("got %+v, want over 48 records", got)
		}
		e.Partitions = 0
		if got := measured(t, n, e); len(got.Largest) > 0 {
			t.Errorf("got the partitions %+v, want none", got.Largest)
		}
	})
}

func TestALargeTableIsEstimated(t *testing.T) {
	for _, partitioned := range []bool{false, true} {
		kvtest.Bubble(t, func(t *testing.T) {
			n, sizes := kvtest.NewGroup(t, 1).Node(0), make([]int, 1000)
			for i := range sizes {
				sizes[i] = 2
			}
			bytes := fill(t, n, partitioned, sizes...)
			got := measured(t, n,
				census.Effort{Count: 200, Pages: 4, PageSize: 100, Sample: 10, Partitions: 1})
			near := func(got, want int64) bool { return math.Abs(float64(got)/float64(want)-1) < 0.2 }
			if !got.RecordsEstimated || !got.BytesEstimated || !near(got.Records, 2000) ||
				!near(got.Bytes, bytes) || got.Searched > 0.3 {
				t.Errorf("got %+v, want about 2000 records with %d bytes", got, bytes)
			}
		})
	}
}
