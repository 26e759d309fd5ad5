//go:build heavy

package scenario

import (
	"errors"
	"fmt"
	"runtime"
	"sync"
	"testing"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/testing/testkit"
)

// A node is full, and then all its keys are deleted. It has room for as many keys again: the
// tombstones that it keeps for replicas make room for writes.
func TestDeletedKeysMakeRoom(t *testing.T) {
	testkit.Slow(t)
	limit := testkit.BySize[int64](2<<20, 2<<20, 8<<20)
	for name, dir := range map[string]string{"in memory": "", "on disk": t.TempDir()} {
		t.Run(name, func(t *testing.T) {
			ctx := within(t, 5*time.Minute)
			n, err := kv.Open(ctx, kv.Options{MaxMemory: limit, Dir: dir, Sync: kv.SyncNever})
			must(t, err)
			defer n.Close()
			key := func(round, i int) []byte { return fmt.Appendf(nil, "%01000d", round*1e6+i) }
			first := 0
			for round := range 3 {
				fit := 0
				for err = nil; err == nil; fit++ {
					var b kv.Batch
					for i := range 100 {
						b.Set(key(round, 100*fit+i), []byte("v"))
					}
					_, err = n.Write(ctx, &b)
				}
				if !errors.Is(err, kv.ErrFull) {
					t.Fatalf("a write to a full node: %v, want ErrFull", err)
				}
				if first == 0 {
					first = fit
				}
				t.Logf("round %d: %d hundred keys fit", round, fit)
				if fit < first*8/10 {
					t.Errorf("in round %d there is room for %d hundred keys, at first there was for %d", round, fit, first)
				}
				for i := range fit {
					var b kv.Batch
					for j := range 100 {
						b.Delete(key(round, 100*i+j))
					}
					_, err := n.Write(ctx, &b)
					must(t, err)
				}
			}
		})
	}
}

// Writers that come at the same moment do not all get the same free room.
func TestWritersTogetherKeepTheLimit(t *testing.T) {
	const limit, size = 64 << 20, 8 << 20
	ctx := within(t, time.Minute)
	n, err := kv.Open(ctx, kv.Options{MaxMemory: limit})
	must(t, err)
	defer n.Close()
	value := make([]byte, size)
	var wg sync.WaitGroup
	for i := range 64 {
		wg.Go(func() {
			if err := n.Set(ctx, fmt.Append(nil, i), value); err != nil && !errors.Is(err, kv.ErrFull) {
				t.Error(err)
			}
		})
	}
	wg.Wait()
	if s := n.Status(); s.Memory > limit || s.Keys < limit/size/2 {
		t.Errorf("%d values take %d bytes, the limit is %d; want it kept, and at least half used", s.Keys, s.Memory, limit)
	}
}

// A scan of large values copies each value once, and not again for each page before it.
func TestScanCopiesEachValueOnce(t *testing.T) {
	testkit.Slow(t)
	const values, size = 60, 1 << 20
	for name, dir := range map[string]string{"in memory": "", "on disk": t.TempDir()} {
		t.Run(name, func(t *testing.T) {
			ctx := within(t, time.Minute)
			n, err := kv.Open(ctx, kv.Options{Dir: dir, Sync: kv.SyncNever})
			must(t, err)
			defer n.Close()
			for i := range values {
				must(t, n.Set(ctx, fmt.Appendf(nil, "{large}%d", i), make([]byte, size)))
			}
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			found := 0
			for it, err := range n.Scan(ctx, nil) {
				must(t, err)
				found += len(it.Value)
			}
			runtime.ReadMemStats(&after)
			if took := after.TotalAlloc - before.TotalAlloc; found != values*size || took > 3*values*size {
				t.Errorf("a scan of %d bytes found %d and allocated %d, want at most three times as many", values*size, found, took)
			}
		})
	}
}
