package read

import (
	"flag"
	"fmt"
	"os"
	"reflect"
	"testing"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/codec"
	"github.com/hessonite/kv/internal/node/forward"
	"github.com/hessonite/kv/internal/node/request"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/testing/testkit"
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
		slot: 9, limit: 200, reverse: true}
	page := func(name string, q pageQuery, p pageResult) readMessage {
		return readMessage{name, p, func(e *codec.Encoder, v any) {
			putPage(e, &q, new(v.(pageResult)))
		},
			func(d *codec.Decoder) any { return readPage(d, &q) }}
	}
	k := []byte("k")
	return []readMessage{
		{"select", q, func(e *codec.Encoder, v any) {
			putPageQuery(e, forward.Select, new(v.(pageQuery)))
		},
			func(d *codec.Decoder) any { return readPageQuery(d, forward.Select) }},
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
		slot: 9, limit: 200, reverse: true, sorted: true, anyGroup: true,
		slots: slots}
	k := []byte("pk")
	return []readMessage{
		{"sorted", q, func(e *codec.Encoder, v any) {
			putPageQuery(e, forward.Sorted, new(v.(pageQuery)))
		},
			func(d *codec.Decoder) any { return readPageQuery(d, forward.Sorted) }},
		{"page", pageResult{Slots: cluster.Slots(9, 12), After: k,
			Items: []request.Item{{Key: k, Value: k}}},
			func(e *codec.Encoder, v any) { putPage(e, &q, new(v.(pageResult))) },
			func(d *codec.Decoder) any { return readPage(d, &q) }},
	}
}

func TestGoldenReads(t *testing.T) {
	checkGoldenReads(t, "testdata/wire1-level3-reads.txt", readMessages(), forward.Select,
		forward.GetMany)
	checkGoldenReads(t, "testdata/wire1-level5-sorted.txt", sortedMessages(), forward.Sorted)
}

func checkGoldenReads(t *testing.T, file string, messages []readMessage, kinds ...forward.Kind) {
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

var update = flag.Bool("update", false, "write the golden files of reads")

func encoded(f func(*codec.Encoder)) []byte {
	var e codec.Encoder
	f(&e)
	return e.B
}

// fuzzFrugal fails if f allocates more than a small multiple of the bytes that came.
func fuzzFrugal(t *testing.T, came int, f func()) {
	t.Helper()
	if got, limit := testkit.Allocated(f), uint64(64*came+testkit.AllocSlack); got > limit {
		t.Fatalf("%d bytes were allocated for %d that came, %d are the most", got, came, limit)
	}
}
