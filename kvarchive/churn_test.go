package kvarchive

import (
	"fmt"
	"testing"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/testing/testsize"
	"github.com/hessonite/kv/kvtest"
)

// Between two merges, short-lived keys leave more tombstones than the store keeps. With the short
// log, the cuts cannot get their steps from the log either, and overlap the merges.
func TestShortLivedKeysCostNoFullFile(t *testing.T) {
	testsize.Slow(t)
	for _, logBytes := range []int64{0, 1 << 10} {
		kvtest.Bubble(t, func(t *testing.T) {
			n, err := kv.Open(t.Context(), kv.Options{TombstoneBytes: 128 << 10, LogBytes: logBytes})
			must(t, err)
			t.Cleanup(func() { n.Close() })
			r := &rig{T: t, store: newStore(t)}
			const docs, cuts = 40, 9
			for i := range docs {
				must(t, n.Set(t.Context(), fmt.Append(nil, "doc", i), noise(10_000)))
			}
			runOn(t, n, r.store, Options{Every: 4 * every, maxSteps: 3})
			pass(every / 2)
			for round := range 4 * cuts {
				for i := range 25 {
					job := fmt.Appendf(nil, "job/%d/%02000d", round, i)
					must(t, n.Set(t.Context(), job, nil))
					must(t, n.Delete(t.Context(), job))
				}
				must(t, n.Delete(t.Context(), fmt.Append(nil, "doc", round)))
				pass(every)
			}
			for i, m := range r.moments()[:cuts+1] {
				found, _, err := entriesOf(t.Context(), r.store, m)
				if _, back := found[fmt.Sprint("doc", 4*i-1)]; err != nil || back ||
					len(found) != docs-4*i {
					t.Errorf("cut %d: got %d entries, want %d: %v", i+1, len(found), docs-4*i, err)
				}
			}
			if len(r.store.names("_full")) != 1 || len(r.store.names("_merged")) == 0 {
				t.Errorf("with a log of %d, the files are %q", logBytes, r.store.files())
			}
		})
	}
}
