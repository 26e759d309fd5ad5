//go:build heavy

package apitest

import (
	"context"
	"errors"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/kvtest"
)

// A counter adds 1 to a key, and returns how often it has lost against another writer.
type counter func(ctx context.Context, n *kv.Node, key []byte) (conflicts int64, err error)

func plusOne(value []byte) []byte {
	n, _ := strconv.ParseInt(string(value), 10, 64)
	return strconv.AppendInt(nil, n+1, 10)
}

func countByAdd(ctx context.Context, n *kv.Node, key []byte) (int64, error) {
	return 0, errorOf(n.Add(ctx, key, 1)) // a conflict would be an error
}

func countByUpdate(ctx context.Context, n *kv.Node, key []byte) (int64, error) {
	runs := int64(0)
	_, err := n.Update(ctx, key, func(old kv.Item, b *kv.Batch) error {
		runs++
		b.Set(key, plusOne(old.Value))
		return nil
	})
	return runs - 1, err
}

func countByIfVersion(ctx context.Context, n *kv.Node, key []byte) (conflicts int64, err error) {
	for ; ; conflicts++ {
		old, err := n.Lookup(ctx, key)
		if err == nil || errors.Is(err, kv.ErrNotFound) {
			err = n.Set(ctx, key, plusOne(old.Value), kv.IfVersion(old.Version))
		}
		if !errors.Is(err, kv.ErrConflict) {
			return conflicts, err
		}
	}
}

// BenchmarkHotKey lets 32 clients on a replica count in one key. Each way to the primary takes 1 ms.
func BenchmarkHotKey(b *testing.B) {
	b.Run("Add", func(b *testing.B) { benchHotKey(b, countByAdd) })
	b.Run("Update", func(b *testing.B) { benchHotKey(b, countByUpdate) })
	b.Run("IfVersion", func(b *testing.B) { benchHotKey(b, countByIfVersion) })
}

func benchHotKey(b *testing.B, count counter) {
	c, key := kvtest.NewGroup(b, 2), []byte("hot")
	c.Network.Delay("n1", "n2", time.Millisecond)
	var begun, conflicts atomic.Int64
	var wg sync.WaitGroup
	b.ResetTimer()
	for range 32 {
		wg.Go(func() {
			for begun.Add(1) <= int64(b.N) {
				lost, err := count(b.Context(), c.Node(1), key)
				if conflicts.Add(lost); err != nil {
					b.Error(err)
				}
			}
		})
	}
	wg.Wait()
	b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "counts/s")
	b.ReportMetric(float64(conflicts.Load())/float64(b.N), "conflicts/op")
	if got, err := c.Node(0).Get(b.Context(), key); string(got) != strconv.Itoa(b.N) {
		b.Errorf("counted to %s, not to %d: %v", got, b.N, err)
	}
}

// BenchmarkReceipt measures what Once adds to an Add. Run it with -benchtime 200000x.
func BenchmarkReceipt(b *testing.B) {
	for _, name := range []string{"without", "with"} {
		b.Run(name, func(b *testing.B) {
			n, err := kv.Open(b.Context(), kv.Options{})
			must(b, err)
			defer n.Close()
			var opts []kv.WriteOption
			for b.Loop() {
				if name == "with" {
					opts = append(opts[:0], kv.Once(kv.NewRequestID()))
				}
				if _, err := n.Add(b.Context(), []byte("k"), 1, opts...); err != nil {
					b.Fatal(err)
				}
			}
			b.ReportMetric(float64(n.Status().Memory)/float64(b.N), "memory-B/op")
			b.ReportMetric(float64(n.Status().LogBytes)/float64(b.N), "log-B/op")
		})
	}
}
