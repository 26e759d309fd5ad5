package node

import (
	"errors"
	"fmt"
	"os"
	"reflect"
	"testing"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/clock"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/memory"
)

// readMessage is a sample of a message with its codec.
type readMessage struct {
	name   string
	sample any
	encode func(*encoder, any)
	decode func(*decoder) any
}

func readMessages() []readMessage {
	q := pageQuery{prefix: []byte("p"), from: []byte("pa"), to: []byte("pz"), after: []byte("pm"),
		slot: 9, limit: 200, between: true, reverse: true}
	page := func(name string, q pageQuery, p Page) readMessage {
		return readMessage{name, p, func(e *encoder, v any) { e.page(&q, new(v.(Page))) },
			func(d *decoder) any { return d.page(&q) }}
	}
	k := []byte("k")
	return []readMessage{
		{"select", q, func(e *encoder, v any) { e.pageQuery(reqSelect, new(v.(pageQuery))) },
			func(d *decoder) any { return d.pageQuery(reqSelect) }},
		{"keys", []storage.Key{{Slot: cluster.KeySlot(k), Key: k}},
			func(e *encoder, v any) { e.keys(v.([]storage.Key)) },
			func(d *decoder) any { return d.keys() }},
		page("last page backwards", q, Page{Next: -1, Items: []Item{{Key: k, Value: k}}}),
		page("count", pageQuery{count: true, limit: 1000}, Page{Next: 64, Count: 300}),
	}
}

func TestGoldenReads(t *testing.T) {
	const file = "testdata/wire1-level3-reads.txt"
	now := fmt.Appendf(nil, "kinds: %02x%02x\n", reqSelect, reqGetMany)
	for _, m := range readMessages() {
		d := decoder{b: encoded(func(e *encoder) { m.encode(e, m.sample) })}
		now = fmt.Appendf(now, "%s: %x\n", m.name, d.b)
		if got := m.decode(&d); d.end() != nil || !reflect.DeepEqual(got, m.sample) {
			t.Errorf("%s is read as %+v, %v", m.name, got, d.err)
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

// FuzzReads gives the same bytes to each decoder of scans, counts and GetMany.
func FuzzReads(f *testing.F) {
	messages := readMessages()
	for _, m := range messages {
		f.Add(encoded(func(e *encoder) { m.encode(e, m.sample) }))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		for _, m := range messages {
			var v any
			d := decoder{b: b}
			if fuzzFrugal(t, len(b), func() { v = m.decode(&d) }); d.end() != nil {
				continue
			}
			d = decoder{b: encoded(func(e *encoder) { m.encode(e, v) })}
			if again := m.decode(&d); d.end() != nil || !reflect.DeepEqual(v, again) {
				t.Fatalf("%s: %+v became %+v, %v", m.name, v, again, d.err)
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

func (unreadable) Tally(storage.TallyQuery) (storage.Tally, error) {
	return storage.Tally{}, storage.ErrDisk
}

func TestQueriesReportFaults(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c, ctx, k := cluster.NewMemory(), t.Context(), []byte("k")
		defer c.Close()
		n := openAlone(t, unreadable{memory.New(memory.Options{})}, c, clock.New())
		defer n.Close()
		if _, err := n.AssignSlots(ctx, cluster.AllSlots(), "", true); err != nil {
			t.Fatal(err)
		}
		fails := func(_ any, err error) {
			t.Helper()
			if !errors.Is(err, ErrStorage) || !errors.Is(err, storage.ErrDisk) {
				t.Errorf("%v, want the fault", err)
			}
		}
		fails(n.GetMany(ctx, [][]byte{k}, ReadOptions{}))
		fails(n.Count(ctx, k, ScanOptions{}))
		fails(n.DeletePrefix(ctx, k, ScanOptions{}))
	})
}
