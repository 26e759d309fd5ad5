//go:build heavy

package badger

import (
	"bytes"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"math"
	"reflect"
	"testing"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/badger/layout"
	"github.com/hessonite/kv/internal/storage/badger/stagefile"
	"github.com/hessonite/kv/internal/storage/badger/stats"
	"github.com/hessonite/kv/internal/storage/record"
	"github.com/hessonite/kv/internal/testing/testkit"
)

// What comes from a disk may be anything. It is a typed error, allocates no more than a small
// multiple of itself, and what does decode is encoded as it was.

// bounded runs a decoder, and fails if it allocates more than so many bytes beside a multiple of
// what it was given. A measurement also counts other goroutines, but the decoder's own share is the
// same each time. So the lower of two counts.
func bounded(t *testing.T, given, beside int, f func()) {
	t.Helper()
	got := min(testkit.Allocated(f), testkit.Allocated(f))
	if limit := uint64(64*given + beside + testkit.AllocSlack); got > limit {
		t.Fatalf("%d bytes allocated for %d, at most %d", got, given, limit)
	}
}

// codec is one kind of value, how it is written, and a few of them.
type codec[T any] struct {
	fault   error // what all errors match
	decode  func([]byte) (T, error)
	encode  func(T) []byte
	samples []T
	// Makes a checksum right, so that what is behind it is met, too; nil: there is none.
	mend func([]byte) []byte
}

// fuzz holds a decoder against any bytes.
func (c codec[T]) fuzz(f *testing.F) {
	for _, v := range c.samples {
		b := c.encode(v)
		f.Add(b)
		f.Add(b[:len(b)/2])
		f.Add(append(b[:len(b):len(b)], 0))
	}
	f.Add(bytes.Repeat([]byte{0xff}, 100))
	f.Fuzz(func(t *testing.T, b []byte) {
		c.try(t, b)
		if c.mend != nil {
			c.try(t, c.mend(b))
		}
	})
}

func (c codec[T]) try(t *testing.T, b []byte) {
	t.Helper()
	var v T
	var err error
	bounded(t, len(b), 2*int(reflect.TypeFor[stagefile.Plan]().Size()), func() {
		v, err = c.decode(b)
	})
	if err != nil {
		if !errors.Is(err, c.fault) {
			t.Fatalf("%v, want %v", err, c.fault)
		}
		return
	}
	if again, err := c.decode(c.encode(v)); err != nil || !reflect.DeepEqual(v, again) {
		t.Fatalf("%+v became %+v, %v", v, again, err)
	}
}

// TestCodecs: every sample is what it was after it was written and read.
func TestCodecs(t *testing.T) {
	ringCodec.check(t, "ring")
	horizonsCodec.check(t, "horizons")
	marksCodec.check(t, "marks")
	voidedCodec.check(t, "emptied shards")
	planCodec.check(t, "plan")
	markerCodec.check(t, "marker")
	tokenCodec.check(t, "token")
}

// check is that, and that what is cut short anywhere is a fault, and what is too long.
func (c codec[T]) check(t *testing.T, name string) {
	t.Helper()
	for i, v := range c.samples {
		b := c.encode(v)
		if got, err := c.decode(b); err != nil || !reflect.DeepEqual(got, v) {
			t.Errorf("%s %d: %+v became %+v, %v", name, i, v, got, err)
		}
		for n := range b {
			if _, err := c.decode(b[:n]); !errors.Is(err, c.fault) {
				t.Errorf("%s %d, cut at %d of %d: %v", name, i, n, len(b), err)
			}
		}
		if _, err := c.decode(append(b[:len(b):len(b)], 0)); !errors.Is(err, c.fault) {
			t.Errorf("%s %d with a byte too many: %v", name, i, err)
		}
	}
}

var ringCodec = codec[layout.RingEntry]{
	fault:  storage.ErrDamaged,
	decode: layout.DecodeRing,
	encode: func(r layout.RingEntry) []byte { return r.Append(nil) },
	samples: []layout.RingEntry{
		{Run: 1, Seq: 1},
		{
			Run: 7, Seq: 9, LSN: 100, Shards: []layout.RingShard{
				{
					Shard: 3, Changed: 90, Entries: 5, Tombstones: 1,
				}, {Shard: 4, Changed: 0, Entries: 0, Tombstones: 0},
			},
		},
		{
			Run: 1 << 40, Seq: math.MaxUint64, LSN: 1 << 50, Shards: []layout.RingShard{
				{Shard: 255, Changed: 1<<50 + 1, Entries: 1 << 30, Tombstones: 1 << 20},
			},
		},
	},
}

func FuzzRing(f *testing.F) { ringCodec.fuzz(f) }

// kept are the stats of a shard that HorizonsKey holds.
type kept struct {
	horizon    cluster.LSN
	generation uint64
}

var horizonsCodec = codec[[cluster.NumShards]kept]{
	fault: storage.ErrDamaged,
	decode: func(b []byte) (out [cluster.NumShards]kept, err error) {
		var fig stats.Store
		err = fig.DecodeHorizons(b)
		for i := range out {
			out[i] = kept{fig.Shards[i].Horizon, fig.Shards[i].Generation}
		}
		return out, err
	},
	encode: func(v [cluster.NumShards]kept) []byte {
		var fig stats.Store
		for i := range v {
			fig.Shards[i].Horizon, fig.Shards[i].Generation = v[i].horizon, v[i].generation
		}
		return fig.AppendHorizons(nil, stats.NewDelta())
	},
	samples: [][cluster.NumShards]kept{
		{}, {0: {1, 2}, 7: {1 << 40, 3}, 255: {math.MaxUint64, math.MaxUint64}},
	},
}

func FuzzHorizons(f *testing.F) { horizonsCodec.fuzz(f) }

var marksCodec = codec[[]layout.Watermark]{
	fault:  storage.ErrDamaged,
	decode: layout.DecodeWatermarks,
	encode: func(m []layout.Watermark) []byte { return layout.AppendWatermarks(nil, m) },
	samples: [][]layout.Watermark{
		nil, {{LSN: 1, Seq: 2}, {LSN: 3, Seq: 4}}, make([]layout.Watermark, layout.MaxWatermarks),
	},
}

func FuzzMarks(f *testing.F) { marksCodec.fuzz(f) }

var planCodec = codec[*stagefile.Plan]{
	fault:  storage.ErrDamaged,
	decode: stagefile.DecodePlan,
	encode: func(p *stagefile.Plan) []byte {
		b, err := p.Encode()
		if err != nil {
			panic(err)
		}
		return b
	},
	samples: []*stagefile.Plan{samplePlan()},
}

func samplePlan() *stagefile.Plan {
	h, err := cluster.History{
		Group: cluster.GroupID{1},
	}.Append(cluster.Reign{Epoch: 1, ID: cluster.ReignID{2}, First: 3})
	if err != nil {
		panic(err)
	}
	p := &stagefile.Plan{
		LSN: 900, History: h, Log: []stagefile.Segment{
			{Offset: 20, Size: 30, Sum: 1 << 31, Above: 0}, {Offset: 50, Size: 1, Sum: 2, Above: 0},
		},
	}
	for i := range p.Shards {
		p.Shards[i].Segs = []stagefile.Segment{} // as they are decoded
	}
	p.Shards[5] = stagefile.PlanShard{
		Full: true, Changed: 899, Horizon: 7, Segs: []stagefile.Segment{
			{
				Offset: 51, Size: 6, Sum: 7, Above: 8,
			}, {Offset: 57, Size: 1 << 40, Sum: 0, Above: 1 << 60},
		},
	}
	p.Shards[255].LogFrom = 2
	return p
}

func FuzzPlan(f *testing.F) { planCodec.fuzz(f) }

var markerCodec = codec[stagefile.Install]{
	fault:  storage.ErrDamaged,
	decode: stagefile.DecodeInstall,
	encode: func(m stagefile.Install) []byte { return m.Encode() },
	samples: []stagefile.Install{
		{Spool: "staging-7", Plan: stagefile.Segment{Offset: 1, Size: 2, Sum: 3, Above: 4}},
	},
}

func FuzzMarker(f *testing.F) { markerCodec.fuzz(f) }

var tokenCodec = codec[layout.Token]{
	fault:  storage.ErrToken,
	decode: layout.DecodeToken,
	encode: layout.Token.Encode,
	samples: []layout.Token{
		{Content: 1, Generation: 2, Above: 3, At: 4, Key: []byte("\x80\x01key")},
	},
	mend: func(b []byte) []byte {
		return binary.LittleEndian.AppendUint32(bytes.Clone(b),
			crc32.Checksum(b, crc32.MakeTable(crc32.Castagnoli)))
	},
}

func FuzzToken(f *testing.F) { tokenCodec.fuzz(f) }

// FuzzHeader: a value as it lies in the database, with any flags.
func FuzzHeader(f *testing.F) {
	for _, r := range []record.Record{
		{LSN: 5, Key: []byte("k"), Value: []byte("v"), ExpiresAt: 7},
		{LSN: 6, Key: []byte("k"), Tombstone: true},
	} {
		ch := layout.NewChange(r.LSN, &r)
		f.Add(ch.Meta, ch.Value)
	}
	f.Fuzz(func(t *testing.T, meta byte, b []byte) {
		var body []byte
		var err error
		bounded(t, len(b), 0, func() { _, _, body, err = layout.DecodeHeader(meta, b) })
		if err != nil && !errors.Is(err, storage.ErrDamaged) {
			t.Fatal(err)
		}
		if err == nil && len(body)+layout.HeaderSize(meta) != len(b) {
			t.Fatalf("a body of %d bytes in %d", len(body), len(b))
		}
	})
}

// FuzzChange: a record is found again in the key and the value that it becomes.
func FuzzChange(f *testing.F) {
	f.Add(uint64(5), int64(7), false, []byte("k"), []byte("v"))
	f.Add(uint64(6), int64(0), true, []byte("{tag}k"), []byte{})
	f.Add(uint64(6), int64(1), false, []byte("adger!"),
		bytes.Repeat([]byte("v"), layout.ValueThreshold))
	f.Fuzz(func(t *testing.T, lsn uint64, expiresAt int64, tombstone bool, key, value []byte) {
		if len(key) == 0 || len(key) > record.MaxKey {
			return
		}
		r := record.Record{
			LSN: cluster.LSN(lsn), Slot: cluster.KeySlot(key), Key: key, Tombstone: tombstone,
		}
		if !tombstone {
			r.Value, r.ExpiresAt = value, max(expiresAt, 0)
		}
		ch := layout.NewChange(r.LSN, &r)
		gotLSN, gotExpires, body, err := layout.DecodeHeader(ch.Meta, ch.Value)
		if err != nil || gotLSN != r.LSN || gotExpires != r.ExpiresAt ||
			!bytes.Equal(body, r.Value) {
			t.Fatalf("%+v became %d, %d, %q, %v", r, gotLSN, gotExpires, body, err)
		}
		if !bytes.Equal(ch.Key, layout.Key(nil, r.Slot, key)) || layout.SlotOf(ch.Key) != r.Slot ||
			!layout.InShard(ch.Key, r.Slot.Shard()) {
			t.Fatalf("the key of slot %d became %q", r.Slot, ch.Key)
		}
		if n := layout.RecordSize(ch.Meta, len(ch.Key), len(body)); n != r.Size() || ch.Size != n {
			t.Fatalf("a record of %d bytes is taken for one of %d, %d", r.Size(), ch.Size, n)
		}
		if first := layout.ShardFirst(r.Slot.Shard()); bytes.Compare(first, ch.Key) > 0 ||
			!bytes.HasPrefix(ch.Key, layout.ShardPrefix(r.Slot.Shard())) {
			t.Fatalf("a pass over shard %d from %q does not meet %q", r.Slot.Shard(), first, ch.Key)
		}
	})
}

func FuzzCounts(f *testing.F) {
	var some stats.Store
	some.Shards[1].Hidden.Txns.Note(64, record.TxnKey(64, record.Intent, 1), 1)
	some.Shards[1].Hidden.Periods = map[cluster.Slot]stats.Period{65: {First: 1, Last: 2}}
	some.Shards[2].Evictable.Slots = new([cluster.SlotsPerShard]int64)
	f.Add(some.AppendCounted(nil))
	f.Add(bytes.Repeat([]byte{layout.MetaFormat}, 100))
	f.Fuzz(func(t *testing.T, b []byte) {
		var got *stats.Store
		var err error
		bounded(t, len(b), 2*int(reflect.TypeFor[stats.Store]().Size()), func() {
			got, err = stats.DecodeCounted(b)
		})
		if err == nil {
			_, err = stats.DecodeCounted(got.AppendCounted(nil))
			check(t, err)
		} else if !errors.Is(err, storage.ErrDamaged) {
			t.Fatal(err)
		}
	})
}
