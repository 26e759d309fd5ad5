//go:build heavy && unix

package kv_test

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	kv "github.com/hessonite/kv"
)

// BenchmarkEncryption reports the processor time of the whole process, in microseconds for each
// entry, which depends little on what else the machine does. Run it with -benchtime 1x.
func BenchmarkEncryption(b *testing.B) {
	for _, c := range []struct{ entries, size int }{{400_000, 100}, {25_000, 4096}} {
		for _, key := range [][]byte{nil, bytes.Repeat([]byte{1}, 32)} {
			b.Run(fmt.Sprintf("value=%d/key=%v", c.size, key != nil), func(b *testing.B) {
				for b.Loop() {
					measureEncryption(b, kv.Options{Dir: b.TempDir(), Sync: kv.SyncNever, EncryptionKey: key},
						c.entries, make([]byte, c.size))
				}
			})
		}
	}
}

func measureEncryption(b *testing.B, o kv.Options, entries int, value []byte) {
	ctx := b.Context()
	name := func(i int) []byte { return fmt.Appendf(nil, "user:%010d", i) }
	var n *kv.Node
	open := func() (err error) { n, err = kv.Open(ctx, o); return err }
	measure := func(what string, count int, steps ...func() error) {
		before := processorTime(b)
		for _, step := range steps {
			if err := step(); err != nil {
				b.Fatal(err)
			}
		}
		b.ReportMetric(float64((processorTime(b)-before).Microseconds())/float64(count), what+"-µs")
	}
	each := func(count int, f func(i int) error) func() error {
		return func() error {
			const callers = 16
			var g errgroup.Group
			for first := range callers {
				g.Go(func() (err error) {
					for i := first; i < count && err == nil; i += callers {
						err = f(i)
					}
					return err
				})
			}
			return g.Wait()
		}
	}
	get := func(among int) func(int) error {
		return func(int) error { _, err := n.Get(ctx, name(rand.IntN(among))); return err }
	}
	closed := func() error { return n.Close() }

	const reads = 100_000
	measure("set", entries, open,
		each(entries, func(i int) error { return n.Set(ctx, name(i), value) }), closed)
	measure("open", entries, open)
	measure("get", reads, each(reads, get(entries)))
	measure("hot-get", reads, each(reads, get(1000)))
	o.OldEncryptionKeys, o.EncryptionKey = [][]byte{o.EncryptionKey}, bytes.Repeat([]byte{2}, 32)
	measure("new-key", entries, closed, open, closed)
}

func processorTime(b *testing.B) time.Duration {
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		b.Fatal(err)
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
