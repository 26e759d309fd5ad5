//go:build heavy

package apitest

import (
	"context"
	"testing"

	"github.com/hessonite/kv"
)

// Get should allocate only its copy of the value, and all other calls here nothing.
func BenchmarkAllocations(b *testing.B) {
	ctx := context.Background()
	n, err := kv.Open(ctx, kv.Options{})
	must(b, err)
	defer n.Close()
	k, v := []byte("key"), make([]byte, 100)
	must(b, n.Set(ctx, k, v))
	room := make([]byte, 0, 200)
	var version kv.Version
	reads := []kv.ReadOption{kv.Linearizable(), kv.LocalOnly()}
	writes := []kv.WriteOption{kv.AckLocal(), kv.WriteVersion(&version)}
	var batch kv.Batch
	for name, call := range map[string]func(){
		"Get":                 func() { _, _ = n.Get(ctx, k) },
		"Get of nothing":      func() { _, _ = n.Get(ctx, v) },
		"Get, linearizable":   func() { _, _ = n.Get(ctx, k, kv.Linearizable()) },
		"AppendGet with room": func() { _, _ = n.AppendGet(ctx, room, k) },
		"AppendGet, options":  func() { _, _ = n.AppendGet(ctx, room, k, reads...) },
		"Set":                 func() { _ = n.Set(ctx, k, v) },
		"Set, options":        func() { _ = n.Set(ctx, k, v, writes...) },
		"Write, a batch that is used again": func() {
			batch.Reset()
			for range 16 {
				batch.Set(k, v)
			}
			_, _ = n.Write(ctx, &batch, writes...)
		},
	} {
		b.Run(name, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				call()
			}
		})
	}
}
