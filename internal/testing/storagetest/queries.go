package storagetest

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/record"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/internal/testing/testseed"
)

// asker puts random queries to an engine and to its model.
type asker struct {
	*node
	*rand.Rand
	keys [][]byte
}

func newAsker(t *testing.T, open Factory) *asker {
	seed := testseed.For(t)
	t.Logf("seed %d", seed)
	return &asker{node: primary(t, open(t, 0)), Rand: rand.New(rand.NewPCG(seed, 0))}
}

func (a *asker) key() []byte { return a.keys[a.IntN(len(a.keys))] }

// bound returns nil, a key, or the start of one.
func (a *asker) bound() []byte {
	k := a.key()
	return [][]byte{nil, nil, k, k[:a.IntN(len(k))]}[a.IntN(4)]
}

// hide puts hidden records into the slot of a key.
func (a *asker) hide(key []byte) {
	slot := cluster.KeySlot(key)
	a.write(record.NewCutoff(slot, 1), record.Record{
		Slot: slot, Key: record.ReceiptKey(slot, record.ReceiptID{1}), Value: []byte("r"),
	})
}

// ask compares some counts and scans with the model.
func (a *asker) ask(times int) {
	live := a.at(a.lsn).visible()
	for i := range times {
		prefix := a.bound()
		from := a.bound()
		to := a.bound()
		want := slices.DeleteFunc(slices.Clone(live), func(r record.Record) bool {
			return !bytes.HasPrefix(r.Key, prefix) || string(r.Key) < string(from) ||
				to != nil && string(r.Key) >= string(to)
		})
		keys, slot := storage.PrefixRange(prefix).Between(from, to), cluster.KeySlot(a.key())
		a.askTally(slot, keys, want)
		if i > times/2 && i%4 == 0 {
			a.askOrders(keys, want)
		}
		if i > times/2 { // the first counts find no order that a scan has left
			a.askSelect(slot, keys, want)
		}
	}
}

func (a *asker) askTally(slot cluster.Slot, keys storage.Range, in []record.Record) {
	q := storage.TallyQuery{Range: keys, Shard: slot.Shard(), Now: a.Int64N(3), Limit: math.MaxInt,
		Mask: 1<<(slot%cluster.SlotsPerShard) | a.Uint64()*a.Uint64N(2)}
	count, expired := 0, 0
	for _, r := range in {
		switch {
		case r.Slot.Shard() != q.Shard || q.Mask>>(r.Slot%cluster.SlotsPerShard)&1 == 0:
		case r.ExpiresAt != 0 && r.ExpiresAt <= q.Now:
			expired++
		default:
			count++
		}
	}
	got, err := a.e.Tally(q)
	a.must(err)
	if got.GaveUp != (expired > storage.MaxExpired) ||
		!got.GaveUp && (got.Count != count || len(got.Expired) != expired) {
		a.t.Fatalf("%+v: %d, and %d expired (gave up: %v); want %d and %d",
			q, got.Count, len(got.Expired), got.GaveUp, count, expired)
	}
}

func (a *asker) askSelect(slot cluster.Slot, keys storage.Range, want []record.Record) {
	q := storage.Query{Range: keys, Reverse: a.IntN(2) == 0, KeysOnly: a.IntN(2) == 0,
		Limit: 1 + a.IntN(len(a.keys)/8), Bytes: 1 + a.IntN(2*len(a.keys))}
	want = slices.DeleteFunc(want, func(r record.Record) bool { return r.Slot != slot })
	if q.Reverse {
		slices.Reverse(want)
	}
	var got []storage.Entry
	for len(got) <= len(want) {
		page, more, err := a.e.Select(slot, q)
		a.must(err)
		got = append(got, page...)
		if !more {
			break
		}
		q.Range = keys.After(page[len(page)-1].Key, q.Reverse)
	}
	if !same(got, want, q.KeysOnly) {
		a.t.Fatalf("%+v: %d entries that are not the %d of the model", q, len(got), len(want))
	}
}

// testQueries has keys on both sides of the hidden ones, and keys that are prefixes of others.
func testQueries(t *testing.T, open Factory) {
	a := newAsker(t, open)
	for i := 0; i < len(keyspace); i += 10 {
		a.hide(keyspace[i])
		for _, form := range []string{"%s", "%s\x00", "%s\xff", "%s\xff\xff", "a%s", "\xff%s"} {
			a.keys = append(a.keys, fmt.Appendf(nil, form, keyspace[i]))
		}
	}
	for range 4 {
		for range 100 {
			r := set(a.key(), "value"[:a.IntN(5)])
			r.ExpiresAt = a.Int64N(2) * (2 + a.Int64N(2))
			if a.IntN(4) == 0 {
				r = deletion(r.Key)
			}
			a.write(r)
		}
		a.ask(testkit.BySize(100, 100, 300))
	}
}

// testLargeSlot has a slot with many entries, then with many that have expired, then with a long
// series of deleted ones, and at last with one that has come back among those.
func testLargeSlot(t *testing.T, open Factory) {
	a := newAsker(t, open)
	var all, expired, deleted []record.Record
	for i := range 1000 {
		r := set(fmt.Appendf(nil, "{q}%03d", i), "v")
		a.keys, all = append(a.keys, r.Key), append(all, r)
		r.ExpiresAt = 2
		if i >= 100 && i < 450 {
			expired, deleted = append(expired, r), append(deleted, deletion(r.Key))
		}
	}
	a.hide(a.keys[0])
	for _, recs := range [][]record.Record{all, expired, deleted, {set(a.keys[400], "back")}} {
		a.write(recs...)
		a.ask(60)
	}
}

func testOneMoment(t *testing.T, open Factory) {
	n := primary(t, open(t, 0))
	var keys []storage.Key
	for i := 0; i < len(keyspace); i += 10 {
		keys = append(keys, storage.Key{Slot: cluster.KeySlot(keyspace[i]), Key: keyspace[i]})
	}
	reader := n.e
	if f, ok := reader.(flushed); ok {
		reader = f.DurableSnapshotter // it is to read while runs are committed
	}
	var stop atomic.Bool
	var wg sync.WaitGroup
	defer wg.Wait()
	defer stop.Store(true)
	wg.Go(func() {
		for !stop.Load() && !t.Failed() {
			got, err := reader.GetMany(keys, len(keys))
			torn := slices.ContainsFunc(got, func(e storage.Entry) bool {
				return e.LSN != got[0].LSN || e.Tombstone != (e.LSN == 0)
			})
			if err != nil || torn {
				t.Errorf("not one entry of the log: %v, %v", got, err)
			}
			runtime.Gosched()
		}
	})
	for range 200 {
		var recs []record.Record
		for _, k := range keys {
			recs = append(recs, set(k.Key, "v"))
		}
		n.write(recs...)
		if _, err := n.e.GetMany(keys, len(keys)-1); !errors.Is(err, storage.ErrTooMuch) {
			t.Fatalf("a byte more than is allowed: %v", err)
		}
	}
}
