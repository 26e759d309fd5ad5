//go:build heavy

package kvtable

import (
	"errors"
	"fmt"
	"iter"
	"testing"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/table"
	"github.com/hessonite/kv/internal/table/query"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvtest"
)

// withSnapshotBytes runs f on a standalone node that saves only so much for its snapshots.
func withSnapshotBytes(t *testing.T, bytes int64, f func(t *testing.T, n *kv.Node)) {
	kvtest.Bubble(t, func(t *testing.T) {
		n, err := kv.Open(t.Context(), kv.Options{SnapshotBytes: bytes})
		must(t, err)
		defer n.Close()
		f(t, n)
	})
}

// loopsOver returns a loop in each kind of order over the wallets of a tenant.
func (y *treasury) loopsOver(name string) map[string]func(kv.Reader) iter.Seq2[wallet, error] {
	org := K(name)
	loops := map[string]func(kv.Reader) iter.Seq2[wallet, error]{}
	for order, sel := range map[string]Selection[wallet]{
		"IDs":     y.wallets.In(org),
		"index":   y.bySeat.In(org),
		"Multi":   y.byTag.Range(org, K(0), Key{}),
		"words":   y.words.Match(org, "seat"),
		"OrderBy": y.wallets.In(org).OrderBy(y.bySeat, org),
		"SortBy":  y.byBalance.In(org).SortBy(func(p wallet) Key { return K(p.Seat) }),
	} {
		loops[order] = func(r kv.Reader) iter.Seq2[wallet, error] { return sel.All(r, Query{}) }
	}
	return loops
}

// turnAround reverses the seats of a tenant's first wallets. So those that a loop by seats has had
// lie ahead of it, and the others behind.
func (y *treasury) turnAround(t *testing.T, n *kv.Node, org string) {
	count := walletsOf[org]
	all, err := kv.Collect(y.wallets.All(n.Reader(t.Context()), Query{Prefix: K(org), Limit: count}))
	must(t, err)
	for i := range all {
		all[i].Seat = count - 1 - all[i].Seat
	}
	must(t, put(t, n, y.wallets, all...))
}

// meetsEachOnce runs a loop, calls body at each record, and checks that the loop has had each of so
// many wallets once. It returns how many others it has had.
func meetsEachOnce(
	t *testing.T, what string, loop iter.Seq2[wallet, error], count int, body func(visit int),
) (others int) {
	t.Helper()
	met := map[int]bool{}
	for p, err := range loop {
		if err != nil || met[p.No] {
			t.Fatalf("the loop by %s has got %+v, %v after %d records", what, p, err, len(met))
		}
		if p.No >= count {
			others++
		}
		met[p.No] = true
		body(len(met))
	}
	if len(met)-others != count {
		t.Errorf("the loop by %s has got %d of %d records", what, len(met)-others, count)
	}
	return others
}

func TestLoopSeesTheMomentOfItsStart(t *testing.T) {
	testkit.Slow(t)
	inBothLayouts(t, func(t *testing.T, n *kv.Node, partitioned bool) {
		y, ctx := newTreasury(t, n, partitioned), t.Context()
		for org, count := range walletsOf {
			for what, loop := range y.loopsOver(org) {
				others := meetsEachOnce(t, what, loop(n.Reader(ctx)), count, func(visit int) {
					if visit == 5 {
						y.turnAround(t, n, org)
						must(t, put(t, n, y.wallets, wallet{Org: org, No: count, Seat: count - 2}))
					}
				})
				if others > 0 {
					t.Errorf("the loop by %s has met a record that it has inserted", what)
				}
				must(t, second(y.wallets.DeleteAll(ctx, n, Query{Prefix: K(org, count)})))
			}
		}
	})
}

// manyWallets gives a tenant so many that a loop cannot have read them all at its start.
func (y *treasury) manyWallets(t *testing.T, n *kv.Node) []wallet {
	return y.addWallets(t, n, query.LoopAhead+100)
}

func (y *treasury) addWallets(t *testing.T, n *kv.Node, count int) (all []wallet) {
	for no := range count {
		all = append(all, wallet{Org: "many", No: no, Seat: no})
	}
	must(t, put(t, n, y.wallets, all...))
	return all
}

// reversed returns wallets with their seats in the opposite order.
func reversed(all []wallet) (turned []wallet) {
	for _, p := range all {
		p.Seat = len(all) - 1 - p.Seat
		turned = append(turned, p)
	}
	return turned
}

func TestLoopThatLosesItsSnapshotGoesOn(t *testing.T) {
	testkit.Slow(t)
	withSnapshotBytes(t, 1, func(t *testing.T, n *kv.Node) {
		y, r := newTreasury(t, n, true), n.Reader(t.Context())
		all := y.manyWallets(t, n)
		turn := func() {
			all = reversed(all)
			must(t, put(t, n, y.wallets, all...))
		}
		for what, loop := range y.loopsOver("many") {
			meetsEachOnce(t, what, loop(r), len(all), func(visit int) {
				if visit == 5 || visit == 200 {
					turn()
				}
			})
		}

		// It skips only once, and keeps its limit.
		visits := 0
		for p, err := range y.bySeat.All(r, Query{Prefix: K("many"), Skip: 10, Limit: 300}) {
			if must(t, err); p.No != 10+visits {
				t.Fatalf("got wallet %d as visit %d", p.No, visits)
			}
			if visits++; visits == 5 {
				must(t, second(y.wallets.DeleteAll(t.Context(), n, Query{Prefix: K("many"), Until: K(3)})))
			}
		}
		if visits != 300 {
			t.Errorf("got %d visits, want 300", visits)
		}

		// A loop over a table ends, although each visit adds a record ahead of it.
		visits = 0
		for p, err := range y.wallets.All(r, Query{Prefix: K("many")}) {
			p.No += len(all)
			must(t, errors.Join(err, put(t, n, y.wallets, p)))
			if visits++; visits > len(all) {
				t.Fatal("the loop meets its own records")
			}
		}
	})
}

func TestLongLoopWithAFilterRepeatsLittle(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		y := newTreasury(t, n, true)
		count, tests := len(y.addWallets(t, n, 1000)), 0
		sel := y.wallets.In(K("many")).Where(func(p wallet) bool {
			tests++
			return p.No%8 == 0
		})
		all, err := kv.Collect(sel.All(n.Reader(t.Context()), Query{}))
		if err != nil || len(all) != count/8 || tests > count+query.ShortRead {
			t.Errorf("got %d records after %d tests, and %v", len(all), tests, err)
		}
	})
}

func TestLoopOutlastsAFailover(t *testing.T) {
	testkit.Slow(t)
	for _, what := range []string{"IDs", "index"} {
		kvtest.Bubble(t, func(t *testing.T) {
			c := kvtest.NewGroup(t, 3)
			n := c.Node(2)
			y := newTreasury(t, n, true)
			all := y.addWallets(t, n, table.KeysAtOnce+100) // more than a request to another node returns
			meetsEachOnce(t, what, y.loopsOver("many")[what](n.Reader(t.Context())), len(all),
				func(visit int) {
					if visit == 5 {
						must(t, put(t, n, y.wallets, reversed(all)...))
						c.Kill(0)
					}
				})
		})
	}
}

func TestLoopLosesItsSnapshotBeforeTheUsers(t *testing.T) {
	withSnapshotBytes(t, 8<<10, func(t *testing.T, n *kv.Node) {
		y, ctx, key := newTreasury(t, n, true), t.Context(), []byte("export/1")
		must(t, n.Set(ctx, key, []byte("old")))
		must(t, n.Snapshot(ctx, key, func(tx *kv.ReadTx) error {
			must(t, n.Set(ctx, key, []byte("new")))
			loop := y.wallets.All(n.Reader(ctx), Query{Prefix: K("large")})
			meetsEachOnce(t, "IDs", loop, walletsOf["large"], func(visit int) {
				if visit == 1 {
					y.turnAround(t, n, "large")
				}
			})
			return second(tx.Get(key))
		}))
	})
}

// The entries of this index lie in one partition, and their records in all.
func TestLoopAcrossTenantsAndGroupsSeesOneMoment(t *testing.T) {
	testkit.Slow(t)
	kvtest.Bubble(t, func(t *testing.T) {
		n, users := distantGroups(t, 3, 1).Node(0), tenants(true)
		byState := users.Index("state", func(u user) Key { return K("open", u.ID) })
		must(t, users.Prepare(t.Context(), n))
		all := manyUsers(query.LoopAhead + 50)
		must(t, put(t, n, users, all...))
		visits := 0
		for u, err := range byState.All(n.Reader(t.Context()), Query{Prefix: K("open")}) {
			if must(t, err); u.Tags != nil {
				t.Fatalf("visit %d sees the loop's own write", visits)
			}
			if visits++; visits == 1 {
				last := all[len(all)-1]
				last.Tags = []string{"new"}
				must(t, put(t, n, users, last))
			}
		}
		if visits != len(all) {
			t.Errorf("got %d visits, want %d", visits, len(all))
		}
	})
}

func TestLongLoopOverASum(t *testing.T) {
	testkit.Slow(t)
	for _, snapshotBytes := range []int64{0, 1} {
		withSnapshotBytes(t, snapshotBytes, func(t *testing.T, n *kv.Node) {
			users, all := New("users", userID), manyUsers(query.TotalsAtOnce+50)
			byID := users.Sum("id", func(u user) (Key, int64) { return K(u.ID), int64(1 + len(u.Tags)) })
			must(t, users.Prepare(t.Context(), n))
			must(t, put(t, n, users, all...))
			visits, sum := 0, int64(0)
			for total, err := range byID.All(n.Reader(t.Context()), Query{Skip: 2}) {
				if must(t, err); total.Key != K(fmt.Sprintf("u%05d", 2+visits)) {
					t.Fatalf("got %v as visit %d", total, visits)
				}
				if visits++; visits == 1 {
					must(t, put(t, n, users, user{ID: all[len(all)-1].ID, Tags: []string{"new"}},
						user{ID: "z"}))
				}
				sum += total.Sum - 1
			}
			if visits != len(all)-2 || sum != snapshotBytes { // only a later snapshot shows the write
				t.Errorf("got %d visits and the sum %d", visits, sum)
			}
		})
	}
}

func TestStaleLoopStopsAtTheLastKeyOfItsStart(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		y := newTreasury(t, n, true)
		count, visits := len(y.manyWallets(t, n)), 0
		for p, err := range y.bySeat.All(n.Reader(t.Context(), kv.Stale(1)), Query{Prefix: K("many")}) {
			must(t, err)
			if visits++; visits == 1 {
				p.No, p.Seat = count, count
				must(t, put(t, n, y.wallets, p))
			}
		}
		if visits != count {
			t.Errorf("got %d visits, want %d", visits, count)
		}
	})
}

// A loop decodes only the records that its body gets, also if its first try is in vain.
func TestLoopDecodesOnlyWhatItYields(t *testing.T) {
	const count = query.ShortRead + 100
	var reads []kv.TableRead
	traced(t, &reads, func(t *testing.T, n *kv.Node) {
		y := newTreasury(t, n, true)
		y.addWallets(t, n, count)
		for _, sel := range []Selection[wallet]{y.wallets.In(K("many")), y.bySeat.In(K("many"))} {
			for _, c := range []struct{ length, wanted int }{{300, 300}, {300, 1}, {count, count}} {
				got := 0
				for p, err := range sel.All(n.Reader(t.Context()), Query{Until: K(c.length)}) {
					if err != nil || p.No != got {
						t.Fatalf("record %d is %v, with %v", got, p, err)
					}
					got++
					if got == c.wanted {
						break
					}
				}
				decoded := 0
				for _, read := range reads {
					decoded += read.Decoded
				}
				if got != c.wanted || decoded != got {
					t.Errorf("%+v: got %d records, and decoded %d", c, got, decoded)
				}
			}
		}
	})
}
