//go:build heavy

package tablesim

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"math/rand/v2"
	"slices"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/testing/rig"
	"github.com/hessonite/kv/kvtable"
)

const (
	exactSums = "sums in a transaction or snapshot"
	multiSums = "sums with several keys"
	looseSums = "sums outside one"
)

// The keys of the first sum lie in the partition of their rows. Those of the second do not, and a
// row moves between them. The third is a MultiSum.
var sumNames = [...]string{"ages-of-team", "nicks-of-age", "ages-of-tags"}

func amountsIn(sum string) func(row) ([]kvtable.Key, int64) {
	if sum == sumNames[2] {
		return func(r row) ([]kvtable.Key, int64) { return r.tagKeys(), int64(r.Age - 2) }
	}
	return several(amountIn(sum))
}

func several[T any](of func(T) (kvtable.Key, int64)) func(T) ([]kvtable.Key, int64) {
	return func(v T) ([]kvtable.Key, int64) {
		key, amount := of(v)
		return []kvtable.Key{key}, amount
	}
}

func amountIn(sum string) func(row) (kvtable.Key, int64) {
	return func(r row) (kvtable.Key, int64) {
		switch {
		case sum == sumNames[0]:
			return kvtable.K(r.team()), int64(r.Age - 2)
		case r.Age == 0:
			return kvtable.Key{}, 1
		}
		return kvtable.K(r.Age), int64(r.Nick)
	}
}

// writesKey counts the writes to the rows of a team.
func writesKey(team int) []byte { return fmt.Append(nil, "writes/", team) }

// addUp is the model of a sum.
func addUp[T any](records []T, of func(T) ([]kvtable.Key, int64)) []kvtable.Total {
	totals := map[kvtable.Key]kvtable.Total{}
	for _, v := range records {
		keys, amount := of(v)
		for _, key := range slices.DeleteFunc(keys, kvtable.Key.IsZero) {
			totals[key] = kvtable.Total{Key: key, Count: totals[key].Count + 1,
				Sum: totals[key].Sum + amount}
		}
	}
	return slices.SortedFunc(maps.Values(totals), func(a, b kvtable.Total) int {
		return cmp.Compare(a.Key.String(), b.Key.String())
	})
}

func collect[T any](all iter.Seq2[T, error]) (list []T, _ error) {
	for v, err := range all {
		if err != nil {
			return nil, err
		}
		list = append(list, v)
	}
	return list, nil
}

func (w *world) querySum(ctx context.Context, n *kv.Node, r *rand.Rand) {
	name := rig.Pick(r, sumNames[:]...)
	q := kvtable.Query{Reverse: r.IntN(2) == 0, Limit: r.IntN(4), Skip: r.IntN(2)}
	compare := func(tx *kv.ReadTx) error { return w.compareSum(tx, name, q) }
	switch r.IntN(5) {
	case 0:
		_ = n.Snapshot(ctx, nil, compare)
	case 1, 2:
		_ = n.ReadTransact(ctx, compare)
	default:
		w.compareTeam(ctx, n, r.IntN(teams), r.IntN(2) == 0)
	}
}

func (w *world) compareSum(tx *kv.ReadTx, name string, q kvtable.Query) error {
	rows, err := readModel(tx)
	got, sumErr := collect(w.sums[name].All(tx, q))
	asked := []kvtable.Key{kvtable.K(0), kvtable.K(2), kvtable.K(3)}
	some, manyErr := w.sums[name].GetMany(tx, asked...)
	if err = cmp.Or(err, sumErr, manyErr); err != nil {
		return err
	}
	want, wantSome := addUp(rows, amountsIn(name)), map[kvtable.Key]kvtable.Total{}
	for _, total := range want {
		if slices.Contains(asked, total.Key) {
			wantSome[total.Key] = total
		}
	}
	if !maps.Equal(some, wantSome) {
		w.t.Errorf("%s: GetMany got %v, want %v", name, some, wantSome)
	}
	if name == sumNames[2] {
		w.count(multiSums)
	}
	if q.Reverse {
		slices.Reverse(want)
	}
	if want = want[min(q.Skip, len(want)):]; q.Limit > 0 {
		want = want[:min(q.Limit, len(want))]
	}
	if w.count(exactSums); !slices.Equal(got, want) {
		w.t.Errorf("%s, %+v: got %v, want %v", name, q, got, want)
	}
	return nil
}

// compareTeam reads a total outside a transaction. If nobody has written to the team meanwhile, it
// must be exact, whatever the sweep has done.
func (w *world) compareTeam(ctx context.Context, n *kv.Node, team int, byGet bool) {
	exact, sum := n.Reader(ctx, kv.Linearizable()), w.sums[sumNames[0]]
	before, err := exact.GetMany([][]byte{writesKey(team)})
	rows, modelErr := readModel(exact)
	var got []kvtable.Total
	var sumErr error
	if byGet {
		var one kvtable.Total
		if one, sumErr = sum.Get(n.Reader(ctx), kvtable.K(team)); one != (kvtable.Total{}) {
			got = append(got, one)
		}
	} else {
		got, sumErr = collect(sum.All(n.Reader(ctx), kvtable.Query{Prefix: kvtable.K(team)}))
	}
	after, afterErr := exact.GetMany([][]byte{writesKey(team)})
	if cmp.Or(err, modelErr, sumErr, afterErr) != nil ||
		string(before[0].Value) != string(after[0].Value) {
		return
	}
	rows = slices.DeleteFunc(rows, func(v row) bool { return v.team() != team })
	want := addUp(rows, amountsIn(sumNames[0]))
	if w.count(looseSums); !slices.Equal(got, want) {
		w.t.Errorf("outside a transaction, team %d got %v, want %v", team, got, want)
	}
}

type lot struct{ Owner, ID, Kind, Amount int }

func (l lot) id() kvtable.Key              { return kvtable.K(l.Owner, l.ID) }
func (l lot) ofKind() (kvtable.Key, int64) { return kvtable.K(l.Kind), int64(l.Amount) }

// lots is a table for the calls that take many transactions, and so can keep no model. Its own
// records are the model of its sum.
type lots struct {
	oldLots, newLots *kvtable.Table[lot]
	kinds            *kvtable.Sum[lot]
}

func (s *lots) declareLots(partitioned bool) {
	o := kvtable.Options[lot]{Partitioned: partitioned}
	s.oldLots, s.newLots = kvtable.New("lots", lot.id, o), kvtable.New("lots", lot.id, o)
	s.kinds = s.newLots.Sum("kinds", lot.ofKind)
}

func (w *world) churn(ctx context.Context, n *kv.Node, r *rand.Rand) {
	program := rig.Pick(r, w.oldLots, w.newLots, w.newLots)
	draw := func() lot { return lot{r.IntN(2), r.IntN(3), r.IntN(4), r.IntN(7) - 3} }
	switch what := r.IntN(12); {
	case what < 2:
		q := kvtable.Query{Prefix: kvtable.K(r.IntN(2))}
		deleted, err := program.DeleteAll(ctx, n, q)
		if w.trace.Add("delete the lots of %v: %d, %v", q.Prefix, deleted, err); deleted > 0 {
			w.count("calls of DeleteAll")
		}
	case what < 3:
		report, err := w.newLots.Check(ctx, n)
		if report.Totals > 0 || errors.Is(err, kvtable.ErrSchema) {
			w.t.Errorf("Check of the lots got %+v, %v; want nothing wrong", report, err)
		}
	case what < 4:
		_ = w.newLots.Prepare(ctx, n) // a node that has restarted sweeps again
	case what < 7:
		_ = n.ReadTransact(ctx, w.compareLots)
	case what < 8:
		loaded, err := program.Load(ctx, n, func(yield func(lot, error) bool) {
			for i := 0; i < 4 && yield(draw(), nil); i++ {
			}
		})
		w.trace.Add("load lots: %d, %v", loaded, err)
	default:
		a, b := draw(), draw()
		err := n.Transact(ctx, func(tx *kv.Tx) error {
			return cmp.Or(program.Put(tx, a), program.Put(tx, b))
		})
		w.trace.Add("put the lots %v and %v: %v", a, b, err)
	}
}

func (w *world) compareLots(tx *kv.ReadTx) error {
	all, err := collect(w.newLots.All(tx, kvtable.Query{}))
	got, sumErr := collect(w.kinds.All(tx, kvtable.Query{}))
	if err = cmp.Or(err, sumErr); err != nil {
		return err
	}
	want := addUp(all, several(lot.ofKind))
	if w.count(exactSums); !slices.Equal(got, want) {
		w.t.Errorf("the lots %v got the sums %v, want %v", all, got, want)
	}
	return nil
}

func (w *world) checkLots(n *kv.Node) {
	if err := n.ReadTransact(w.t.Context(), w.compareLots); err != nil {
		w.t.Error(err)
	}
	if report, err := w.newLots.Check(w.t.Context(), n); report.Totals > 0 || err != nil {
		w.t.Errorf("Check of the lots got %+v, %v; want nothing wrong", report, err)
	}
}
