//go:build heavy

package kvarchive

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvtest"
)

// Between two merges, short-lived keys leave more tombstones than the store keeps. With the short
// log, the cuts cannot get their steps from the log either, and overlap the merges.
func TestShortLivedKeysCostNoFullFile(t *testing.T) {
	testkit.Slow(t)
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

// A replica's merge catches a short-lived key. The primary knows nothing of that file, so its next
// step is an exact one, in which nothing seems to have changed.
func TestAMergeKeepsNoShortLivedKey(t *testing.T) {
	testkit.Slow(t)
	kvtest.Bubble(t, func(t *testing.T) {
		r := newRig(t, newStore(t), 2, kvtest.WithOptions(func(_ int, o *kv.Options) {
			o.TombstoneBytes, o.LogBytes = 64<<10, 16<<10
		}))
		ctx, n, brief := t.Context(), r.Node(r.Primary()), []byte("brief")
		fill := func() { // more than the log holds
			for i := range 10 {
				must(t, n.Set(ctx, fmt.Append(nil, "doc", i), noise(4000)))
			}
		}
		fill()
		r.options = Options{Every: 8 * every, maxSteps: 1}
		r.run(1 - r.Primary())
		pass(every)
		fill()
		r.store.setFault(func(_ context.Context, op, name string) error {
			if op != "stored" || !strings.HasPrefix(name, cutsFolder) {
				return nil
			}
			r.store.setFault(nil)
			return n.Set(ctx, brief, nil) // after the second cut, and before the merge
		})
		pass(8 * every)
		must(t, n.Delete(ctx, brief))
		for round := range 4 {
			for i := range 12 {
				job := fmt.Appendf(nil, "job/%d/%02000d", round, i)
				must(t, n.Set(ctx, job, nil))
				must(t, n.Delete(ctx, job))
			}
			pass(every)
		}
		pass(20 * every)
		for i, m := range r.moments() {
			found, _, err := entriesOf(ctx, r.store, m)
			if _, back := found[string(brief)]; err != nil || back {
				t.Errorf("cut %d has the deleted key, or fails: %v", i+1, err)
			}
		}
	})
}

// If each step is an exact one, no merge ever fits. Old files must expire all the same.
func TestAChainOfExactStepsEnds(t *testing.T) {
	testkit.Slow(t)
	kvtest.Bubble(t, func(t *testing.T) {
		n, err := kv.Open(t.Context(), kv.Options{TombstoneBytes: 32 << 10, LogBytes: 1 << 10})
		must(t, err)
		t.Cleanup(func() { n.Close() })
		store := newStore(t)
		must(t, n.Set(t.Context(), []byte("doc"), noise(100_000)))
		pass(every / 77) // so that no cut meets a collection of tombstones
		runOn(t, n, store, Options{Every: 4 * every, maxSteps: 1})
		pass(every / 2)
		for round := range 4 * 14 {
			for i := range 6 {
				job := fmt.Appendf(nil, "job/%d/%02000d", round, i)
				must(t, n.Set(t.Context(), job, nil))
				must(t, n.Delete(t.Context(), job))
			}
			must(t, n.Set(t.Context(), []byte("round"), fmt.Append(nil, round)))
			pass(every)
		}
		for i, m := range (&rig{T: t, store: store}).moments() {
			c, err := Describe(t.Context(), store, m)
			must(t, err)
			steps := strings.Count(fmt.Sprint(c.Groups[0].Objects), "_step")
			if steps > maxVoided+2 {
				t.Errorf("cut %d needs %d steps", i+1, steps)
			}
		}
	})
}
