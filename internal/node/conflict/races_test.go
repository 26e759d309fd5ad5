package conflict

import (
	"testing"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/node/request"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/record"
)

func quietTable() *Table {
	return New(Options{Stretch: func(d time.Duration) time.Duration { return d },
		Patience: func() time.Duration { return time.Second }, SnapshotBytes: 1 << 20})
}

func placed(key string) []storage.Key {
	return []storage.Key{{Slot: cluster.KeySlot([]byte(key)), Key: []byte(key)}}
}

func recordOf(key string) []record.Record {
	return []record.Record{{Slot: placed(key)[0].Slot, Key: []byte(key)}}
}

func carryOut(t *testing.T, rd *Read) {
	t.Helper()
	if err := rd.Enter(t.Context()); err != nil {
		t.Fatal(err)
	}
	if closed, err := rd.Close(nil); !closed {
		t.Fatalf("the read is not closed: %v", err)
	}
}

// Each run has read the key that the other one writes. They hold the locks of different shards, so
// both can be admitted before either commits.
func TestOnlyOneOfTwoAdmittedRunsCommits(t *testing.T) {
	table, keys := quietTable(), [2]string{"a", "b"}
	var writers [2]Writer
	for i := range writers {
		id := request.RunID{Age: request.Age{Time: int64(i)}}
		run := table.Begin(id, Optimistic, 0, nil)
		carryOut(t, table.ReadKeys(run, placed(keys[1-i])))
		writers[i].Run = &request.Run{ID: id, Tokens: []uint64{run.Token}}
	}
	for i := range writers {
		k := placed(keys[i])[0]
		ops := []request.Op{{Kind: request.OpSet, Slot: k.Slot, Key: k.Key}}
		if w, err := table.Admit(&writers[i], ops, nil); w != nil || err != nil {
			t.Fatalf("run %d is not admitted: %v, %v", i, w, err)
		}
	}
	for i, want := range []error{nil, ErrBroken} {
		err := table.BeginCommit(&writers[i], recordOf(keys[i]), nil)
		if err == nil {
			table.EndCommit(&writers[i])
		}
		if err != want {
			t.Errorf("the commit of run %d ends with %v, want %v", i, err, want)
		}
	}
}

// lentValue is a store whose entries are valid only while the lock of their shard is held.
type lentValue []byte

func (v lentValue) Current(_ cluster.Slot, key []byte) (storage.Entry, bool) {
	return storage.Entry{Key: key, Value: v}, true
}

func TestSavedEntriesAreCopies(t *testing.T) {
	table := quietTable()
	run := table.Begin(request.RunID{}, Cut, time.Second, nil)
	carryOut(t, table.ReadRange(run, storage.Range{}, false))
	if err := table.Pin(run); err != nil {
		t.Fatal(err)
	}
	recs, store := recordOf("a"), lentValue("old")
	table.Save(recs, store)
	copy(store, "new")
	copy(recs[0].Key, "z")
	got := make([]storage.Entry, 1)
	err := table.RestoreKeys(run, placed("a"), got)
	if err != nil || string(got[0].Value) != "old" {
		t.Errorf("the snapshot has %q, %v", got[0].Value, err)
	}
}

// The request of a cut may arrive again after the pin. A write must still find the snapshot's
// range, also if the table has no room for another one.
func TestLateCopyOfACutLeavesItsSnapshotWhole(t *testing.T) {
	table := quietTable()
	var run *Run
	for i := range MaxRanges {
		run = table.Begin(request.RunID{N: uint64(i)}, Cut, time.Second, nil)
		carryOut(t, table.ReadRange(run, storage.Range{}, false))
	}
	if err := table.Pin(run); err != nil {
		t.Fatal(err)
	}
	if err := table.ReadRange(run, storage.Range{}, false).Enter(t.Context()); err != ErrBroken {
		t.Fatalf("the copy gets %v", err)
	}
	table.Save(recordOf("a"), lentValue("old"))
}

// Cuts seem older than any write if their caller's clock is behind. So they do not give way.
func TestWriteBreaksCutsThatKeepComing(t *testing.T) {
	table, k := quietTable(), placed("a")[0]
	ops := []request.Op{{Kind: request.OpSet, Slot: k.Slot, Key: k.Key}}
	carryOut(t, table.ReadRange(table.Begin(request.RunID{}, Cut, time.Hour, nil), storage.Range{},
		false))
	var w Writer
	if wait, _ := table.Admit(&w, ops, nil); wait == nil {
		t.Fatal("the write does not wait")
	}
	w.place.stalled = w.place.stalled.Add(-LockLimit)
	if wait, _ := table.Admit(&w, ops, nil); wait != nil {
		t.Fatal("the write still waits")
	}
}
