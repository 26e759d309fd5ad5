//go:build heavy

package kvtable

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/table"
	"github.com/hessonite/kv/internal/table/query"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/internal/testing/testseed"
	"github.com/hessonite/kv/kvtest"
)

type wallet struct {
	Org               string
	No, Seat, Balance int
}

// treasury has wallets, between which transfers move money and swap seats. At every moment the
// balances of a tenant add up to 0, and each of its seats is taken.
type treasury struct {
	wallets                  *Table[wallet]
	byBalance, bySeat, byTag *Index[wallet]
	words                    *Search[wallet]
	bySign                   *Sum[wallet]
}

// walletsOf has a tenant whose loops need no snapshot, and one whose loops do.
var walletsOf = map[string]int{"small": 12, "large": query.ShortRead + 20}

func newTreasury(t *testing.T, n *kv.Node, partitioned bool) *treasury {
	y := &treasury{wallets: New("wallets", func(p wallet) Key { return K(p.Org, p.No) },
		Options[wallet]{Partitioned: partitioned})}
	y.byBalance = y.wallets.Index("balance", func(p wallet) Key { return K(p.Org, p.Balance) })
	y.bySeat = y.wallets.Index("seat", func(p wallet) Key { return K(p.Org, p.Seat) })
	y.byTag = y.wallets.Multi("tag", func(p wallet) []Key {
		return []Key{K(p.Org, p.Seat), K(p.Org, -1-p.Seat)}
	})
	y.words = NewSearch("words", y.wallets, func(p wallet) (Key, string) {
		return K(p.Org), fmt.Sprint("seat", p.Seat)
	})
	y.bySign = y.wallets.Sum("sign", func(p wallet) (Key, int64) {
		return K(p.Org, p.Balance > 0), int64(p.Balance)
	})
	must(t, y.wallets.Prepare(t.Context(), n))
	for org, count := range walletsOf {
		var all []wallet
		for no := range count {
			all = append(all, wallet{Org: org, No: no, Seat: no})
		}
		must(t, put(t, n, y.wallets, all...))
	}
	return y
}

func (y *treasury) transfer(ctx context.Context, n *kv.Node, org string, r *rand.Rand) error {
	pair, amount := r.Perm(walletsOf[org]), 1+r.IntN(50)
	return n.Transact(ctx, func(tx *kv.Tx) error {
		found, err := y.wallets.GetMany(tx, K(org, pair[0]), K(org, pair[1]))
		if err != nil {
			return err
		}
		from, to := found[K(org, pair[0])], found[K(org, pair[1])]
		from.Balance -= amount
		to.Balance += amount
		from.Seat, to.Seat = to.Seat, from.Seat
		return errors.Join(y.wallets.Put(tx, from), y.wallets.Put(tx, to))
	})
}

// calls returns each kind of call on a tenant. It fails unless its result is of one moment.
func (y *treasury) calls(name string) map[string]func(kv.Reader) error {
	org, want, page := K(name), walletsOf[name], Query{Limit: 1000}
	within := Query{Prefix: org, Limit: 1000}
	counted := func(count int, err error) error {
		if err == nil && count != want {
			return fmt.Errorf("got %d wallets, want %d", count, want)
		}
		return err
	}
	balanced := func(all []wallet, err error) error {
		total, seats := 0, map[int]bool{}
		for _, p := range all {
			total, seats[p.Seat] = total+p.Balance, true
		}
		if err == nil && (total != 0 || len(seats) != len(all)) {
			return fmt.Errorf("got the total %d, and %d seats for %d", total, len(seats), len(all))
		}
		return counted(len(all), err)
	}
	listed := func(p Page[wallet], err error) error { return balanced(p.Items, err) }
	withTotal := func(p Page[wallet], total int, err error) error {
		return errors.Join(listed(p, err), counted(total, err))
	}
	summed := func(totals []Total, err error) error {
		var all Total
		for _, total := range totals {
			all.Count, all.Sum = all.Count+total.Count, all.Sum+total.Sum
		}
		if err == nil && all.Sum != 0 {
			return fmt.Errorf("got the totals %v", totals)
		}
		return counted(int(all.Count), err)
	}
	either := y.wallets.In(org).
		AndAny(y.byBalance.Range(org, Key{}, K(0)), y.byBalance.Range(org, K(0), Key{}))
	bySeats := y.byBalance.In(org).SortBy(func(p wallet) Key { return K(p.Seat) })
	return map[string]func(kv.Reader) error{
		"Table.List":  func(r kv.Reader) error { return listed(y.wallets.List(r, within)) },
		"Index.List":  func(r kv.Reader) error { return listed(y.byBalance.List(r, within)) },
		"Find":        func(r kv.Reader) error { return listed(y.words.Find(r, org, "seat", page)) },
		"SortBy":      func(r kv.Reader) error { return listed(bySeats.List(r, page)) },
		"Table.Count": func(r kv.Reader) error { return counted(y.wallets.Count(r, within)) },
		"Index.Count": func(r kv.Reader) error { return counted(y.byBalance.Count(r, within)) },
		"AndAny": func(r kv.Reader) error {
			return withTotal(either.OrderBy(y.bySeat, org).ListWithTotal(r, page))
		},
		"Multi": func(r kv.Reader) error { return withTotal(y.byTag.In(org).ListWithTotal(r, page)) },
		"Table.All": func(r kv.Reader) error {
			return balanced(kv.Collect(y.wallets.All(r, Query{Prefix: org})))
		},
		"Index.All": func(r kv.Reader) error {
			return balanced(kv.Collect(y.byBalance.All(r, Query{Prefix: org})))
		},
		"Index.Get": func(r kv.Reader) error { return second(y.bySeat.Get(r, K(org, 3))) },
		"GetMany": func(r kv.Reader) error {
			var ids []Key
			for no := range want {
				ids = append(ids, K(org, no))
			}
			found, err := y.wallets.GetMany(r, ids...)
			var all []wallet
			for _, p := range found {
				all = append(all, p)
			}
			return balanced(all, err)
		},
		"Sum.All": func(r kv.Reader) error {
			return summed(kv.Collect(y.bySign.All(r, Query{Prefix: org})))
		},
		"Sum.GetMany": func(r kv.Reader) error {
			found, err := y.bySign.GetMany(r, K(org, false), K(org, true))
			return summed([]Total{found[K(org, false)], found[K(org, true)]}, err)
		},
	}
}

// oneWayTrip is how long a message takes in these tests.
const oneWayTrip = 500 * time.Microsecond

// distantGroups opens groups whose nodes are all a millisecond's round trip apart.
func distantGroups(t *testing.T, groups, nodes int, opts ...kvtest.Option) *kvtest.Cluster {
	c := kvtest.NewGroup(t, nodes, append(opts, kvtest.Split(groups))...)
	for i := range c.Len() {
		for j := range i {
			c.Network.Delay(cluster.NodeID(kvtest.ID(i)), cluster.NodeID(kvtest.ID(j)), oneWayTrip)
		}
	}
	return c
}

// hostAndWorker opens a host with a disk, and a worker that is a millisecond's round trip away.
func hostAndWorker(t *testing.T) *kvtest.Hosts {
	c := kvtest.NewHosts(t, 1)
	worker := c.AddWorker()
	c.SlowLink(0, worker, oneWayTrip)
	c.SlowLink(worker, 0, oneWayTrip)
	return c
}

func TestEveryCallSeesOneMoment(t *testing.T) {
	testkit.Slow(t)
	groups := func(groups, nodes int, opts ...kvtest.Option) func(*testing.T) (_, _ *kv.Node) {
		return func(t *testing.T) (writer, reader *kv.Node) {
			c := distantGroups(t, groups, nodes, opts...)
			return c.Node(0), c.Node(c.Len() - 1)
		}
	}
	worker := func(t *testing.T) (writer, reader *kv.Node) {
		c := hostAndWorker(t)
		return c.Node(0), c.Node(1)
	}
	for _, c := range []struct {
		name        string
		partitioned bool
		open        func(*testing.T) (writer, reader *kv.Node)
	}{
		{"primary in memory", false, groups(1, 1)},
		{"primary on disk", true, groups(1, 1, kvtest.OnDisk())},
		{"replica", true, groups(1, 2)},
		{"worker", true, worker},
		{"three groups", false, groups(3, 1)},
		{"three groups with tenants", true, groups(3, 1)},
	} {
		t.Run(c.name, func(t *testing.T) {
			random := rand.New(rand.NewPCG(testseed.For(t), 0))
			kvtest.Bubble(t, func(t *testing.T) {
				writer, reader := c.open(t)
				y := newTreasury(t, writer, c.partitioned)
				pause := func() { time.Sleep(time.Duration(random.IntN(4000)) * time.Microsecond) }
				if writer == reader { // its calls take no time
					pause = runtime.Gosched
				}
				var isOver atomic.Bool
				var writing sync.WaitGroup
				defer writing.Wait()
				defer isOver.Store(true)
				writing.Go(func() {
					for ; !isOver.Load(); pause() {
						org := oneOf(random, []string{"small", "small", "large"})
						if err := y.transfer(t.Context(), writer, org, random); err != nil {
							t.Error(err)
							return
						}
					}
				})
				for range testkit.BySize(6, 40, 360) { // the last makes over 10,000 calls
					for org := range walletsOf {
						for name, call := range y.calls(org) {
							if err := call(reader.Reader(t.Context())); err != nil {
								t.Fatalf("%s of %s: %v", name, org, err)
							}
						}
					}
				}
			})
		})
	}
}

// The filter of the first half swaps the halves, before the second is read.
func TestWriteInTheMiddleOfACall(t *testing.T) {
	inBothLayouts(t, func(t *testing.T, n *kv.Node, partitioned bool) {
		y, org, count := newTreasury(t, n, partitioned), K("small"), walletsOf["small"]
		swap := sync.OnceFunc(func() { y.turnAround(t, n, "small") })
		first := y.bySeat.Range(org, Key{}, K(count/2)).Where(func(wallet) bool {
			swap()
			return true
		})
		both := y.wallets.In(org).AndAny(first, y.bySeat.Range(org, K(count/2), Key{}))
		if got, err := both.Count(n.Reader(t.Context()), Query{}); got != count {
			t.Errorf("got %d wallets, %v; want %d", got, err, count)
		}
	})
}

func TestCallThatLosesEverySnapshotEnds(t *testing.T) {
	withSnapshotBytes(t, 1, func(t *testing.T, n *kv.Node) {
		y, random := newTreasury(t, n, true), rand.New(rand.NewPCG(1, 2))
		sel := y.byBalance.In(K("small")).Where(func(wallet) bool {
			return y.transfer(t.Context(), n, "small", random) != nil
		})
		_, err := y.wallets.In(K("small")).AndAny(sel, sel).List(n.Reader(t.Context()), Query{})
		is(t, err, kv.ErrVersionGone)
	})
}

// The primaries count. A key that has changed since the snapshot makes them read the keys.
func TestCountOfASnapshot(t *testing.T) {
	testkit.Slow(t)
	kvtest.Bubble(t, func(t *testing.T) {
		n, users := distantGroups(t, 2, 1).Node(0), New("users", userID)
		must(t, put(t, n, users, manyUsers(2500)...))
		must(t, n.Snapshot(t.Context(), nil, func(tx *kv.ReadTx) error {
			for _, added := range []string{"", "u00100a", "u00100b", "u00100c"} {
				if added != "" {
					must(t, put(t, n, users, user{ID: added}))
				}
				for q, want := range map[Query]int{{}: 2500, {Limit: 1100}: 1100,
					{From: K("u00050"), To: K("u02450"), Reverse: true}: 2400} {
					if count, err := users.Count(tx, q); count != want {
						t.Errorf("%+v counts %d, %v; want %d", q, count, err, want)
					}
				}
			}
			return nil
		}))
	})
}

func TestWritersKeepTheirRateBesideReadersOfTotals(t *testing.T) {
	testkit.Slow(t)
	kvtest.Bubble(t, func(t *testing.T) {
		c, users := distantGroups(t, 3, 1), New("users", userID)
		byAge := users.Index("age", age)
		must(t, users.Prepare(t.Context(), c.Node(0)))
		must(t, put(t, c.Node(0), users, manyUsers(30)...))
		measure := func(readers int) (writes, reads int64) {
			var written, read atomic.Int64
			var tasks sync.WaitGroup
			end := time.Now().Add(testkit.BySize[time.Duration](500, 2000, 10_000) * time.Millisecond)
			repeat := func(count *atomic.Int64, call func() error) {
				for ; time.Now().Before(end); count.Add(1) {
					if err := call(); err != nil {
						t.Error(err)
						return
					}
				}
			}
			for i, u := range manyUsers(6) {
				tasks.Go(func() {
					repeat(&written, func() error {
						u.Age++
						return put(t, c.Node(i%3), users, u)
					})
				})
			}
			for i := range readers {
				tasks.Go(func() {
					repeat(&read, func() error {
						_, total, err := byAge.Range(Key{}, K(0), Key{}).
							ListWithTotal(c.Node(i%3).Reader(t.Context()), Query{Limit: 2})
						if err == nil && total != 30 {
							return fmt.Errorf("got the total %d, want 30", total)
						}
						return err
					})
				})
			}
			tasks.Wait()
			return written.Load(), read.Load()
		}
		alone, _ := measure(0)
		beside, reads := measure(32)
		t.Logf("%d writes alone, and %d beside %d totals", alone, beside, reads)
		if 4*beside < 3*alone || reads < 4*32 {
			t.Error("want three quarters of the writes, and some totals for each reader")
		}
	})
}

func TestHungDiskBlocksNoQueryOfUnchangedRecords(t *testing.T) {
	testkit.Slow(t)
	kvtest.Bubble(t, func(t *testing.T) {
		c := hostAndWorker(t)
		y := newTreasury(t, c.Node(0), true)
		const brief = 200 * time.Millisecond
		must(t, c.Node(0).Set(t.Context(), []byte("brief"), nil, kv.TTL(brief)))
		c.HangDisk(0)
		var writing sync.WaitGroup
		random := rand.New(rand.NewPCG(1, 2))
		writing.Go(func() { _ = y.transfer(t.Context(), c.Node(0), "small", random) })
		defer writing.Wait()
		defer c.HealDisk(0)
		calls := y.calls("large")
		run := func(host int, name string) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			if err := calls[name](c.Node(host).Reader(ctx)); err != nil {
				t.Errorf("%s on host %d: %v", name, host, err)
			}
		}
		time.Sleep(10 * time.Millisecond)
		for name := range calls {
			run(0, name)
			run(1, name)
		}
		time.Sleep(brief) // now an expiry waits for the disk too
		run(0, "Index.All")
		run(1, "Table.Count")
	})
}

// A snapshot of a query pins writes that are not committed, and must not show them until they are.
func TestQueryWaitsForTheCommitOfWhatItShows(t *testing.T) {
	kvtest.Bubble(t, func(t *testing.T) {
		c, users := distantGroups(t, 1, 2), New("users", userID)
		n := c.Node(0)
		must(t, put(t, n, users, user{ID: "ann"}))
		c.Network.Delay(cluster.NodeID(kvtest.ID(0)), cluster.NodeID(kvtest.ID(1)), 50*time.Millisecond)
		sorted := users.Where(func(user) bool { return true }).SortBy(age) // its loop takes a snapshot
		for _, call := range []func(){
			func() { must(t, second(kv.Collect(sorted.All(n.Reader(t.Context()), Query{})))) },
			func() {
				ways, in := table.DoorOf(n.Reader(t.Context())).Moments(), users.core.ReachOf(table.Key{}, false)
				must(t, ways.Snapshot(in.Scope,
					func(r kv.Reader) error { return second(users.Get(r, K("bob"))) }))
			},
		} {
			var writing sync.WaitGroup
			writing.Go(func() { _ = put(t, n, users, user{ID: "bob"}) })
			time.Sleep(time.Millisecond)
			began := time.Now()
			call()
			if took := time.Since(began); took < 90*time.Millisecond {
				t.Errorf("the call has ended after %v, before the replica has got the write", took)
			}
			writing.Wait()
		}
	})
}

func TestLocalOnlyQueryIsNotForwarded(t *testing.T) {
	kvtest.Bubble(t, func(t *testing.T) {
		c, users := kvtest.NewGroup(t, 2), New("users", userID)
		must(t, put(t, c.Node(0), users, user{ID: "ann"}))
		must(t, second(users.Count(c.Node(0).Reader(t.Context(), kv.LocalOnly()), Query{})))
		_, err := users.Count(c.Node(1).Reader(t.Context(), kv.LocalOnly()), Query{})
		if _, isMoved := errors.AsType[*kv.MovedError](err); !isMoved {
			t.Errorf("got %v, want a MovedError", err)
		}
	})
}
