//go:build heavy

package apitest

import (
	"runtime"
	"testing"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/transport"
)

// These compare a call for many keys with the loop that it replaces. The caller is on another node
// than the data, over TCP.
//
//	go test -tags=heavy -run='^$' -bench='ManyGet|ManyCount' -count=5 ./internal/testing/apitest
//	go test -tags=heavy -run='^$' -bench=ManyDelete -benchtime=1x ./internal/testing/apitest

const manyEntries = 100_000

// manyBench is a primary with manyEntries values of 100 bytes, and a node that forwards to it.
type manyBench struct {
	primary, caller *kv.Node
	prefix          []byte
}

// benchMany runs both sides, each with nodes of its own, for each engine and kind of prefix.
func benchMany(b *testing.B, call, loop func(*testing.B, manyBench)) {
	for _, engine := range []string{"memory", "disk"} {
		for _, keys := range [][2]string{{"spread", "user:"}, {"tag", "{user}:"}} {
			name, disk := engine+"/"+keys[0], engine == "disk"
			b.Run(name+"/call", func(b *testing.B) { call(b, newManyBench(b, disk, keys[1])) })
			b.Run(name+"/loop", func(b *testing.B) { loop(b, newManyBench(b, disk, keys[1])) })
		}
	}
}

func newManyBench(b *testing.B, disk bool, prefix string) manyBench {
	c := cluster.NewMemory(cluster.WithLease(cluster.MaxLease))
	b.Cleanup(func() { c.Close() })
	open := func(id, dir string) *kv.Node {
		t, err := transport.ListenTCP("127.0.0.1:0",
			transport.TCPOptions{NodeID: cluster.NodeID(id)})
		must(b, err)
		n, err := kv.Open(b.Context(), kv.Options{ID: id, Dir: dir, Sync: kv.SyncNever, Transport: t, Coordinator: c})
		must(b, err)
		b.Cleanup(func() { n.Close(); t.Close() })
		return n
	}
	dir := ""
	if disk {
		dir = b.TempDir()
	}
	m := manyBench{open("primary", dir), open("caller", ""), []byte(prefix)}
	_, err := m.primary.AssignSlots(b.Context(), cluster.AllSlots())
	must(b, err)
	must(b, m.caller.Set(b.Context(), []byte("connected"), nil))
	m.load(b)
	return m
}

func (m manyBench) load(b *testing.B) {
	val := make([]byte, 100)
	for i := 0; i < manyEntries; i += 1000 {
		var batch kv.Batch
		for j := range 1000 {
			batch.Set(key(string(m.prefix), i+j), val)
		}
		_, err := m.primary.Write(b.Context(), &batch)
		must(b, err)
	}
	runtime.GC()
}

func (m manyBench) hundredKeys() (keys [][]byte) {
	for i := range 100 {
		keys = append(keys, key(string(m.prefix), i*7919%manyEntries))
	}
	return keys
}

// scanAll calls f with each key, and returns their number.
func (m manyBench) scanAll(b *testing.B, f func(key []byte) error) (n int, _ error) {
	for it, err := range m.caller.Scan(b.Context(), m.prefix) {
		if err == nil {
			err = f(it.Key)
		}
		if err != nil {
			return n, err
		}
		n++
	}
	return n, nil
}

// measure times f, which must find all entries. With reload they are written again each time.
func (m manyBench) measure(b *testing.B, reload bool, f func() (int, error)) {
	for again := false; b.Loop(); again = reload {
		if again {
			b.StopTimer()
			m.load(b)
			b.StartTimer()
		}
		if n, err := f(); err != nil || n != manyEntries {
			b.Fatalf("%d entries, %v", n, err)
		}
	}
}

func BenchmarkManyGet(b *testing.B) {
	benchMany(b, func(b *testing.B, m manyBench) {
		for keys := m.hundredKeys(); b.Loop(); {
			if items, err := m.caller.GetMany(b.Context(), keys); err != nil || len(items) != 100 {
				b.Fatal(len(items), err)
			}
		}
	}, func(b *testing.B, m manyBench) {
		for keys := m.hundredKeys(); b.Loop(); {
			for _, k := range keys {
				if _, err := m.caller.Get(b.Context(), k); err != nil {
					b.Fatal(err)
				}
			}
		}
	})
}

func BenchmarkManyCount(b *testing.B) {
	benchMany(b, func(b *testing.B, m manyBench) {
		m.measure(b, false, func() (int, error) { return m.caller.Count(b.Context(), m.prefix) })
	}, func(b *testing.B, m manyBench) {
		count := func() (int, error) { return m.scanAll(b, func([]byte) error { return nil }) }
		_, err := count() // the first scan sorts the shards, and is not timed
		must(b, err)
		m.measure(b, false, count)
	})
}

func BenchmarkManyDelete(b *testing.B) {
	benchMany(b, func(b *testing.B, m manyBench) {
		m.measure(b, true, func() (int, error) {
			return m.caller.DeletePrefix(b.Context(), m.prefix)
		})
	}, func(b *testing.B, m manyBench) {
		m.measure(b, true, func() (int, error) {
			return m.scanAll(b, func(k []byte) error { return m.caller.Delete(b.Context(), k) })
		})
	})
}
