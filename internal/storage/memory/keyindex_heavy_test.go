//go:build heavy

package memory

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/testing/testkit"
)

func TestIndexesThatDoNotFitStopNoWriter(t *testing.T) {
	testkit.Slow(t)
	synctest.Test(t, func(t *testing.T) {
		const limit = 4 << 20
		w := &writer{t: t, e: New(Options{MaxMemory: limit})}
		defer w.e.Close()
		var keys []string
		for w.e.Held() < limit*7/8 {
			keys = append(keys, fmt.Sprintf("%x", sha256.Sum256(fmt.Append(nil, len(keys)))))
			w.set(keys[len(keys)-1], 1)
		}
		before := w.e.Held()
		for range 3 { // while scans use them, they stay
			checkKeyIndex(t, w.e, keys)
			scanAll(t, w.e)
			time.Sleep(idleLook * time.Second / 2)
			noError(t, w.e.Settle())
			if w.e.Held() <= limit {
				t.Fatalf("the engine holds only %d bytes with its indexes", w.e.Held())
			}
			noError(t, w.e.Reserve(1000))
			w.e.Release(1000)
			if u := w.e.Usage(); !w.e.CouldFit(new(storage.SlotMask), 1000) ||
				w.e.Held()-u.ScanIndexes != before {
				t.Fatalf("the estimate counts the indexes, or the usage does not: %+v", u)
			}
			if err := w.e.Reserve(limit / 4); !errors.Is(err, storage.ErrFull) {
				t.Fatalf("a write that does not fit without the indexes: %v", err)
			}
		}
		time.Sleep(idleLook * time.Second)
		if noError(t, w.e.Settle()); w.e.Held() != before {
			t.Fatalf("idle indexes keep %d bytes", w.e.Held()-before)
		}
		scanAll(t, w.e)
		noError(t, w.e.Reset())
		checkKeyIndex(t, w.e, nil)
	})
}
