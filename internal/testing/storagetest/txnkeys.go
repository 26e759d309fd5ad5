package storagetest

import (
	"bytes"
	"maps"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/record"
	"github.com/hessonite/kv/internal/testing/testkit"
)

func txnRecord(slot cluster.Slot, kind record.TxnKind, n uint16, value string) record.Record {
	return record.Record{Slot: slot, Key: record.TxnKey(slot, kind, n), Value: []byte(value)}
}

func intent(slot cluster.Slot, n uint16) record.Record {
	return txnRecord(slot, record.Intent, n, "intent")
}

func decision(slot cluster.Slot, n uint16) record.Record {
	return txnRecord(slot, record.Decision, n, "decision")
}

func tombstoneOf(r record.Record) record.Record {
	return record.Record{Slot: r.Slot, Key: r.Key, Tombstone: true}
}

// drawTxnRecords draws intents, decisions and tombstones of them. There are few keys, so that they
// are reused.
func (n *node) drawTxnRecords(t *rapid.T) (recs []record.Record) {
	kinds := rapid.SampledFrom([]record.TxnKind{record.Intent, record.Intent, record.Decision})
	byKey := state{}
	for range rapid.IntRange(1, 3).Draw(t, "hidden records") {
		slot, number := cluster.KeySlot(drawKey(t)), rapid.Uint16Range(0, 1).Draw(t, "number")
		r := txnRecord(slot, kinds.Draw(t, "kind"), number, drawValue(t, n.lsn+1))
		if rapid.Bool().Draw(t, "resolved") {
			r = tombstoneOf(r)
		}
		byKey[string(r.Key)] = r
	}
	for _, key := range slices.Sorted(maps.Keys(byKey)) {
		recs = append(recs, byKey[key])
	}
	return recs
}

// listed returns what TxnKeys lists, as a set.
func listed(t tb, e storage.Engine) map[string]bool {
	t.Helper()
	keys := map[string]bool{}
	for _, k := range e.TxnKeys() {
		if r := (record.Record{Slot: k.Slot, Key: k.Key}); r.Verify() != nil ||
			!record.IsTxnKey(k.Slot, k.Key) {
			t.Fatalf("%q is listed, and is no intent or decision of slot %d", k.Key, k.Slot)
		}
		keys[string(k.Key)] = true
		clear(k.Key) // it belongs to the caller
	}
	return keys
}

// checkTxnKeys compares an engine's intents and decisions with a state, and returns how many
// tombstones of them it has. At rest, an engine must list no key that is gone: the list would grow.
func checkTxnKeys(t tb, e storage.Engine, want state) (tombstones int64) {
	t.Helper()
	horizons := e.Horizons()
	keys := listed(t, e)
	for key, r := range want {
		if !record.IsTxnKey(r.Slot, r.Key) {
			continue
		}
		got, ok, err := e.Get(r.Slot, r.Key, nil)
		if msg := differs(got, ok, r, true, horizons[r.Slot.Shard()]); err != nil || msg != "" {
			t.Fatalf("get %q: %.200s (%v)", key, msg, err)
		}
		if keys[key] == r.Tombstone {
			t.Fatalf("%q: listed is %v, deleted is %v", key, keys[key], r.Tombstone)
		}
		delete(keys, key)
		if ok && got.Tombstone {
			tombstones++
		}
	}
	for key := range keys {
		t.Fatalf("%q is listed, the log has nothing", key)
	}
	return tombstones
}

// withIntents returns a primary that has written the keyspace, with an intent and a decision in
// each of its slots.
func withIntents(t *testing.T, open Factory) *node {
	n, _ := filled(t, open)
	for i := 0; i < len(keyspace); i += 10 {
		slot := cluster.KeySlot(keyspace[i])
		n.write(intent(slot, 0), decision(slot, 0))
	}
	return n
}

// testTxnKeysOfSyncs brings intents and their tombstones by each kind of sync.
func testTxnKeysOfSyncs(t *testing.T, open Factory) {
	src := withIntents(t, open)
	s := newSyncer(t, src, open(t, 0))
	s.stage(allKinds(storage.StageFull))
	s.all(storage.StageFull)
	check(t, s.dst, state{}, keyspace)
	s.install()
	check(t, s.dst, src.at(src.lsn), keyspace)
	for i, kind := range []storage.StageKind{storage.StageLog, storage.StageDelta,
		storage.StageFull} {
		slot, old := cluster.KeySlot(keyspace[10*i]), src.at(src.lsn)
		src.write(tombstoneOf(intent(slot, 0)), intent(slot, 1))
		kinds := allKinds(storage.StageLog)
		kinds[slot.Shard()] = kind
		s.stage(kinds)
		if kind != storage.StageLog {
			s.stream(slot.Shard(), kind)
		}
		s.replay(src.write(tombstoneOf(decision(slot, 0)), intent(slot, 2)))
		check(t, s.dst, old, keyspace)
		s.install()
		check(t, s.dst, src.at(src.lsn), keyspace)
	}
}

// testTxnKeysThatGo removes intents in each way that leaves no tombstones.
func testTxnKeysThatGo(t *testing.T, open Factory) {
	n, shards := withIntents(t, open), busyShards()
	check(t, n.e, n.at(n.write(markOf(shards[0]))), keyspace)
	check(t, n.e, n.at(n.write(record.NewClear(shards[1]))), keyspace)
	want := n.at(n.write(intent(cluster.KeySlot(keyspace[0]), 0)))
	check(t, n.e, want, keyspace)

	at := slices.IndexFunc(keyspace, func(key []byte) bool { return shardOf(key) == shards[2] })
	slot := cluster.KeySlot(keyspace[at])
	drop := cluster.Slots(slot, slot).Union(shards[3].Slots())
	n.must(n.e.DropSlots(drop))
	maps.DeleteFunc(want, func(_ string, r record.Record) bool { return drop.Has(r.Slot) })
	check(t, n.e, want, keyspace)

	n.must(n.e.Reset())
	check(t, n.e, state{}, keyspace)
}

// testTxnKeysAtOnce asks right after each Apply, while an engine on disk commits.
func testTxnKeysAtOnce(t *testing.T, open Factory) {
	n := primary(t, open(t, 0))
	for i := range testkit.BySize(500, 2000, 50_000) {
		r := intent(cluster.Slot(i%3*100), uint16(i%2))
		n.write(r)
		for range i % 8 {
			if !listed(t, n.e)[string(r.Key)] {
				t.Fatalf("the intent of record %d is not listed", n.lsn)
			}
		}
		n.write(tombstoneOf(r))
	}
	check(t, n.e, n.at(n.lsn), keyspace)
	// Once it has found that none is left, TxnKeys waits for no writer.
	for s := range cluster.AllSlots().Shards() {
		n.e.Lock(s)
		defer n.e.Unlock(s)
	}
	if keys := n.e.TxnKeys(); keys != nil {
		t.Errorf("%d keys are listed", len(keys))
	}
}

// testTxnKeysAreReused checks that resolved intents leave only the tombstone of each key behind.
func testTxnKeysAreReused(t *testing.T, open Factory) {
	n := primary(t, open(t, 0))
	slot := cluster.KeySlot(keyspace[0])
	r := txnRecord(slot, record.Intent, 0, string(bytes.Repeat([]byte{'v'}, 1500)))
	for i := range testkit.BySize(3000, 10_000, 100_000) {
		n.write(r)
		n.write(tombstoneOf(r))
		if i == 100 {
			n.purge(n.lsn-1, 0)
		}
	}
	check(t, n.e, n.at(n.lsn), keyspace)
	if s := n.e.Stats(); s.Hidden != 0 || s.Tombstones != 1 || s.Bytes > 32<<10 {
		t.Fatalf("after all were resolved: %+v", s)
	}
	n.purge(n.lsn, 0)
	if s := n.e.Stats(); s.Tombstones != 0 || s.LiveBytes != 0 {
		t.Fatalf("after a purge: %+v", s)
	}
}

// testIntentsBesideReceipts checks that neither is taken for the other.
func testIntentsBesideReceipts(t *testing.T, open Factory) {
	n := primary(t, open(t, 0))
	slot := cluster.KeySlot(keyspace[0])
	receipt := func(at int64) record.Record {
		return record.Record{Slot: slot, Key: record.ReceiptKey(slot, record.ReceiptID{}.At(at))}
	}
	const late = int64(record.Intent)<<40 + 1<<24 // its key is sorted between two intents
	n.write(intent(slot, 0), intent(slot, 1), decision(slot, 0), tombstoneOf(decision(slot, 1)),
		receipt(5), receipt(late), record.NewCutoff(slot, late), set(keyspace[0], "v"))
	if s := n.e.Stats(); s.Hidden != 6 || s.Receipts != 2 || s.Entries != 1 {
		t.Fatalf("%+v", s)
	}
	if keys, err := n.e.ReceiptKeys(slot, 9); err != nil || len(keys) != 2 {
		t.Fatalf("the receipts are %q (%v)", keys, err)
	}
	n.must(n.e.DropReceipts(n.e.DueReceipts(late)))
	if s := n.e.Stats(); s.Hidden != 4 || s.Receipts != 0 || len(n.e.DueReceipts(late)) != 0 {
		t.Fatalf("after the receipts were dropped: %+v", s)
	}
	check(t, n.e, n.at(n.lsn), keyspace)
}
