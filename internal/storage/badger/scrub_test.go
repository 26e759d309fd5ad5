//go:build heavy

package badger

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
)

// A member with many long values opens without reading them. Its scrub finds the damage, and the
// next Open drops what is lost.
func TestScrubFindsWhatOpenHasNotRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := beforePowerLoss(t)
		o.Member, o.Hooks.QuickValues = true, 1
		e, lsn := openAt(t, o), cluster.LSN(0)
		for i := range 30 {
			put(t, e, &lsn, fmt.Sprint("k", i), scrubStep/10)
		}
		check(t, e.Close())
		e = openAt(t, o)
		if time.Sleep(2 * scrubAfter); e.Fault() != nil {
			t.Fatalf("a sound store: %v", e.Fault())
		}
		check(t, e.Close())
		edit(t, files(t, o.Dir, "*.vlog")[0], func(b []byte) []byte { b[len(b)/2]++; return b })
		e = openAt(t, o)
		id := e.StoreID()
		if e.Damage() != nil {
			t.Fatalf("Open has read the values: %v", e.Damage())
		}
		if time.Sleep(2 * scrubAfter); !errors.Is(e.Fault(), storage.ErrDamaged) {
			t.Errorf("after the scrub: %v", e.Fault())
		}
		_ = e.Close()
		e = openTest(t, o)
		if e.Damage() == nil || e.StoreID() == id || e.Stats().Entries != 29 {
			t.Errorf("the next Open has %d entries, and has found: %v", e.Stats().Entries,
				e.Damage())
		}
	})
}

// A pass reads the data twice. Up to a few gigabytes, damage is found within an hour.
func TestScrubOfAFewGigabytesRepeatsWithinAnHour(t *testing.T) {
	for _, size := range []time.Duration{1 << 20, 100 << 20, 1 << 30, 5 << 30} {
		took := 2 * size / scrubStep * scrubPause
		if rest := restAfterScrub(took); 2*took+rest > time.Hour || rest < busyScrubRest*took {
			t.Errorf("%d bytes: got a rest of %v after a pass of %v", size, rest, took)
		}
	}
}

// After a restart, the scrub begins with the shard at which it had stopped.
func TestScrubGoesOnAfterARestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := Options{Dir: t.TempDir(), MinFree: -1}
		e, lsn := openAt(t, o), cluster.LSN(0)
		keys := []string{"a", "b", "c"}
		slot := func(key string) cluster.Slot { return cluster.KeySlot([]byte(key)) }
		slices.SortFunc(keys, func(a, b string) int { return cmp.Compare(slot(b), slot(a)) })
		for _, key := range keys {
			put(t, e, &lsn, key, scrubStep)
		}
		check(t, e.Close())
		flipBit(t, files(t, o.Dir, "*.vlog")[0], 1000)
		note := []byte{byte(slot(keys[0]).Shard())}
		check(t, os.WriteFile(filepath.Join(storeDir(e), scrubFile), note, 0o600))
		e = openTest(t, o)
		time.Sleep(scrubAfter + scrubPause/2)
		wantDamage(t, e.Damage(), strconv.Quote(keys[0]))
	})
}
