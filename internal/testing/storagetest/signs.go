package storagetest

import (
	"errors"
	"fmt"
	"math"
	"testing"

	"pgregory.net/rapid"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/record"
)

func noteOf(s cluster.Shard) record.Record {
	return record.NewNote(s, cluster.GroupID{1}, cluster.GroupID{2})
}

func markOf(s cluster.Shard) record.Record {
	return record.NewMark(s, cluster.GroupID{1}, cluster.GroupID{3})
}

// drawSign draws an entry that notes, drops or clears one or two shards.
func (n *node) drawSign(t *rapid.T) {
	kinds := []func(cluster.Shard) record.Record{noteOf, markOf, record.NewClear}
	shards := rapid.SliceOfNDistinct(rapid.SampledFrom(busyShards()), 1, 2, rapid.ID)
	var recs []record.Record
	for _, s := range shards.Draw(t, "shards") {
		recs = append(recs, kinds[rapid.IntRange(0, 2).Draw(t, "kind")](s))
	}
	n.write(recs...)
}

func (s state) sign(_ cluster.Slot, key []byte) storage.Sign {
	r := s[string(key)]
	from, to := record.SignGroups(r.Value)
	return storage.Sign{LSN: r.LSN, From: from, To: to}
}

// checkShards compares the signs and sizes of an engine's shards with a state.
func checkShards(t tb, e storage.Engine, want state) {
	t.Helper()
	for _, s := range busyShards() {
		signs := storage.Signs{Note: want.sign(record.NoteKey(s)),
			Mark: want.sign(record.MarkKey(s))}
		e.Lock(s)
		current := storage.CurrentSigns(e, s)
		e.Unlock(s)
		if got, err := e.Signs(s); err != nil || got != signs || current != signs {
			t.Fatalf("shard %d has the signs %v (%v), currently %v, want %v",
				s, got, err, current, signs)
		}
		if h := e.Horizons()[s]; h < signs.Mark.LSN {
			t.Fatalf("shard %d has the horizon %d, below its mark at %d", s, h, signs.Mark.LSN)
		}
	}
	var sizes [cluster.NumShards]int64
	for _, r := range want {
		if !r.Tombstone && !record.Hidden(r.Slot, r.Key) {
			sizes[r.Slot.Shard()] += int64(r.Size())
		}
	}
	if got := e.ShardBytes(); got != sizes {
		t.Fatalf("the shards have %v bytes, want %v", got, sizes)
	}
}

// filled returns a primary that has written the keyspace, and the shard of its first key.
func filled(t *testing.T, open Factory) (*node, cluster.Shard) {
	n := primary(t, open(t, 0))
	for _, key := range keyspace {
		n.write(set(key, "before"))
	}
	return n, cluster.KeySlot(keyspace[0]).Shard()
}

// testScenario61 drops a shard while it is captured, and takes it back later.
func testScenario61(t *testing.T, open Factory) {
	src, shard := filled(t, open)
	e, expiring := src.e, set(keyspace[0], "expires")
	expiring.ExpiresAt = 5
	slot := cluster.Slot(shard) * cluster.SlotsPerShard
	receipt := record.Record{Slot: slot, Key: record.ReceiptKey(slot, record.ReceiptID{}.At(5))}
	before := src.write(expiring, deletion(keyspace[1]), receipt, noteOf(shard))
	check(t, e, src.at(before), keyspace)
	if keys, err := e.ReceiptKeys(slot, 9); err != nil || len(keys) != 1 {
		t.Fatalf("the receipts beside a note are %q (%v)", keys, err)
	}
	early, err := e.Capture(shard, storage.CaptureRequest{})
	src.must(err)
	defer early.Close()

	check(t, e, src.at(src.write(markOf(shard))), keyspace)
	if due, _ := e.Due(9, 9); len(due)+len(e.DueReceipts(9)) > 0 || e.Stats().Hidden != 1 {
		t.Fatalf("after the drop: due %v and %v, %+v", due, e.DueReceipts(9), e.Stats())
	}
	block, err := early.Next()
	if err != nil || block.Entries < 10 {
		t.Fatalf("a capture from before the drop has %d records (%v)", block.Entries, err)
	}
	for _, req := range []storage.CaptureRequest{
		{Above: before}, {Token: block.Token, Position: before},
	} {
		_, err := e.Capture(shard, req)
		if !errors.Is(err, storage.ErrHorizon) && !errors.Is(err, storage.ErrToken) {
			t.Fatalf("capture %+v across the drop: %v", req, err)
		}
	}
	if _, _, err := e.(storage.Snapshotter).Snapshot(before); !errors.Is(err, storage.ErrHorizon) {
		t.Fatalf("a snapshot across the drop: %v", err)
	}
	dst := open(t, 0)
	copyAll(t, src, dst)
	check(t, dst, src.at(src.lsn), keyspace)

	for _, n := range []*node{src, replica(t, src, dst)} {
		n.write(record.NewClear(shard))
		check(t, n.e, n.at(n.write(set(keyspace[2], "after"))), keyspace)
		got, err := n.e.Tally(storage.TallyQuery{
			Range: storage.PrefixRange([]byte("{")), Shard: shard, Mask: math.MaxUint64, Limit: 99,
		})
		if err != nil || got.Count != 1 {
			t.Fatalf("the shard that came back counts %+v (%v)", got, err)
		}
	}
}

// testStagedMark lets the log drop a shard that was staged before, in each way.
func testStagedMark(t *testing.T, open Factory) {
	for _, kind := range []storage.StageKind{storage.StageLog, storage.StageDelta,
		storage.StageFull} {
		t.Run(fmt.Sprint(kind), func(t *testing.T) {
			src, shard := filled(t, open)
			s := newSyncer(t, src, open(t, 0))
			copyAll(t, src, s.dst)
			old := src.at(src.lsn)
			src.write(set(keyspace[0], "streamed"))
			s.stage(allKinds(kind))
			if kind != storage.StageLog {
				s.all(kind)
			}
			src.write(set(keyspace[1], "logged"), noteOf(shard))
			src.write(markOf(shard))
			s.replay(src.write(set(keyspace[2], "after")))
			if p := s.st.Position(shard); p.Kind != storage.StageFull || !p.Complete {
				t.Fatalf("the dropped shard is at %+v", p)
			}
			check(t, s.dst, old, keyspace)
			s.install()
			check(t, s.dst, src.at(src.lsn), keyspace)
		})
	}
}

func testMarkAlone(t *testing.T, open Factory) {
	n, shard := filled(t, open)
	recs := []record.Record{set(keyspace[0], "beside"), markOf(shard)}
	s := newSyncer(t, n, n.e)
	s.stage(allKinds(storage.StageLog))
	defer s.st.Drop()
	for _, err := range []error{applyLocked(n.e, n.lsn+1, recs), s.st.ApplyLog(n.lsn+1, recs)} {
		if !errors.Is(err, storage.ErrCorrupt) {
			t.Fatalf("an entry that empties a shard and writes to it: %v", err)
		}
	}
	check(t, n.e, n.at(n.lsn), keyspace)
}

// testPartedNote syncs a member that has read a note which its new primary never got. The shard
// need not be sent. The note must go, since its LSN means something else from then on.
func testPartedNote(t *testing.T, open Factory) {
	src, shard := filled(t, open)
	src.write(noteOf(busyShards()[1]))
	s := newSyncer(t, src, open(t, 0))
	copyAll(t, src, s.dst)
	if got, want := s.dst.Changed(), src.changed(src.lsn); got != want {
		t.Fatalf("the copy's last changes are %v, want %v", got, want)
	}
	replica(t, src, s.dst).write(noteOf(shard))
	var err error
	src.hist, err = src.hist.Fork(cluster.NewGroupID()).Append(
		cluster.Reign{Epoch: 2, ID: cluster.NewReignID(), First: src.lsn + 1})
	src.must(err)
	src.must(src.e.SetHistory(src.hist))
	s.stage(allKinds(storage.StageLog))
	s.replay(src.write(set(keyspace[0], "after")))
	s.install()
	check(t, s.dst, src.at(src.lsn), keyspace)
}
