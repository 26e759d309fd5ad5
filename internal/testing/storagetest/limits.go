package storagetest

import (
	"bytes"
	"errors"
	"fmt"
	"testing"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/record"
	"github.com/hessonite/kv/internal/testing/testkit"
)

// testPurge checks that the oldest tombstones go first, until few enough are left, and that none
// above the limit goes.
func testPurge(t *testing.T, open Factory) {
	n := primary(t, open(t, 0))
	var keys [][]byte
	for i := range 400 {
		keys = append(keys, fmt.Appendf(nil, "purge%03d", i))
		n.write(set(keys[i], "v"))
	}
	first := n.lsn + 1
	for _, key := range keys {
		n.write(deletion(key))
	}
	live := n.e.Stats().LiveBytes
	n.purge(first+99, 0)
	if s := n.e.Stats(); s.Tombstones != 300 {
		t.Fatalf("%d tombstones are left of 400 after a purge of the first 100", s.Tombstones)
	}
	n.purge(n.lsn, live/4)
	s := n.e.Stats()
	if s.LiveBytes > live/4 || s.LiveBytes < live/8 {
		t.Fatalf("tombstones of %d bytes are left, %d were to be kept", s.LiveBytes, live/4)
	}
	oldest := n.lsn
	for _, key := range keys {
		if e, ok, _ := n.e.Get(cluster.KeySlot(key), key, nil); ok {
			oldest = min(oldest, e.LSN)
		}
	}
	if gone := first + cluster.LSN(400-s.Tombstones); oldest+20 < gone {
		t.Fatalf("the tombstone of %d is left, but not all of those before %d", oldest, gone)
	}
	check(t, n.e, n.at(n.lsn), keys)
	n.write(set(keys[399], "again"))
	n.purge(n.lsn, 0)
	if s := n.e.Stats(); s.Tombstones != 0 || s.Entries != 1 {
		t.Fatalf("after a purge of all there are %d tombstones and %d entries", s.Tombstones, s.Entries)
	}
	check(t, n.e, n.at(n.lsn), keys)
}

// tryReserve returns an error if there is no space for that many bytes.
func tryReserve(e storage.Engine, bytes int) error {
	err := e.Reserve(bytes)
	if err == nil {
		e.Release(bytes)
	}
	return err
}

// testRoomIsReserved lets several writers reserve space before any of them applies anything. They
// must not get the same space.
func testRoomIsReserved(t *testing.T, open Factory) {
	const limit, each = 64 << 20, 1 << 20
	e := open(t, limit)
	taken := 0
	for e.Reserve(each) == nil {
		taken++
		if taken*each > limit {
			t.Fatalf("%d bytes are reserved of %d", taken*each, limit)
		}
	}
	if taken*each < limit/2 {
		t.Errorf("only %d bytes of %d are to be had", taken*each, limit)
	}
	for range taken {
		e.Release(each)
	}
	if err := tryReserve(e, limit/2); err != nil {
		t.Errorf("all was given back: %v", err)
	}
}

// testScanBytes checks that a scan of large values ends once it has enough bytes, and reports that
// there is more.
func testScanBytes(t *testing.T, open Factory) {
	n := primary(t, open(t, 0))
	value := string(bytes.Repeat([]byte{'v'}, 10_000))
	for i := range 10 {
		n.write(set(fmt.Appendf(nil, "{scan}%d", i), value))
	}
	slot := cluster.KeySlot([]byte("{scan}"))
	for size, want := range map[int]int{1: 1, 15_000: 2, 45_000: 5, 1 << 20: 10} {
		page, more, err := n.e.Scan(slot, nil, nil, 100, size)
		if err != nil || len(page) != want || more != (want < 10) {
			t.Errorf("a scan of %d bytes: %d entries, more %v, %v; want %d",
				size, len(page), more, err, want)
		}
	}
}

// testFull checks that a full engine refuses writes and applies nothing of them. It still accepts
// deletions, which free space.
func testFull(t *testing.T, open Factory) {
	limit := testkit.BySize[int64](4<<20, 4<<20, 16<<20)
	n := primary(t, open(t, limit))
	value := string(bytes.Repeat([]byte{'v'}, 1000))
	var keys [][]byte
	for {
		r := set(fmt.Appendf(nil, "full%d", len(keys)), value)
		err := tryReserve(n.e, r.Size())
		if err != nil {
			n.e.Base() // waits for the commit: what is being committed may have counted twice
			err = tryReserve(n.e, r.Size())
		}
		if err != nil {
			if !errors.Is(err, storage.ErrFull) {
				t.Fatalf("reserve: %v, want ErrFull", err)
			}
			break
		}
		if int64(len(keys)) > limit/500 {
			t.Fatalf("%d values of 1000 bytes fit into %d", len(keys), limit)
		}
		keys = append(keys, r.Key)
		n.write(r)
	}
	if s := n.e.Stats(); s.Bytes > limit || s.LiveBytes < limit/3 {
		t.Fatalf("a full engine of %d bytes holds %d, %d of them live", limit, s.Bytes, s.LiveBytes)
	}
	if err := tryReserve(n.e, 1200); !errors.Is(err, storage.ErrFull) {
		t.Fatalf("reserve: %v, want ErrFull", err)
	}
	_, err := n.e.Stage(storage.StagePlan{History: n.hist, Bytes: limit})
	if !errors.Is(err, storage.ErrFull) {
		t.Fatalf("stage: %v, want ErrFull", err)
	}
	for _, key := range keys {
		n.write(deletion(key))
	}
	n.purge(n.lsn, 0)
	if s := n.e.Stats(); s.Entries != 0 || s.Tombstones != 0 || s.Bytes > limit/2 {
		t.Fatalf("after all was deleted and purged there are %d entries, %d tombstones and %d bytes",
			s.Entries, s.Tombstones, s.Bytes)
	}
	n.must(tryReserve(n.e, 1000))
	n.write(set(keys[0], "again"))
	check(t, n.e, n.at(n.lsn), keys)
}

// testStageFull checks that a sync is refused if it does not fit: at once if its size is known, and
// otherwise when the space runs out.
func testStageFull(t *testing.T, open Factory) {
	src := primary(t, open(t, 0))
	for i := range 6000 {
		src.write(set(fmt.Appendf(nil, "big%d", i), string(bytes.Repeat([]byte{'v'}, 1000))))
	}
	dst := open(t, 4<<20)
	plan := storage.StagePlan{History: src.hist, Kinds: allKinds(storage.StageFull), Bytes: 6 << 20}
	if _, err := dst.Stage(plan); !errors.Is(err, storage.ErrFull) {
		t.Fatalf("stage: %v, want ErrFull", err)
	}
	plan.Bytes = 0
	st, err := dst.Stage(plan)
	src.must(err)
	defer st.Drop()
	for i := range cluster.NumShards {
		shard := cluster.Shard(i)
		c, err := src.e.Capture(shard, storage.CaptureRequest{})
		src.must(err)
		defer c.Close()
		src.must(st.Begin(shard, storage.StageFull, c.LSN(), c.Horizon(), false))
		for b, err := c.Next(); err == nil; b, err = c.Next() {
			if err := st.Block(shard, b.Data, b.Token); errors.Is(err, storage.ErrFull) {
				st.Drop()
				if err := tryReserve(dst, 1000); err != nil {
					t.Fatalf("after the drop there is no space: %v", err)
				}
				return
			} else if err != nil {
				t.Fatalf("block: %v", err)
			}
		}
		src.must(st.End(shard))
	}
	t.Fatalf("6 MB went into 4")
}

// testCorruptBlock checks that a block is refused if its bytes are no records, or if the records
// belong to another shard or stream. Nothing of such a block may stay.
func testCorruptBlock(t *testing.T, open Factory) {
	src := primary(t, open(t, 0))
	key := keyspace[0]
	shard := shardOf(key)
	var elsewhere []byte
	for i := 0; elsewhere == nil; i++ {
		if k := fmt.Appendf(nil, "else%d", i); shardOf(k) != shard {
			elsewhere = k
		}
	}
	src.write(set(key, "good"))
	encode := func(r record.Record, lsn cluster.LSN) []byte {
		r.LSN = lsn
		return record.Append(nil, &r)
	}
	good := encode(set(key, "bad"), 1)
	wrongSlot := set(key, "v")
	wrongSlot.Slot ^= 1
	other := open(t, 0)
	st, err := other.Stage(storage.StagePlan{History: src.hist, Kinds: allKinds(storage.StageFull)})
	src.must(err)
	defer st.Drop()
	src.must(st.Begin(shard, storage.StageFull, 1, 0, false))
	for name, data := range map[string][]byte{
		"cut off":         good[:len(good)-1],
		"garbage":         []byte("garbage that is long enough for a header"),
		"good, then not":  append(bytes.Clone(good), 1, 2, 3),
		"of another slot": encode(wrongSlot, 1),
		"another shard":   encode(set(elsewhere, "v"), 1),
		"of the future":   encode(set(key, "v"), 2),
		"without an LSN":  encode(set(key, "v"), 0),
	} {
		if err := st.Block(shard, data, []byte("token")); !errors.Is(err, storage.ErrCorrupt) {
			t.Errorf("%s: %v, want ErrCorrupt", name, err)
		}
		if p := st.Position(shard); len(p.Token) != 0 {
			t.Errorf("%s: the position is behind the block", name)
		}
	}
	s := newSyncer(t, src, other)
	s.st = st
	s.all(storage.StageFull)
	s.install()
	check(t, other, src.at(1), keyspace)
}
