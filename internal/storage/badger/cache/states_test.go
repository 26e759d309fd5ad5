package cache

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"
	"unsafe"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage/badger/layout"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/internal/testing/testseed"
)

// The keys of these tests take turns in three shards.
var stateShards = []cluster.Shard{0, 70, cluster.NumShards - 1}

func shardOf(i int) cluster.Shard { return stateShards[i%len(stateShards)] }

func keyOf(i int) []byte {
	slot := cluster.Slot(shardOf(i)) * cluster.SlotsPerShard
	return layout.Key(nil, slot, fmt.Appendf(nil, "key%d", i))
}

func stateEntry(size int) layout.State { return layout.State{Kind: layout.KindEntry, Size: size} }

// database changes its keys at random, and tells its cache.
type database struct {
	*States
	t      *testing.T
	rnd    *rand.Rand
	states []layout.State
}

func newDatabase(t *testing.T, bytes int64, keys int) *database {
	seed := testseed.For(t)
	t.Logf("seed %d", seed)
	d := &database{NewStates(bytes), t, rand.New(rand.NewPCG(seed, 0)), make([]layout.State, keys)}
	for i := range d.states {
		d.states[i].Kind = layout.KindNone
	}
	return d
}

func (d *database) change(i int) {
	st := stateEntry(1 + d.rnd.IntN(65<<20))
	switch n := d.rnd.IntN(8); {
	case n < 4 && d.states[i].Kind == layout.KindTombstone:
		d.states[i] = layout.State{Kind: layout.KindNone}
		d.Purged(keyOf(i))
		return
	case n < 3:
		st.Kind, st.LSN = layout.KindTombstone, cluster.LSN(d.rnd.Uint64())
	case n < 6:
		st.ExpiresAt, st.Evictable = d.rnd.Int64(), n == 5
	}
	d.states[i] = st
	d.Put(keyOf(i), st)
}

func (d *database) churn(n int) {
	for range n {
		d.change(d.rnd.IntN(len(d.states)))
	}
}

// known verifies what the cache says, and returns of how many keys it says anything.
func (d *database) known() (n int) {
	d.t.Helper()
	for i, want := range d.states {
		got := d.Get(keyOf(i))
		if got.Kind == layout.KindUnknown {
			continue
		}
		purged := got.Kind == layout.KindTombstone && want.Kind == layout.KindNone
		if n++; got != want && !purged {
			d.t.Fatalf("key %d: %+v is known, %+v is there", i, got, want)
		}
	}
	return n
}

// passOver reads a shard's keys as they were at the call. It calls meanwhile before it reports any.
func (d *database) passOver(s cluster.Shard, meanwhile func()) {
	err := d.Pass(s, func(add func([]byte, layout.State)) error {
		was := append([]layout.State(nil), d.states...)
		meanwhile()
		for i, st := range was {
			if st.Kind != layout.KindNone && shardOf(i) == s {
				add(keyOf(i), st)
			}
		}
		return nil
	})
	if err != nil {
		d.t.Fatal(err)
	}
}

func (d *database) pass(meanwhile func()) {
	for _, s := range stateShards {
		d.passOver(s, meanwhile)
	}
}

// A pass over one shard must not make the keys of another one count as absent.
func TestPassCoversOnlyItsShard(t *testing.T) {
	d := newDatabase(t, MaxStateBytes, 3000)
	d.churn(6000)
	d.Clear()
	for i, s := range stateShards {
		d.passOver(s, func() {})
		if n := d.known(); n != 1000*(i+1) {
			t.Errorf("%d keys are known after %d passes", n, i+1)
		}
	}
}

func TestCompleteWhileKeysFit(t *testing.T) {
	keys := testkit.BySize(10_000, 10_000, 200_000)
	d := newDatabase(t, MaxStateBytes, keys)
	if n := d.known(); n != 0 {
		t.Errorf("a new cache knows %d keys", n)
	}
	d.Emptied()
	d.churn(4 * keys)
	if n := d.known(); n != keys {
		t.Errorf("%d of %d keys are known", n, keys)
	}
	for i, st := range d.states {
		if st.Kind == layout.KindNone && d.Get(keyOf(i)) != st {
			t.Fatalf("the tombstone of key %d has stayed", i)
		}
	}
	d.Clear()
	if n := d.known(); n != 0 {
		t.Errorf("%d keys are known after Clear", n)
	}
	d.pass(func() { d.churn(4 * keys) })
	if n := d.known(); n != keys {
		t.Errorf("%d of %d keys are known after a pass", n, keys)
	}
}

// A cache that is too small says less, but nothing wrong.
func TestExactWhenFull(t *testing.T) {
	const keys, bytes = 10_000, stateParts * 30 * slotBytes
	d := newDatabase(t, bytes, keys)
	d.Emptied()
	for range 3 {
		d.churn(2 * keys)
		if n := d.known(); n < keys/2 || n == keys {
			t.Errorf("%d of %d keys are known", n, keys)
		}
		d.pass(func() { d.churn(keys) })
		d.known()
	}
	taken := 0
	d.each(func(p *statePart) { taken += cap(p.slots)*int(unsafe.Sizeof(slot{})) + cap(p.extra)*8 })
	if taken > bytes {
		t.Errorf("%d bytes are taken, not %d", taken, bytes)
	}
}

func TestPassInVain(t *testing.T) {
	d := newDatabase(t, MaxStateBytes, 1000)
	d.churn(2000)
	d.Clear()
	broken := errors.New("broken")
	err := d.Pass(0, func(func([]byte, layout.State)) error { return broken })
	if n := d.known(); n != 0 || !errors.Is(err, broken) {
		t.Errorf("%d keys are known after a pass that returned %v", n, err)
	}
	d.pass(func() {
		d.churn(2000)
		d.Clear()
	})
	if n := d.known(); n != 0 {
		t.Errorf("%d keys are known from before Clear", n)
	}
}

func TestWantsPass(t *testing.T) {
	k := NewStates(stateParts * minSlots * slotBytes)
	if k.WantsPass(0, 0) {
		t.Error("a pass is wanted, though nothing was looked up")
	}
	for range 100 {
		k.Get(keyOf(0))
	}
	if !k.WantsPass(0, 100*lookupCost) || k.WantsPass(0, 101*lookupCost) || k.WantsPass(1, 0) {
		t.Errorf("100 lookups do not pay for exactly %d keys of their shard", 100*lookupCost)
	}
	if k.Fits(stateParts * minSlots) {
		t.Error("more keys fit than the cache can hold")
	}
	if n := stateParts * capacity(NewStates(1<<40).partSlots()); n/100_000 != 97 {
		t.Errorf("the largest cache holds %d keys", n)
	}
}

// When further engines join a host, each state cache gives up what is above its new share.
func TestStatesFollowTheirLimit(t *testing.T) {
	k := NewStates(MaxStateBytes)
	k.Emptied()
	const keys, limit = 20_000, 64 << 10
	for i := range keys {
		k.Put(keyOf(i), layout.State{Kind: layout.KindEntry, Size: 1})
	}
	k.Limit(limit)
	size := 0
	k.each(func(p *statePart) { size += len(p.slots) * slotBytes })
	if size > limit {
		t.Errorf("the cache takes %d bytes", size)
	}
	for i := range keys {
		if k.Get(keyOf(i)).Kind == layout.KindNone {
			t.Fatalf("key %d counts as absent", i)
		}
	}
}

func TestBulkWorkGetsItsPassSooner(t *testing.T) {
	k := NewStates(MaxStateBytes)
	k.Get(keyOf(0)) // the count then steps over manyMisses
	for range manyMisses / bulkWeight {
		k.Replaced(&layout.Change{Key: keyOf(0), Bulk: true})
	}
	if !k.WantsPass(0, manyMisses*lookupCost) || len(k.Missed()) == 0 {
		t.Error("no pass is wanted")
	}
}
