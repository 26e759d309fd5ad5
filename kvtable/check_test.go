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
	"github.com/hessonite/kv/internal/table/format"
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
func suspicions(a *audit) (found []string) {
	for _, x := range a.indexes {
		if x.isWrong() || x.wrongClaims || x.suspects != nil {
			found = append(found, x.name)
		}
	}
	if a.unreadable != nil {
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
						tt.damage(raw{tx, users.core.keys})
						return nil
					}))
					write := func(int) {
						i := 10 + random.IntN(320)
						if err := n.Transact(ctx, func(tx *kv.Tx) error {
							return errors.Join(users.Delete(tx, K(fmt.Sprintf("u%05d", i+1))),
								users.Put(tx, user{ID: fmt.Sprintf("u%05d", i), Age: 1 + i*i%89,
									Email: fmt.Sprint(random.Uint64(), "@y")}))
						}); err != nil {
							t.Error(err)
						}
					}
					// This audit moves to a new snapshot after nearly each write.
					a := &audit{table: users.core, n: n}
					m := &movingSnapshot{n: n, table: users.Prefix(), fold: a, every: 10, size: 32,
						passed: func(int) {}}
					if busy {
						m.passed = write
					}
					must(t, m.run(ctx, func(tx *kv.ReadTx) (err error) {
						m.bases, err = a.begin(tx)
						return err
					}))
					a.conclude()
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
		a := &audit{table: users.core, n: n}
		m := &movingSnapshot{n: n, table: users.Prefix(), fold: a, every: 1, size: 32,
			passed: func(int) {
				time.Sleep(time.Second)
				must(t, put(t, n, users, user{ID: "busy", Age: 99}))
			}}
		must(t, m.run(ctx, func(tx *kv.ReadTx) (err error) {
			m.bases, err = a.begin(tx)
			return err
		}))
		a.conclude()
		if got := suspicions(a); got != nil {
			t.Errorf("got the suspects %q", got)
		}
		must(t, n.Delete(ctx, users.core.keys.Entry("age", K(30).text, "u00030#")))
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
		a := &audit{table: next.core, n: n, unasked: true}
		must(t, a.run(ctx, unfelt))
		if got := a.indexes[0].suspects; !slices.Equal(got, suspects{newKey("u02999")}) ||
			a.indexes[0].wrongEntries || calls != pacedPage+len(all) {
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
		const count = maxSuspects + 5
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
				time.Sleep(writeEvery / 4)
				must(t, put(t, n, users, user{ID: "u00000", Age: i}))
			}
		})
		defer writer.Wait()
		ctx := stopAfter(t, "Snapshot", func() bool {
			t.Error("the check has taken a snapshot")
			return false
		})
		a := &audit{table: users.core, n: n, unasked: true}
		if must(t, a.run(ctx, unfelt)); a.records.Load() != 100 {
			t.Errorf("the check has seen %d records", a.records.Load())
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
				_ = (&audit{table: users.core, n: n, unasked: true}).run(ctx, unfelt) // ctx ends it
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
