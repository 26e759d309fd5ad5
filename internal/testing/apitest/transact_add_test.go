//go:build heavy

package apitest

import (
	"context"
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/testing/testcluster"
	"github.com/hessonite/kv/kvtest"
	"github.com/hessonite/kv/transport"
)

// adding returns a function that adds to the key b, and writes a key in the other group.
func (r *txRig) adding(delta int64, opts ...kv.WriteOption) func(*kv.Tx, int) error {
	return func(tx *kv.Tx, _ int) error {
		tx.Add(r.a, 1)
		tx.Add(r.b, delta, opts...)
		return nil
	}
}

func TestAdditionsPassEachOther(t *testing.T) {
	txSetup{disk: true}.inBothCommits(t, func(t *testing.T, r *txRig) {
		must(t, r.Node(caller).Set(r.ctx, r.b, []byte("100"), kv.TTL(time.Hour), kv.Evictable()))
		p := r.prepare(r.addToBoth)
		r.transact(r.ctx, replicaB, r.adding(-1)).ends(nil).ran(1).after(0, 10*time.Millisecond)
		must(t, r.Node(replicaB).Transact(r.ctx, func(tx *kv.Tx) error {
			tx.Add(r.b, -2)
			return nil
		}))
		r.has(caller, "1 97")
		p.commit()
		r.has(caller, "11 107")
		if it, err := r.Node(caller).Lookup(r.ctx, r.b); it.ExpiresAt.IsZero() {
			t.Errorf("the counter has lost its expiry: %v", err)
		}
		r.rests(0)
	})
}

// In each case the second addition depends on whether the first one commits, or on their order.
func TestAdditionsThatDoNotCommuteTakeTurns(t *testing.T) {
	ttl := []kv.WriteOption{kv.TTL(time.Hour)}
	for name, c := range map[string]struct {
		start int64 // 0: the key holds nothing
		delta int64
		opts  []kv.WriteOption
		want  error
	}{
		"near the upper limit": {math.MaxInt64 - 15, 10, nil, kv.ErrOverflow},
		"near the lower limit": {math.MinInt64 + 5, -10, nil, nil},
		"a large step":         {1, math.MaxInt64 - 5, nil, kv.ErrOverflow},
		"it would expire":      {0, 1, ttl, nil},
		"it gets an expiry":    {5, 1, ttl, nil},
	} {
		t.Run(name, func(t *testing.T) {
			inTwoGroups(t, func(t *testing.T, r *txRig) {
				if c.start != 0 {
					r.set(fmt.Sprint(c.start), r.b)
				}
				p := r.prepare(r.addToBoth)
				second := r.transact(r.ctx, replicaB, r.adding(c.delta, c.opts...))
				second.waits()
				p.commit()
				want := c.start + 10
				if second.ends(c.want); c.want == nil {
					want += c.delta
				}
				r.has(caller, fmt.Sprint(want), r.b)
				it, _ := r.Node(caller).Lookup(r.ctx, r.b)
				if it.ExpiresAt.IsZero() != (c.opts == nil) {
					t.Errorf("the counter expires at %v", it.ExpiresAt)
				}
				r.rests(0)
			})
		})
	}
}

func TestAdditionToAnExpiredCounterWaitsForEarlierOnes(t *testing.T) {
	inTwoGroups(t, func(t *testing.T, r *txRig) {
		must(t, r.Node(caller).Set(r.ctx, r.b, []byte("100"), kv.TTL(100*time.Millisecond)))
		p := r.prepare(r.addToBoth)
		time.Sleep(200 * time.Millisecond)
		second := r.transact(r.ctx, replicaB, r.adding(1))
		second.waits()
		p.commit()
		second.ends(nil)
		r.has(caller, "11 1")
	})
}

func TestAdditionToAKeyThatWasReadOwnsIt(t *testing.T) {
	txSetup{}.withoutLastAgent(t, func(t *testing.T, r *txRig) {
		p := r.prepare(func(tx *kv.Tx, run int) error {
			_, _ = tx.Get(r.b)
			return r.addToBoth(tx, run)
		})
		second := r.transact(r.ctx, replicaB, r.addToBoth)
		second.waits()
		p.commit()
		second.ends(nil)
		r.has(caller, "20 20")
	})
}

// Two additions are always prepared, and each is resolved while the next one still is.
func TestAdditionsDoNotStarveStrictReads(t *testing.T) {
	bubble(t, func(t *testing.T) {
		net := transport.NewNetwork(transport.WithLatency(time.Millisecond))
		c := kvtest.NewGroup(t, 2, kvtest.Split(2), kvtest.WithNetwork(net))
		ctx, cancel := context.WithCancel(t.Context())
		r := &txRig{Cluster: c, t: t, ctx: ctx, groups: 2}
		r.a, r.b = r.key(0, "k/a"), r.key(1, "k/b")
		for range 8 {
			r.start(func() (err error) {
				for ctx.Err() == nil {
					err = r.Node(caller).Transact(ctx, func(tx *kv.Tx) error {
						return r.addToBoth(tx, 0)
					})
				}
				return err
			})
		}
		time.Sleep(50 * time.Millisecond)
		for _, read := range strictReads(r, r.Node(replicaB), r.b) {
			c := r.start(read)
			<-c.done
			if c.after(0, 200*time.Millisecond); c.err != nil &&
				!strings.HasPrefix(c.err.Error(), "it finds") {
				t.Error(c.err)
			}
		}
		cancel()
		r.tasks.Wait()
	})
}

// The read waits for the first addition. Meanwhile a second one is prepared and decided, and a
// third one commits, which may depend on the second. The read must not show the third alone.
func TestStrictReadShowsNoAdditionWithoutAnEarlierOne(t *testing.T) {
	strict := kv.Linearizable()
	for name, read := range map[string]func(r *txRig) string{
		"Get": func(r *txRig) string {
			it, err := r.Node(primaryB).Lookup(r.ctx, r.b, strict)
			return shown([]kv.Item{it}, err)
		},
		"Scan": func(r *txRig) (got string) {
			for it, err := range r.Node(primaryB).Scan(r.ctx, r.b, strict) {
				got += shown([]kv.Item{it}, err)
			}
			return got
		},
	} {
		t.Run(name, func(t *testing.T) {
			inTwoGroups(t, func(t *testing.T, r *txRig) {
				first, got := r.prepare(r.addToBoth), ""
				reading := r.start(func() error { got = read(r); return nil })
				commit := r.hold(aCommit, replicaB, primaryA)
				second := r.transact(r.ctx, replicaB, r.adding(100))
				resolve := r.hold(aResolve, replicaB, primaryB)
				commit.release()
				third := r.transact(r.ctx, primaryB, func(tx *kv.Tx, _ int) error {
					tx.Add(r.b, 1000)
					return nil
				})
				first.commit()
				time.Sleep(10 * time.Millisecond)
				resolve.release()
				second.ends(nil)
				third.ends(nil)
				if reading.ends(nil); got != "10" && got != "1110" {
					t.Errorf("the read shows %s", got)
				}
			})
		})
	}
}

func TestPreparedAdditionsOutlastTheirPrimary(t *testing.T) {
	txSetup{}.withoutLastAgent(t, func(t *testing.T, r *txRig) {
		held := r.hold(aCommit, caller, primaryA)
		first, second := r.transact(r.ctx, caller, r.addToBoth),
			r.transact(r.ctx, caller, r.adding(1))
		must(t, r.Node(primaryB).HandOver(r.ctx, kvtest.ID(replicaB)))
		testcluster.Settle(t, r.Cluster)
		r.wantIntents(replicaB, 2)
		held.release()
		first.ends(nil)
		second.ends(nil)
		r.has(caller, "11 11")
	})
}
