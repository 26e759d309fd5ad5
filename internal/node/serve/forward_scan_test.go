package serve

import (
	"errors"
	"fmt"
	"os"
	"reflect"
	"testing"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/clock"
	"github.com/hessonite/kv/internal/codec"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/request"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/memory"
	"github.com/hessonite/kv/internal/testing/synctest"
)

// readMessage is a sample of a message with its codec.
type readMessage struct {
	name   string
	sample any
	encode func(*codec.Encoder, any)
	decode func(*codec.Decoder) any
}

func readMessages() []readMessage {
	q := pageQuery{prefix: []byte("p"), from: []byte("pa"), to: []byte("pz"), after: []byte("pm"),
		slot: 9, limit: 200, between: true, reverse: true}
	page := func(name string, q pageQuery, p pageResult) readMessage {
		return readMessage{name, p, func(e *codec.Encoder, v any) {
			putPage(e, &q, new(v.(pageResult)))
		},
			func(d *codec.Decoder) any { return readPage(d, &q) }}
	}
	k := []byte("k")
	return []readMessage{
		{"select", q, func(e *codec.Encoder, v any) {
			putPageQuery(e, reqSelect, new(v.(pageQuery)))
		},
			func(d *codec.Decoder) any { return readPageQuery(d, reqSelect) }},
		{"keys", []storage.Key{{Slot: cluster.KeySlot(k), Key: k}},
			func(e *codec.Encoder, v any) { request.PutKeys(e, v.([]storage.Key)) },
			func(d *codec.Decoder) any { return request.ReadKeys(d) }},
		page("last page backwards", q, pageResult{Next: -1,
			Items: []request.Item{{Key: k, Value: k}}}),
		page("count", pageQuery{count: true, limit: 1000}, pageResult{Next: 64, Count: 300}),
	}
}

func sortedMessages() []readMessage {
	slots := cluster.Slots(9, 20).Union(cluster.Slots(70, 70))
	q := pageQuery{prefix: []byte("p"), from: []byte("pa"), to: []byte("pz"), after: []byte{},
		slot: 9, limit: 200, between: true, reverse: true, sorted: true, anyGroup: true,
		slots: slots}
	k := []byte("pk")
	return []readMessage{
		{"sorted", q, func(e *codec.Encoder, v any) {
			putPageQuery(e, reqSorted, new(v.(pageQuery)))
		},
			func(d *codec.Decoder) any { return readPageQuery(d, reqSorted) }},
		{"page", pageResult{Slots: cluster.Slots(9, 12), After: k,
			Items: []request.Item{{Key: k, Value: k}}},
			func(e *codec.Encoder, v any) { putPage(e, &q, new(v.(pageResult))) },
			func(d *codec.Decoder) any { return readPage(d, &q) }},
	}
}

func TestGoldenReads(t *testing.T) {
	checkGoldenReads(t, "testdata/wire1-level3-reads.txt", readMessages(), reqSelect, reqGetMany)
	checkGoldenReads(t, "testdata/wire1-level5-sorted.txt", sortedMessages(), reqSorted)
}

func checkGoldenReads(t *testing.T, file string, messages []readMessage, kinds ...requestKind) {
	now := fmt.Appendf(nil, "kinds: %x\n", kinds)
	for _, m := range messages {
		d := codec.Decoder{B: encoded(func(e *codec.Encoder) { m.encode(e, m.sample) })}
		now = fmt.Appendf(now, "%s: %x\n", m.name, d.B)
		if got := m.decode(&d); d.End() != nil || !reflect.DeepEqual(got, m.sample) {
			t.Errorf("%s is read as %+v, %v", m.name, got, d.Err)
		}
	}
	if *update {
		if err := os.WriteFile(file, now, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if want, err := os.ReadFile(file); err != nil || string(want) != string(now) {
		t.Errorf("the messages have changed (%v):\n%s", err, now)
	}
}

// A scan would never end, or lose keys, if it believed such an answer.
func TestSortedPageMustMakeProgress(t *testing.T) {
	q := pageQuery{from: []byte("b"), limit: 1, sorted: true, slots: cluster.Slots(0, 9)}
	for name, p := range map[string]pageResult{
		"no slots":                  {},
		"other slots":               {Slots: cluster.Slots(0, 10)},
		"a cursor before the range": {Slots: q.slots, After: []byte("a")},
	} {
		d := codec.Decoder{B: encoded(func(e *codec.Encoder) { putPage(e, &q, &p) })}
		if readPage(&d, &q); d.End() == nil {
			t.Errorf("a page with %s is taken", name)
		}
	}
}

// FuzzReads gives the same bytes to each decoder of scans, counts and GetMany.
func FuzzReads(f *testing.F) {
	messages := append(readMessages(), sortedMessages()...)
	for _, m := range messages {
		f.Add(encoded(func(e *codec.Encoder) { m.encode(e, m.sample) }))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		for _, m := range messages {
			var v any
			d := codec.Decoder{B: b}
			if fuzzFrugal(t, len(b), func() { v = m.decode(&d) }); d.End() != nil {
				continue
			}
			d = codec.Decoder{B: encoded(func(e *codec.Encoder) { m.encode(e, v) })}
			if again := m.decode(&d); d.End() != nil || !reflect.DeepEqual(v, again) {
				t.Fatalf("%s: %+v became %+v, %v", m.name, v, again, d.Err)
			}
		}
	})
}

// unreadable is an engine whose queries fail.
type unreadable struct{ storage.Engine }

func (unreadable) Count(cluster.Slot) int { return 1 }

func (unreadable) GetMany([]storage.Key, int) ([]storage.Entry, error) {
	return nil, storage.ErrDisk
}

func (unreadable) Select(cluster.Slot, storage.Query) ([]storage.Entry, bool, error) {
	return nil, false, storage.ErrDisk
}

func (unreadable) Lookup([]storage.Key, bool, int) ([]storage.Entry, int, error) {
	return nil, 0, storage.ErrDisk
}

func (unreadable) Tally(storage.TallyQuery) (storage.Tally, error) {
	return storage.Tally{}, storage.ErrDisk
}

func TestQueriesReportFaults(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ctx, k := cluster.NewMemory(), t.Context(), []byte("k")
		defer c.Close()
		n := openAlone(t, unreadable{memory.New(memory.Options{})}, c, clock.New())
		defer n.Close()
		if err := n.Assign(ctx, cluster.AllSlots()); err != nil {
			t.Fatal(err)
		}
		fails := func(_ any, err error) {
			t.Helper()
			if !errors.Is(err, kverr.ErrStorage) || !errors.Is(err, storage.ErrDisk) {
				t.Errorf("%v, want the fault", err)
			}
		}
		fails(n.GetMany(ctx, [][]byte{k}, request.ReadOptions{}))
		fails(n.Count(ctx, k, request.ScanOptions{}))
		if _, err := n.Write(ctx, []request.Op{{Kind: request.OpSet, Key: k}},
			request.WriteOptions{}); err != nil {
			t.Fatal(err) // the index needs a key to look up
		}
		fails(n.DeletePrefix(ctx, k, request.ScanOptions{}))
		fails(n.DeletePrefix(ctx, k, request.ScanOptions{Slot: -1, Sorted: true, Limit: 1}))
	})
}
