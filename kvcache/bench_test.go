//go:build heavy

package kvcache_test

import (
	"strconv"
	"testing"
)

// BenchmarkHit reads 1,024 cached keys in turn.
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
}
