package memory

import (
	"encoding/binary"
	"fmt"
	"maps"
	"math/rand/v2"
	"testing"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/record"
	"github.com/hessonite/kv/internal/testing/testseed"
)

const rewriteKeys = 20_000

var rewriteSlot = cluster.KeySlot([]byte("{r}"))

func rewriteKey(i int) string { return fmt.Sprintf("{r}%05d", i) }

// appendOnly makes an engine append each record, as if every overwrite changed the size.
func appendOnly(e *Engine) *Engine {
	for i := range e.shards {
		e.shards[i].borrow()
	}
	return e
}

// stampAll gives all keys a value of the same size that begins with a mark.
func (w *writer) stampAll(mark byte) *writer {
	for i := range rewriteKeys {
		w.stamp(rewriteKey(i), 100, mark)
	}
	return w
}

func (w *writer) capture(req storage.CaptureRequest) storage.Capture {
	w.t.Helper()
	c, err := w.e.Capture(rewriteSlot.Shard(), req)
	if err != nil {
		w.t.Fatal(err)
	}
	return c
}

// marks reads a capture to its end, and returns the mark of each key.
func marks(c storage.Capture) map[string]byte {
	out := map[string]byte{}
	for b, err := c.Next(); err == nil; b, err = c.Next() {
		addMarks(out, b.Data)
	}
	return out
}

func addMarks(to map[string]byte, data []byte) {
	for len(data) > 0 {
		r, size := record.Trusted(data)
		to[string(r.Key)], data = r.Value[0], data[size:]
	}
}

func wantMark(t *testing.T, of string, c storage.Capture, mark byte) {
	t.Helper()
	got := marks(c)
	for i := range rewriteKeys {
		if m, ok := got[rewriteKey(i)]; !ok || m != mark {
			t.Fatalf("%s has mark %d in key %d (there: %v), want %d", of, m, i, ok, mark)
		}
	}
}

func TestRewritesLeaveNothingToClean(t *testing.T) {
	w := (&writer{t: t, e: New(Options{})}).stampAll(1)
	before := w.e.Stats()
	// Readers that have finished must not hold rewrites up.
	key := []byte(rewriteKey(0))
	_, _, _ = w.e.Get(rewriteSlot, key, nil)
	_, _ = w.e.GetMany([]storage.Key{{Slot: rewriteSlot, Key: key}}, 1)
	w.stampAll(2).stampAll(3)
	if s := w.e.Stats(); w.e.dead() != 0 || s.Moved != 0 || s.Bytes > before.Bytes*101/100 {
		t.Errorf("%d bytes are dead, %d were moved, %d are held; before it were %d",
			w.e.dead(), s.Moved, s.Bytes, before.Bytes)
	}
	checkTable(t, w.e.shard(rewriteSlot))
	wantMark(t, "the store", w.capture(storage.CaptureRequest{}), 3)
}

func TestRewriteSetsTheExpiry(t *testing.T) {
	w := &writer{t: t, e: New(Options{})}
	for _, at := range []int64{5000, 1000} {
		w.write(record.Record{Key: []byte("k"), Value: []byte("v"), ExpiresAt: at})
	}
	if due, _ := w.e.Due(2000, 10); len(due) != 1 || w.e.dead() != 0 {
		t.Errorf("%d keys are due and %d bytes dead, want 1 and 0", len(due), w.e.dead())
	}
}

// In process, a copy has the very blocks of the store that it was made from.
func TestRewritesSpareSharedBlocks(t *testing.T) {
	all := storage.CaptureRequest{}
	src := (&writer{t: t, e: New(Options{})}).stampAll(1)
	dst := &writer{t: t, e: New(Options{}), lsn: src.lsn}
	if err := copyEngine(src.e, dst.e, cluster.History{}, 1); err != nil {
		t.Fatal(err)
	}
	dst.stampAll(2)
	c := src.capture(all)
	src.stampAll(3)
	wantMark(t, "the capture", c, 1)
	wantMark(t, "the copy", dst.capture(all), 2)
}

// A delta holds exactly the changed records, also if it is cut and resumed while writes go on.
func TestDeltaOfRewrites(t *testing.T) {
	seed := testseed.For(t)
	t.Logf("seed %d", seed)
	rng := rand.New(rand.NewPCG(seed, 0))
	w := (&writer{t: t, e: New(Options{})}).stampAll(1).stampAll(2)
	req := storage.CaptureRequest{Above: w.lsn}
	got, want := map[string]byte{}, map[string]byte{}
	for mark, writes := byte(3), 3000; ; mark, writes = mark+1, 50 {
		for range writes {
			key := rewriteKey(rng.IntN(rewriteKeys))
			w.stamp(key, 100, mark)
			want[key] = mark
		}
		c := w.capture(req)
		b, err := c.Next()
		if err != nil {
			t.Fatal(err)
		}
		addMarks(got, b.Data)
		if _, err := c.Next(); err != nil {
			break
		}
		req.Token, req.Position = b.Token, c.LSN()
	}
	if req.Token == nil || !maps.Equal(got, want) {
		t.Errorf("%d keys in the delta, want %d; resumed: %v", len(got), len(want),
			req.Token != nil)
	}
}

// A delta does not read a whole block for one rewritten record. If it did, it would find the
// record that this test changes behind the engine's back.
func TestDeltaReadsOnlyRewrittenStretches(t *testing.T) {
	w := (&writer{t: t, e: New(Options{})}).stampAll(1).stampAll(2)
	above, sh := w.lsn, w.e.shard(rewriteSlot)
	data := sh.order[len(sh.order)-2].data
	first := string(record.KeyOf(data))
	w.stamp(first, 100, 3)
	binary.LittleEndian.PutUint64(data[len(data)-record.SizeOf(data)+8:], uint64(w.lsn))
	got := marks(w.capture(storage.CaptureRequest{Above: above}))
	if len(got) != 1 || got[first] != 3 {
		t.Errorf("the delta has %v, want only %q", got, first)
	}
}

func TestExtentOfRewrites(t *testing.T) {
	for _, writes := range []int{rewriteKeys / 100, rewriteKeys} {
		w := (&writer{t: t, e: New(Options{})}).stampAll(1).stampAll(2)
		above := w.lsn
		for i := range writes {
			w.stamp(rewriteKey(i*(rewriteKeys/writes)), 100, 3)
		}
		_, entries := w.capture(storage.CaptureRequest{Above: above}).Extent()
		if int(entries) < writes/2 || int(entries) > 2*writes {
			t.Errorf("%d entries are announced for %d rewrites", entries, writes)
		}
	}
}
