//go:build heavy && unix

package apitest

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"syscall"
	"testing"
	"time"

	kv "github.com/hessonite/kv"
)

var prefixEntries = flag.Int("entries", 100_000, "size of the store of BenchmarkPrefix")

// BenchmarkPrefix asks for one user's ten entries among many. It reports processor time, which
// depends little on what else the machine does. Run it with -benchtime 3000x.
func BenchmarkPrefix(b *testing.B) {
	b.Run("memory", func(b *testing.B) { benchPrefix(b, kv.Options{}) })
	b.Run("disk", func(b *testing.B) { benchPrefix(b, kv.Options{Dir: b.TempDir(), Sync: kv.SyncNever}) })
}

func benchPrefix(b *testing.B, o kv.Options) {
	ctx, users := b.Context(), *prefixEntries/10
	n, err := kv.Open(ctx, o)
	must(b, err)
	defer n.Close()
	fillUsers(b, n, users)
	list := func(opts ...kv.ScanOption) func([]byte) (int, error) {
		return func(prefix []byte) (found int, err error) {
			for _, err = range n.Scan(ctx, prefix, opts...) {
				found++
			}
			return found, err
		}
	}
	_, err = list(kv.Sorted())([]byte("nobody")) // it builds the index in memory
	must(b, err)
	order := rand.Perm(users)
	for _, c := range []struct {
		name, form string
		want       int
		call       func(prefix []byte) (int, error)
	}{
		{"Scan", "user/%07d/", 10, list()},
		{"Sorted", "user/%07d/", 10, list(kv.Sorted())},
		{"ScanOfNothing", "user/%07d/x", 0, list()},
		{"SortedOfNothing", "user/%07d/x", 0, list(kv.Sorted())},
		{"Count", "user/%07d/", 10, func(p []byte) (int, error) { return n.Count(ctx, p) }},
		{"DeletePrefix", "user/%07d/", 10,
			func(p []byte) (int, error) { return n.DeletePrefix(ctx, p) }},
	} {
		b.Run(c.name, func(b *testing.B) {
			before := processorTime()
			for b.Loop() {
				user := order[rand.IntN(len(order))]
				if c.name == "DeletePrefix" {
					user, order = order[0], order[1:]
				}
				if got, err := c.call(fmt.Appendf(nil, c.form, user)); got != c.want || err != nil {
					b.Fatalf("%d entries: %v", got, err)
				}
			}
			b.ReportMetric(float64(processorTime()-before)/1e3/float64(b.N), "cpu-µs/op")
		})
	}
}

// fillUsers gives each user ten entries of 100 bytes, and waits until compactions have ended.
func fillUsers(b *testing.B, n *kv.Node, users int) {
	var batch kv.Batch
	value, source := make([]byte, 100), rand.NewChaCha8([32]byte{})
	for i, user := range rand.Perm(users) {
		for item := range 10 {
			_, _ = source.Read(value)
			batch.Set(fmt.Appendf(nil, "user/%07d/%02d", user, item), value)
		}
		if batch.Len() == 1000 || i == users-1 {
			must(b, errorOf(n.Write(b.Context(), &batch)))
			batch.Reset()
		}
	}
	// Within ten seconds, a calm node writes its memtable into a table. A compaction may follow.
	for calm := 0; calm < 12; calm++ {
		before := processorTime()
		if <-time.After(time.Second); processorTime()-before > 50*time.Millisecond {
			calm = 0
		}
	}
}

func processorTime() time.Duration {
	var r syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &r) // it fails only for a wrong argument
	return time.Duration(r.Utime.Nano() + r.Stime.Nano())
}
