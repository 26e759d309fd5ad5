//go:build heavy

package kvtable

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/table/indexing"
	"github.com/hessonite/kv/internal/table/steps"
	"github.com/hessonite/kv/internal/testing/testseed"
	"github.com/hessonite/kv/kvtest"
)

// Writers overwrite many times SnapshotBytes during the comparison, on both sides of its cursor.
func TestSumsAreComparedBesideWritersThatOutrunASnapshot(t *testing.T) {
	random := rand.New(rand.NewPCG(testseed.For(t), 0))
	kvtest.Bubble(t, func(t *testing.T) {
		c := kvtest.NewGroup(t, 1, kvtest.Split(2),
			kvtest.WithOptions(func(_ int, o *kv.Options) { o.SnapshotBytes = 32 << 10 }))
		ctx, n, users := t.Context(), c.Node(0), New("users", userID)
		users.Sum("all", func(u user) (Key, int64) { return K("all"), int64(u.Age) })
		users.Sum("ages", func(u user) (Key, int64) { return K(u.Age), 1 })
		must(t, users.Prepare(ctx, n))
		must(t, put(t, n, users, manyUsers(300)...))
		_, amount := users.core.Keys.CounterPair("all", "all#")
		_, err := n.Add(ctx, amount, 7)
		must(t, err)
		write := func(int) {
			must(t, n.Transact(ctx, func(tx *kv.Tx) (err error) {
				for range 5 {
					id := func() string { return fmt.Sprintf("u%05d", random.IntN(330)) }
					err = errors.Join(err, users.Delete(tx, K(id())), users.Put(tx,
						user{ID: id(), Age: random.IntN(200), Email: strings.Repeat("x", 500)}))
				}
				return err
			}))
		}
		compare := func(every int) (all indexing.Comparisons, err error) {
			all.Table = users.core
			m := &indexing.MovingSnapshot{N: n, Table: users.Prefix(), Fold: &all, Every: every,
				Size: 16, Passed: write}
			err = m.Run(ctx, func(tx *kv.ReadTx) (err error) {
				m.Bases, err = all.Begin(tx)
				return err
			})
			return all, err
		}
		_, err = compare(1 << 30)
		is(t, err, kv.ErrVersionGone)
		all, err := compare(30)
		must(t, err)
		mended := 0
		for _, sum := range all.Sums {
			must(t, sum.Mend(ctx, n, &mended))
		}
		if report, err := users.Check(ctx, n); mended != 1 || report.Totals != 0 || err != nil {
			t.Errorf("got %d totals mended, and then %+v, %v; want 1, and none",
				mended, report, err)
		}
	})
}

// A paced comparison also rests after the last page of the counters, and of the records.
func TestPacedComparisonSeesKeysThatComeBehindItsLastPage(t *testing.T) {
	inBothLayouts(t, func(t *testing.T, n *kv.Node, partitioned bool) {
		ctx, users := t.Context(), New("users", userID, Options[user]{Partitioned: partitioned})
		ages := users.Sum("ages", func(u user) (Key, int64) { return K(u.Age), 1 })
		must(t, users.Prepare(ctx, n))
		written := 0
		write := func(int) {
			written++
			must(t, put(t, n, users, user{ID: fmt.Sprintf("u%05d", written), Age: written}))
		}
		write(0)
		all := indexing.Comparisons{Table: users.core}
		m := &indexing.MovingSnapshot{N: n, Table: users.Prefix(), Fold: &all, Every: 1, Size: 16,
			Pace: steps.LowPriority, Passed: write}
		must(t, m.Run(ctx, func(tx *kv.ReadTx) (err error) {
			m.Bases, err = all.Begin(tx)
			return err
		}))
		must(t, all.Sums[0].Mend(ctx, n, new(int)))
		for age := 1; age <= written; age++ {
			if total, err := ages.Get(n.Reader(ctx), K(age)); total.Count != 1 || err != nil {
				t.Errorf("the age %d has %+v, %v; want one record", age, total, err)
			}
		}
	})
}
