//go:build heavy

package apitest

import (
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/kvtest"
)

// BenchmarkMostlyReads is an ordinary day on three hosts: of each caller's requests, nine in ten
// are default reads. It shows what their waits for the commit of recent writes cost. A user has ten
// keys, which the scans read.
func BenchmarkMostlyReads(b *testing.B) {
	const users = 1000
	key := func(user, item int) []byte { return fmt.Appendf(nil, "{%04d}%d", user, item) }
	// The policy is named, so that this file measures the same with v0.6, whose default differs.
	c := kvtest.NewHosts(b, 3, kvtest.WithOptions(func(_ int, o *kv.Options) {
		o.Sync = kv.SyncAlways
	}))
	ctx := b.Context()
	value := make([]byte, 100)
	for user := range users {
		err := c.Node(0).Transact(ctx, func(tx *kv.Tx) error {
			for item := range 10 {
				tx.Set(key(user, item), value)
			}
			return nil
		})
		must(b, err)
	}
	get := func(n *kv.Node, key []byte) error { return errorOf(n.Get(ctx, key)) }
	scan := func(n *kv.Node, key []byte) error {
		for _, err := range n.Scan(ctx, key[:len(key)-1]) {
			if err != nil {
				return err
			}
		}
		return nil
	}
	measure := func(b *testing.B, read func(*kv.Node, []byte) error) {
		var callers atomic.Int64
		b.SetParallelism(12)
		b.RunParallel(func(pb *testing.PB) {
			n := c.Node(int(callers.Add(1)) % c.Len())
			for pb.Next() {
				k := key(rand.N(users), rand.N(10))
				var err error
				if rand.N(10) == 0 {
					err = n.Set(ctx, k, value)
				} else {
					err = read(n, k)
				}
				if err != nil {
					b.Error(err)
				}
			}
		})
		b.ReportMetric(0.9*float64(b.N)/b.Elapsed().Seconds(), "reads/s")
	}
	for _, trip := range []time.Duration{0, time.Millisecond} {
		for from := range c.Len() {
			for to := range c.Len() {
				if from != to {
					c.SlowLink(from, to, trip/2)
				}
			}
		}
		b.Run(fmt.Sprintf("trip=%v/get", trip), func(b *testing.B) { measure(b, get) })
		b.Run(fmt.Sprintf("trip=%v/scan", trip), func(b *testing.B) { measure(b, scan) })
	}
}
