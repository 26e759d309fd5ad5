//go:build heavy

package apitest

import (
	"context"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/testing/testcluster"
)

// BenchmarkRequests shows what counting adds to the cheapest calls, on all processors at once.
func BenchmarkRequests(b *testing.B) {
	ctx, value := context.Background(), make([]byte, 100)
	var keys [1 << 12][]byte
	for i := range keys {
		keys[i] = testcluster.Key("key", i)
	}
	for _, c := range []struct {
		name string
		call func(n *kv.Node, key, room []byte)
	}{
		{"get", func(n *kv.Node, key, room []byte) { n.AppendGet(ctx, room, key) }},
		{"miss", func(n *kv.Node, key, _ []byte) { n.Get(ctx, key[1:]) }},
		{"set", func(n *kv.Node, key, _ []byte) { n.Set(ctx, key, value) }},
	} {
		for _, counted := range []bool{false, true} {
			b.Run(fmt.Sprintf("%s/counted=%v", c.name, counted), func(b *testing.B) {
				n := meteredNode(b, counted)
				for _, key := range keys {
					testcluster.Must(b, n.Set(ctx, key, value))
				}
				b.ReportAllocs()
				b.ResetTimer()
				b.RunParallel(func(pb *testing.PB) {
					room := make([]byte, 0, 128)
					for i := rand.N(len(keys)); pb.Next(); i++ {
						c.call(n, keys[i%len(keys)], room)
					}
				})
			})
		}
	}
}
