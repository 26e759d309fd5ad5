//go:build heavy

package kvtable

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/table"
	"github.com/hessonite/kv/internal/table/format"
	"github.com/hessonite/kv/internal/table/indexing"
	"github.com/hessonite/kv/internal/table/steps"
	"github.com/hessonite/kv/internal/testing/testseed"
	"github.com/hessonite/kv/kvtest"
)

// beside calls f again and again, until stop is called.
func beside(t *testing.T, f func()) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		for ctx.Err() == nil {
			f()
		}
	})
	return func() {
		cancel()
		running.Wait()
	}
}

// suspicions returns what would make Check repair.
func suspicions(a *indexing.Audit) (found []string) {
	for _, x := range a.Indexes {
		if x.IsWrong() || x.WrongClaims || x.Suspects != nil {
			found = append(found, x.Name)
		}
	}
	if a.Unreadable != nil {
		found = append(found, "records")
	}
	return found
}

// slowAge lets virtual time pass, so that writers get their turns during a check.
func slowAge(u user) Key {
	if u.Age == 0 {
		time.Sleep(10 * time.Millisecond)
	}
	return age(u)
}

func TestCheckFindsEachFault(t *testing.T) {
	const id, key = "u00007#", "!a7#" // writers leave this record alone
	type raw struct {
		*kv.Tx
		format.Layout
	}
	for name, tt := range map[string]struct {
		damage   func(raw)
		suspects []string
		want     Report
	}{
		"sound": {func(raw) {}, nil, Report{}},
		"missing entry": {func(r raw) { r.Tx.Delete(r.Entry("age", key, id)) },
			[]string{"age"}, Report{Repaired: 1}},
		"further entry": {func(r raw) { r.Set(r.Entry("age", "!a8#", id), nil) },
			[]string{"age"}, Report{Removed: 1}},
		"wrong entry": {func(r raw) {
			r.Tx.Delete(r.Entry("age", key, id))
			r.Set(r.Entry("age", "!a8#", id), nil)
		}, []string{"age"}, Report{Repaired: 1, Removed: 1}},
		"missing claim": {func(r raw) { r.Tx.Delete(r.Claim("email", "7@x#")) },
			[]string{"email"}, Report{Repaired: 1}},
		"further claim": {func(r raw) { r.Set(r.Claim("email", "nobody#"), []byte(id)) },
			[]string{"email"}, Report{Removed: 1}},
		"wrong claim": {func(r raw) { r.Set(r.Claim("email", "7@x#"), []byte("u00008#")) },
			[]string{"email"}, Report{Repaired: 1}},
		"wrong sum": {func(r raw) {
			_, from := r.CounterPair("ages", key)
			_, to := r.CounterPair("ages", "!a8#")
			r.Add(from, -1)
			r.Add(to, 1)
		}, []string{"ages"}, Report{Totals: 2}},
		"wrong listing": {func(r raw) {
			it, _ := r.Lookup(r.Record(id))
			rec, _ := r.Decode(it)
			rec.Data = []byte(`{"ID":"u00007","Email":"new@x","Age":7}`)
			r.Set(it.Key, r.Encode(rec))
		}, []string{"email"}, Report{Repaired: 1}},
	} {
		for _, busy := range []bool{false, true} {
			t.Run(fmt.Sprint(name, " ", busy), func(t *testing.T) {
				random := rand.New(rand.NewPCG(testseed.For(t), 0))
				kvtest.Bubble(t, func(t *testing.T) {
					ctx, n := t.Context(), kvtest.NewGroup(t, 1, kvtest.Split(2)).Node(0)
					users := New("users", userID)
					users.Index("age", slowAge)
					users.Unique("email", email)
					users.Sum("ages", func(u user) (Key, int64) { return K(u.Age), 3 })
					must(t, users.Prepare(ctx, n))
					must(t, put(t, n, users, manyUsers(300)...))
					must(t, n.Transact(ctx, func(tx *kv.Tx) error {
						tt.damage(raw{tx, users.core.Keys})
						return nil
					}))
					write := func(int) {
						i := 10 + random.IntN(320)
						err := n.Transact(ctx, func(tx *kv.Tx) error {
							return errors.Join(users.Delete(tx, K(fmt.Sprintf("u%05d", i+1))),
								users.Put(tx, user{ID: fmt.Sprintf("u%05d", i), Age: 1 + i*i%89,
									Email: fmt.Sprint(random.Uint64(), "@y")}))
						})
						if err != nil {
							t.Error(err)
						}
					}
					// This audit moves to a new snapshot after nearly each write.
					a := &indexing.Audit{Table: users.core, N: n}
					m := &indexing.MovingSnapshot{N: n, Table: users.Prefix(), Fold: a, Every: 10, Size: 32,
						Passed: func(int) {}}
					if busy {
						m.Passed = write
					}
					must(t, m.Run(ctx, func(tx *kv.ReadTx) (err error) {
						m.Bases, err = a.Begin(tx)
						return err
					}))
					a.Conclude()
					if got := suspicions(a); !slices.Equal(got, tt.suspects) {
						t.Errorf("got the suspects %q, want %q", got, tt.suspects)
					}
					if busy {
						defer beside(t, func() {
							write(0)
							time.Sleep(3 * time.Millisecond)
						})()
					}
					for _, want := range []Report{tt.want, {}} {
						got, err := users.Check(ctx, n)
						if want.Records = 300; busy {
							want.Records = got.Records
						}
						if got != want || err != nil {
							t.Errorf("got %+v, %v; want %+v", got, err, want)
						}
					}
				})
			})
		}
	}
}

// Records expire before and during the audit, and their entries and claims outlive them.
func TestExpiryIsNoDifference(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		ctx, began := t.Context(), time.Now()
		users := New("users", userID, Options[user]{Expires: func(u user) time.Time {
			return began.Add(time.Duration(1+u.Age*u.Age) * 100 * time.Millisecond)
		}})
		users.Index("age", age)
		users.Unique("email", email)
		must(t, users.Prepare(ctx, n))
		must(t, put(t, n, users, manyUsers(200)...))
		time.Sleep(time.Second)
		a := &indexing.Audit{Table: users.core, N: n}
		m := &indexing.MovingSnapshot{N: n, Table: users.Prefix(), Fold: a, Every: 1, Size: 32,
			Passed: func(int) {
				time.Sleep(time.Second)
				must(t, put(t, n, users, user{ID: "busy", Age: 99}))
			}}
		must(t, m.Run(ctx, func(tx *kv.ReadTx) (err error) {
			m.Bases, err = a.Begin(tx)
			return err
		}))
		a.Conclude()
		if got := suspicions(a); got != nil {
			t.Errorf("got the suspects %q", got)
		}
		must(t, n.Delete(ctx, users.core.Keys.Entry("age", K(30).text, "u00030#")))
		if got, err := users.Check(ctx, n); got.Repaired != 1 || err != nil {
			t.Errorf("got %+v, %v; want the record repaired that has yet to expire", got, err)
		}
	})
}

func TestAnUnaskedAuditHoldsNoSnapshotBesideManyWrites(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		ctx, old, next := t.Context(), New("users", userID), New("users", userID)
		old.Index("age", age)
		must(t, old.Prepare(ctx, n))
		all := manyUsers(3000)
		must(t, put(t, n, old, all...))
		calls := 0
		next.Index("age", func(u user) Key {
			if calls++; calls == 1 {
				for range 3 {
					must(t, put(t, n, old, all...))
				}
			}
			if u.ID == "u02999" {
				return K(-1)
			}
			return age(u)
		})
		a := &indexing.Audit{Table: next.core, N: n, Unasked: true}
		must(t, a.Run(ctx, steps.LowPriority))
		if got := a.Indexes[0].Suspects; !slices.Equal(got, indexing.Suspects{table.NewKey("u02999")}) ||
			a.Indexes[0].WrongEntries || calls != steps.PacedPage+len(all) {
			t.Errorf("got the suspects %q after %d calls; want one, in a second pass", got, calls)
		}
	})
}

func TestCheckRepairsMoreRecordsThanItRemembers(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		old, next := New("users", userID), New("users", userID)
		old.Index("age", age)
		next.Index("age", func(u user) Key { return K(u.Age + 1) })
		must(t, old.Prepare(t.Context(), n))
		const count = indexing.MaxSuspects + 5
		must(t, put(t, n, old, manyUsers(count)...))
		got, err := next.Check(t.Context(), n)
		if got != (Report{Records: count, Repaired: count}) || err != nil {
			t.Errorf("got %+v, %v; want all repaired", got, err)
		}
	})
}

func TestAnUnaskedCheckTakesNoSnapshotBesideABusyWriter(t *testing.T) {
	watched(t, func(t *testing.T, n *kv.Node) {
		users := New("users", userID)
		must(t, put(t, n, users, manyUsers(100)...))
		var writer sync.WaitGroup
		writer.Go(func() {
			for i := range 2000 {
				time.Sleep(indexing.WriteEvery / 4)
				must(t, put(t, n, users, user{ID: "u00000", Age: i}))
			}
		})
		defer writer.Wait()
		ctx := stopAfter(t, "Snapshot", func() bool {
			t.Error("the check has taken a snapshot")
			return false
		})
		a := &indexing.Audit{Table: users.core, N: n, Unasked: true}
		if must(t, a.Run(ctx, steps.LowPriority)); a.Records.Load() != 100 {
			t.Errorf("the check has seen %d records", a.Records.Load())
		}
	})
}

// BenchmarkWriterBesideACheck reports the share of its rate that a writer keeps, which never rests,
// beside the comparison of a check that nobody has asked for. It takes turns with and without one.
// The rate of single turns varies by a fifth, and the first one has no compactions yet.
func BenchmarkWriterBesideACheck(b *testing.B) {
	n, users := openOnDisk(b), New("users", userID)
	users.Index("age", age)
	users.Unique("email", email)
	must(b, users.Prepare(b.Context(), n))
	must(b, put(b, n, users, manyUsers(*costRecords)...))
	var writes [2]float64
	const turns, lasting = 32, 2 * time.Second
	for turn := range 1 + turns {
		if turn == 1 {
			clear(writes[:])
		}
		ctx, cancel := context.WithTimeout(b.Context(), lasting)
		var checking sync.WaitGroup
		checks := (turn + 1) / 2 % 2
		checking.Go(func() {
			for checks == 1 && ctx.Err() == nil {
				_ = (&indexing.Audit{Table: users.core, N: n, Unasked: true}).Run(ctx, steps.LowPriority) // ctx ends it
			}
		})
		for ; ctx.Err() == nil; writes[checks]++ {
			i := rand.IntN(*costRecords)
			must(b, put(b, n, users,
				user{ID: fmt.Sprintf("u%05d", i), Email: fmt.Sprint(i, "@x"), Age: rand.IntN(90)}))
		}
		cancel()
		checking.Wait()
	}
	b.ReportMetric(writes[0]/(turns/2*lasting.Seconds()), "writes/s")
	b.ReportMetric(writes[1]/writes[0], "share")
}
