package kvcache_test

import (
	"strconv"
	"testing"
	"time"

	"github.com/dgraph-io/ristretto/v2"
)

// BenchmarkHit reads 1,024 cached keys in turn. Ristretto is a cache for a single process.
func BenchmarkHit(b *testing.B) {
	var keys [1024]string
	for i := range keys {
		keys[i] = strconv.Itoa(i)
	}
	for name, near := range map[string]int{"near": len(keys), "store": 0} {
		b.Run(name, func(b *testing.B) {
			_, c := standalone(b, near)
			for _, k := range keys {
				_, err := c.Get(b.Context(), k, gives(1))
				must(b, err)
			}
			ctx, load := b.Context(), fails(errPlanned)
			for i := 0; b.Loop(); i++ {
				if _, err := c.Get(ctx, keys[i%len(keys)], load); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
	b.Run("ristretto", func(b *testing.B) {
		c, err := ristretto.NewCache(
			&ristretto.Config[string, int]{NumCounters: 10_240, MaxCost: 1 << 20, BufferItems: 64})
		must(b, err)
		defer c.Close()
		for _, k := range keys {
			c.SetWithTTL(k, 1, 1, time.Hour)
		}
		c.Wait()
		for i := 0; b.Loop(); i++ {
			if _, ok := c.Get(keys[i%len(keys)]); !ok {
				b.Fatal("a miss")
			}
		}
	})
}
