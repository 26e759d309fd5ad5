//go:build heavy

package apitest

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/checkpoint"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/internal/testing/testseed"
)

const fewTombstones = 64 << 10

// churn gives birth to keys and deletes them, and waits until the store has dropped tombstones. A
// call leaves 3/4 of fewTombstones.
func churn(t *testing.T, n *kv.Node, rnd *rand.Rand) {
	t.Helper()
	ctx, tag := within(t, time.Minute), rnd.Uint64()
	var sets, deletions kv.Batch
	for i := range 48 {
		job := fmt.Appendf(nil, "{%x}%01000d", tag, i)
		sets.Set(job, nil)
		deletions.Delete(job)
	}
	for _, b := range []*kv.Batch{&sets, &deletions} {
		_, err := n.Write(ctx, b)
		must(t, err)
	}
	must(t, n.Wait(ctx, func(s kv.Status) bool { return s.Tombstones < 90 }))
}

func isExact(t *testing.T, file []byte) bool {
	sum, err := checkpoint.Verify(bytes.NewReader(file), checkpoint.Limits{})
	must(t, err)
	return sum.Exact
}

// Each backup builds on any earlier one, and old keys are deleted, changed and born again between
// them.
func TestShortLivedKeysEndNoIncrementalBackups(t *testing.T) {
	testkit.Slow(t)
	eachStore(t, func(t *testing.T, open func(...func(*kv.Options)) *kv.Node) {
		ctx, rnd := within(t, 5*time.Minute), rand.New(rand.NewPCG(testseed.For(t), 11))
		a, b := open(func(o *kv.Options) { o.TombstoneBytes = fewTombstones }), open()
		fill(t, a, "k", 20, 5000)
		full, first := backup(t, a, kv.Version{})
		chains, versions, exact := [][][]byte{{full}}, []kv.Version{first}, 0
		for range 4 {
			for range rnd.IntN(2) + 1 {
				for range 4 {
					if k := key("k", rnd.IntN(25)); rnd.IntN(2) == 0 {
						must(t, a.Set(ctx, k, fmt.Append(nil, rnd.Int())))
					} else if err := a.Delete(ctx, k); !errors.Is(err, kv.ErrNotFound) {
						must(t, err)
					}
				}
				churn(t, a, rnd)
			}
			on := rnd.IntN(len(chains))
			if len(chains) == 3 {
				on = 0 // so that one is exact for sure
			}
			file, v := backup(t, a, versions[on])
			if isExact(t, file) {
				if exact++; len(file) > len(full)/2 {
					t.Errorf("got %d bytes, and the full backup has %d", len(file), len(full))
				}
			}
			chain := append(chains[on][:len(chains[on]):len(chains[on])], file)
			chains, versions = append(chains, chain), append(versions, v)
			restore(t, b, chain...)
			wantContent(t, b, content(t, a))
		}
		if exact == 0 {
			t.Error("no backup has needed a tombstone that the store had dropped")
		}
	})
}

// An exact file may lack the deletion of a key that another backup has got since its base.
func TestExactBackupFitsOnlyOnItsBase(t *testing.T) {
	testkit.Slow(t)
	eachStore(t, func(t *testing.T, open func(...func(*kv.Options)) *kv.Node) {
		ctx, rnd := within(t, time.Minute), rand.New(rand.NewPCG(1, 1))
		a := open(func(o *kv.Options) { o.TombstoneBytes = fewTombstones })
		fill(t, a, "k", 5, 10)
		full, first := backup(t, a, kv.Version{})
		var written kv.Version
		must(t, a.Set(ctx, key("k", 5), nil, kv.WriteVersion(&written)))
		must(t, a.Set(ctx, key("k", 6), nil))
		between, _ := backup(t, a, first)
		must(t, a.Delete(ctx, key("k", 5)))
		churn(t, a, rnd)
		churn(t, a, rnd)
		last, _ := backup(t, a, first)
		_, err := tryRestore(ctx, open(), full, between, last)
		wantBadBackup(t, err)
		if _, err := a.Backup(ctx, io.Discard, written); !errors.Is(err, kv.ErrVersionGone) {
			t.Errorf("since a version of no backup: %v, want ErrVersionGone", err)
		}
	})
}

// The deletions that matter take more space than the node has for them.
func TestTooManyDeletionsEndIncrementalBackups(t *testing.T) {
	testkit.Slow(t)
	eachStore(t, func(t *testing.T, open func(...func(*kv.Options)) *kv.Node) {
		ctx := within(t, time.Minute)
		a := open(func(o *kv.Options) { o.TombstoneBytes = fewTombstones })
		long := func(i int) []byte { return fmt.Appendf(nil, "%08000d", i) }
		for i := range 12 {
			must(t, a.Set(ctx, long(i), nil))
		}
		_, first := backup(t, a, kv.Version{})
		for i := range 12 {
			must(t, a.Delete(ctx, long(i)))
		}
		must(t, a.Wait(ctx, func(s kv.Status) bool { return s.Tombstones < 12 }))
		if _, err := a.Backup(ctx, io.Discard, first); !errors.Is(err, kv.ErrVersionGone) {
			t.Errorf("got %v, want ErrVersionGone", err)
		}
	})
}
