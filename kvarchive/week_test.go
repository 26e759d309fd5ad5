//go:build heavy

package kvarchive

import (
	"fmt"
	"testing"
	"time"

	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvtest"
)

// At full size, a store of 1 GB changes one key for a week, with default options. Then it is idle.
func TestCostOfOneChangingKey(t *testing.T) {
	entries := testkit.BySize(100, 100, 100_000)
	length := testkit.BySize(10*time.Minute, 10*time.Minute, 7*24*time.Hour)
	if raceEnabled { // the full size would take hours, so the CI step "parallel" runs it instead
		entries, length = min(entries, 1000), min(length, 2*time.Hour)
	}
	kvtest.Bubble(t, func(t *testing.T) {
		r, n := standalone(t, newStore(t))
		r.store.damaged = true
		for i := range entries {
			must(t, n.Set(t.Context(), fmt.Append(nil, "entry", i), noise(10_000)))
		}
		runOn(t, n, r.store, Options{})
		pass(time.Minute)
		first := r.store.size()
		for began := time.Now(); time.Since(began) < length; pass(10 * time.Second) {
			must(t, n.Set(t.Context(), []byte("a"), fmt.Append(nil, time.Now())))
		}
		pass(time.Minute)
		added, cuts := r.store.size()-first, len(r.store.cuts())
		t.Logf("the first cut has %d bytes; %d cuts have added %d", first, cuts, added)
		if added > 3000*cuts || len(r.store.names("_full")) != 1 {
			t.Errorf("the full files are %q", r.store.names("_full"))
		}
		last := r.store.cuts()[cuts-1]
		pass(length / 7)
		if now := r.store.cuts(); now[len(now)-1] != last || r.store.size() > first+added {
			t.Errorf("an idle store has added %d bytes", r.store.size()-first-added)
		}
		if a := n.Status().Archive; a.Age > 20*time.Second || a.Failure != "" {
			t.Errorf("%+v", a)
		}
	})
}
