//go:build heavy

package kvtable

import (
	"errors"
	"fmt"
	"iter"
	"math"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/table/indexing"
	"github.com/hessonite/kv/internal/table/query"
	"github.com/hessonite/kv/internal/table/steps"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvtest"
)

// hasTotals checks what All yields, and that Get agrees.
func hasTotals(t *testing.T, r kv.Reader, s *Sum[user], q Query, want ...Total) {
	t.Helper()
	var got []Total
	for total, err := range s.All(r, q) {
		must(t, err)
		if got = append(got, total); len(got) < 10 {
			if one, err := s.Get(r, total.Key); one != total || err != nil {
				t.Fatalf("Get got %v, %v; want %v", one, err, total)
			}
		}
	}
	if !slices.Equal(got, want) {
		t.Fatalf("%+v got %v, want %v", q, got, want)
	}
}

func TestSumFollowsTheRecords(t *testing.T) {
	inBothLayouts(t, func(t *testing.T, n *kv.Node, partitioned bool) {
		ctx, r, users := t.Context(), n.Reader(t.Context()), tenants(partitioned)
		must(t, users.Prepare(ctx, n))
		must(t, put(t, n, users, user{"a", "red", 5, nil}, user{"b", "red", -2, nil},
			user{"c", "blue", 0, nil}))
		users = tenants(partitioned) // the next release
		ages := users.Sum("ages", agesOfTenant)
		byTag := users.Sum("tags", func(u user) (Key, int64) {
			if len(u.Tags) == 0 {
				return Key{}, 1
			}
			return K(u.Email, u.Tags[0]), int64(u.Age)
		})
		_, err := ages.Get(r, K("red"))
		is(t, err, ErrBuilding)
		must(t, users.Prepare(ctx, n))
		hasTotals(t, r, ages, Query{}, Total{K("blue"), 1, 0}, Total{K("red"), 2, 3})
		hasTotals(t, r, byTag, Query{})

		must(t, put(t, n, users, user{"a", "red", 7, []string{"x"}},
			user{"b", "red", 2, []string{"y"}}))
		must(t, n.Transact(ctx, func(tx *kv.Tx) error {
			err := errors.Join(users.Put(tx, user{"a", "red", 7, []string{"y"}}),
				users.Delete(tx, K("blue", "c")))
			hasTotals(t, tx, byTag, Query{Prefix: K("red")}, Total{K("red", "y"), 2, 9})
			return err
		}))
		hasTotals(t, r, ages, Query{Limit: 1}, Total{K("red"), 2, 9})
		if got, err := ages.Get(r, K("blue")); got != (Total{}) || err != nil {
			t.Errorf("got %v, %v; want the zero Total", got, err)
		}

		report, err := users.Check(ctx, n)
		if left := countKeys(t, n, "kvtable/users/c/"); left != 4 ||
			report != (Report{Records: 2}) {
			t.Errorf("got %d counters and %+v, %v", left, report, err)
		}
		_, err = users.DeleteAll(ctx, n, Query{Prefix: K("red")})
		if left := countKeys(t, n, "kvtable/users/c/"); left != 0 || err != nil {
			t.Errorf("got %d counters after DeleteAll: %v", left, err)
		}
	})
}

func TestSumWithManyKeys(t *testing.T) {
	testkit.Slow(t)
	inBothLayouts(t, func(t *testing.T, n *kv.Node, partitioned bool) {
		users, old, r := tenants(partitioned), tenants(partitioned), n.Reader(t.Context())
		byID := users.Sum("each", func(u user) (Key, int64) { return K(u.ID), int64(u.Age % 3) })
		withoutSweeper(t, n, users)
		var want []Total
		all := manyUsers(2*query.TotalsAtOnce + 100)
		for _, u := range all {
			want = append(want, Total{K(u.ID), 1, int64(u.Age % 3)})
		}
		must(t, put(t, n, users, all[100:len(all)-1]...))
		must(t, put(t, n, old, append(all[:100:100], all[len(all)-1])...))
		hasTotals(t, r, byID, Query{}, want...)
		hasTotals(t, r, byID, Query{Since: K("u00098"), Limit: 4}, want[98:102]...)
		slices.Reverse(want)
		hasTotals(t, r, byID, Query{Reverse: true}, want...)
	})
}

func TestSumBesideWritersThatLackIt(t *testing.T) {
	inBothLayouts(t, func(t *testing.T, n *kv.Node, partitioned bool) {
		ctx, old, users := t.Context(), tenants(partitioned), tenants(partitioned)
		byAge := users.Sum("ages", func(u user) (Key, int64) { return K(u.Age / 10), int64(u.Age) })
		withoutSweeper(t, n, users)
		must(t, put(t, n, users, user{"a", "red", 11, nil}, user{"b", "red", 12, nil},
			user{"c", "red", 25, nil}, user{"d", "red", 13, nil}))
		must(t, put(t, n, old, user{"a", "red", 15, nil}, user{"c", "red", 31, nil},
			user{"e", "blue", 1, nil}, user{"d", "red", 14, nil}))
		must(t, n.Transact(ctx, func(tx *kv.Tx) error { return old.Delete(tx, K("red", "d")) }))
		check := func() {
			t.Helper()
			want := []Total{{K(0), 1, 1}, {K(1), 2, 27}, {K(3), 1, 31}}
			hasTotals(t, n.Reader(ctx), byAge, Query{}, want...)
			must(t, n.Snapshot(ctx, users.Prefix(), func(tx *kv.ReadTx) error {
				hasTotals(t, tx, byAge, Query{Since: K(1)}, want[1:]...)
				return nil
			}))
		}
		check()
		_, err := byAge.Get(struct{ kv.Reader }{n.Reader(ctx)}, K(1))
		is(t, err, ErrBuilding)
		must(t, users.Prepare(ctx, n))
		time.Sleep(time.Second)
		if check(); countKeys(t, n, "kvtable/users/m/") != 0 {
			t.Error("marks are left")
		}
	})
}

func TestSumAtItsLimits(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		ctx, users := t.Context(), tenants(false)
		ages := users.Sum("ages", agesOfTenant)
		must(t, users.Prepare(ctx, n))
		is(t, put(t, n, users, user{"a", "red", math.MinInt64, nil}), kv.ErrInvalid)
		must(t, put(t, n, users, user{"a", "red", -math.MaxInt64, nil}))
		must(t, put(t, n, users, user{"a", "red", math.MaxInt64, nil}))
		is(t, put(t, n, users, user{"b", "red", 1, nil}), kv.ErrOverflow)
		must(t, put(t, n, users, user{"b", "red", -5, nil}, user{"c", "red", 5, nil}))
		must(t, put(t, n, users, user{"b", "red", -6, nil}))
		hasTotals(t, n.Reader(ctx), ages, Query{}, Total{K("red"), 3, math.MaxInt64 - 1})

		// A marked record that overflows its total holds up no other.
		must(t, put(t, n, tenants(false), user{"d", "red", 2, nil}, user{"a", "white", 1, nil}))
		time.Sleep(time.Second)
		_, err := ages.Get(n.Reader(ctx), K("red"))
		if is(t, err, kv.ErrOverflow); countKeys(t, n, "kvtable/users/m/") != 1 {
			t.Error("got another number of marks, want 1")
		}

		sameName := tenants(false)
		sameName.Index("ages", age)
		is(t, sameName.Prepare(ctx, n), ErrSchema)
	})
}

func TestSumRaisesTheFormatAndRefusesExpiry(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		ctx, users, ann := t.Context(), tenants(false), user{ID: "ann", Email: "red"}
		expiring := New("users", tenantAndID,
			Options[user]{Expires: func(user) time.Time { return time.Now().Add(time.Hour) }})
		hasFormat := func(want string) {
			t.Helper()
			if got, _ := n.Get(ctx, users.core.Keys.AnySchema()); !strings.Contains(string(got), want) {
				t.Fatalf("got the schema %s, want %s", got, want)
			}
		}
		ages := users.Sum("ages", agesOfTenant)
		must(t, users.Prepare(ctx, n))
		hasFormat(`"format":2`)
		is(t, put(t, n, expiring, ann), ErrSchema)
		must(t, put(t, n, users, ann))

		must(t, users.DropIndex(ctx, n, "ages"))
		hasFormat(`"format":1`)
		_, err := ages.Get(n.Reader(ctx), K("red"))
		if is(t, err, ErrBuilding); countKeys(t, n, "kvtable/users/c/") != 0 {
			t.Error("counters are left")
		}
		must(t, put(t, n, expiring, user{ID: "bob", Email: "red"}))
		is(t, users.Prepare(ctx, n), ErrSchema)
		hasFormat(`"format":1`)

		defer func() { _ = recover() }()
		expiring.Sum("ages", agesOfTenant)
		t.Error("a table with Expires has got a sum")
	})
}

func TestCheckRepairsASumWhileItIsInUse(t *testing.T) {
	inBothLayouts(t, func(t *testing.T, n *kv.Node, partitioned bool) {
		ctx, users := t.Context(), tenants(partitioned)
		ages := users.Sum("ages", agesOfTenant)
		must(t, users.Prepare(ctx, n))
		must(t, put(t, n, users, user{"a", "red", 5, nil}, user{"b", "red", 6, nil},
			user{"c", "blue", 7, nil}, user{"d", "green", 8, nil}))
		count, _ := users.core.Keys.CounterPair("ages", "blue#")
		must(t, errors.Join(n.Delete(ctx, users.core.Keys.Record("red#a#")),
			n.Delete(ctx, users.core.Keys.Record("green#d#")), n.Set(ctx, count, []byte("many"))))
		_, err := ages.Get(n.Reader(ctx), K("blue"))
		is(t, err, ErrSchema)

		// Another Check has compared too, and comes second. A writer gets in before either mends.
		late, err := indexing.CompareSums(ctx, n, users.core, steps.FullSpeed)
		must(t, err)
		must(t, put(t, n, users, user{"e", "red", 100, nil}))
		var mended int
		must(t, late[0].Mend(ctx, n, &mended))
		is(t, late[0].Mend(ctx, n, &mended), indexing.ErrOvertaken)
		want := []Total{{K("blue"), 1, 7}, {K("red"), 2, 106}}
		hasTotals(t, n.Reader(ctx), ages, Query{}, want...)

		must(t, n.Delete(ctx, count))
		if report, err := users.Check(ctx, n); report != (Report{Records: 3, Totals: 1}) ||
			err != nil {
			t.Errorf("got %+v, %v", report, err)
		}
		hasTotals(t, n.Reader(ctx), ages, Query{}, want...)
	})
}

// countingReader counts the requests of a Reader, and the keys that they read.
type countingReader struct {
	kv.Reader
	requests, keys int
}

func (c *countingReader) Get(key []byte) ([]byte, error) {
	it, err := c.Lookup(key)
	return it.Value, err
}

func (c *countingReader) Lookup(key []byte) (kv.Item, error) {
	c.requests, c.keys = c.requests+1, c.keys+1
	return c.Reader.Lookup(key)
}

func (c *countingReader) GetMany(keys [][]byte) ([]kv.Item, error) {
	c.requests, c.keys = c.requests+1, c.keys+len(keys)
	return c.Reader.GetMany(keys)
}

func (c *countingReader) Scan(prefix []byte, opts ...kv.ScanOption) iter.Seq2[kv.Item, error] {
	return func(yield func(kv.Item, error) bool) {
		c.requests++
		for it, err := range c.Reader.Scan(prefix, opts...) {
			if c.keys++; !yield(it, err) {
				return
			}
		}
	}
}

func TestReadingASumCostsTheSameAmongManyRecords(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		users, stored := tenants(true), 0
		ages := users.Sum("ages", agesOfTenant)
		must(t, users.Prepare(t.Context(), n))
		for _, size := range testkit.BySize([]int{10, 500}, []int{1000, 5000}, []int{1000, 1e6}) {
			for stored < size {
				some := make([]user, min(500, size-stored))
				for i := range some {
					some[i], stored = user{fmt.Sprint(stored), "red", 2, nil}, stored+1
				}
				must(t, put(t, n, users, some...))
			}
			r := &countingReader{Reader: n.Reader(t.Context())}
			got, err := ages.Get(r, K("red"))
			if got != (Total{K("red"), int64(size), 2 * int64(size)}) ||
				r.requests != 1 || r.keys != 3 {
				t.Fatalf("got %v, %v among %d records, with %d requests for %d keys; want 1 for 3",
					got, err, size, r.requests, r.keys)
			}
		}
	})
}

// All writers are in their functions at once, and none has to run again.
func TestWritersOfOneSumDoNotConflict(t *testing.T) {
	const writers = 64
	for _, partitioned := range []bool{false, true} {
		kvtest.Bubble(t, func(t *testing.T) {
			c, users := kvtest.NewGroup(t, 1, kvtest.Split(2)), tenants(partitioned)
			ages := users.Sum("ages", agesOfTenant)
			must(t, users.Prepare(t.Context(), c.Node(0)))
			var runs atomic.Int64
			var wg sync.WaitGroup
			allIn := make(chan struct{})
			for i := range writers {
				n := c.Node(i % 2)
				wg.Go(func() {
					err := n.Transact(t.Context(), func(tx *kv.Tx) error {
						err := users.Insert(tx, user{fmt.Sprint(i), "red", i, nil})
						if runs.Add(1) == writers {
							close(allIn)
						}
						<-allIn
						return err
					})
					if err != nil {
						t.Error(err)
					}
				})
			}
			if wg.Wait(); runs.Load() != writers {
				t.Errorf("got %d runs, want %d", runs.Load(), writers)
			}
			hasTotals(t, c.Node(1).Reader(t.Context()), ages, Query{},
				Total{K("red"), writers, writers * (writers - 1) / 2})
		})
	}
}

func fillUp(t *testing.T, n *kv.Node) {
	for i, size := 0, 1<<16; size > 0; i++ {
		if n.Set(t.Context(), fmt.Append(nil, i), make([]byte, size)) != nil {
			size /= 2
		}
	}
}

// A full store refuses new records, but deletes those that count in a sum.
func TestFullStoreDeletesRecordsOfASum(t *testing.T) {
	ctx, users := t.Context(), tenants(true)
	ages := users.Sum("ages", agesOfTenant)
	n, err := kv.Open(ctx, kv.Options{MaxMemory: 1 << 20})
	must(t, err)
	defer n.Close()
	must(t, users.Prepare(ctx, n))
	must(t, put(t, n, users, user{"a", "red", 5, nil}, user{"b", "red", 2, nil}))
	fillUp(t, n)
	is(t, put(t, n, users, user{"c", "red", 1, nil}), kv.ErrFull)
	must(t, n.Transact(ctx, func(tx *kv.Tx) error { return users.Delete(tx, K("red", "a")) }))
	hasTotals(t, n.Reader(ctx), ages, Query{}, Total{K("red"), 1, 2})
}
