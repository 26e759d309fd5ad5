//go:build heavy

package kvarchive

import (
	"context"
	"fmt"
	"maps"
	"path"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvtest"
)

// alone is a standalone node with an archive.
type alone struct {
	*rig
	n    *kv.Node
	stop func()
}

func whenAlone(t *testing.T, o Options, f func(a *alone)) {
	kvtest.Bubble(t, func(t *testing.T) {
		r, n := standalone(t, newStore(t))
		r.options, r.store.damaged = o, true
		a := &alone{rig: r, n: n}
		must(t, n.Set(t.Context(), []byte("pad"), noise(20_000)))
		a.start()
		f(a)
	})
}

func (a *alone) start() { a.stop = runOn(a.T, a.n, a.store, a.options) }

// change makes so many cuts.
func (a *alone) change(cuts int) {
	for range cuts {
		pass(a.options.Every / 2)
		must(a, a.n.Set(a.Context(), []byte("a"), noise(8)))
		pass(a.options.Every / 2)
	}
}

func (a *alone) await(limit time.Duration, what string, ok func(kv.ArchiveStatus) bool) {
	a.Helper()
	for began := time.Now(); !ok(a.n.Status().Archive); pass(a.options.Every / 2) {
		if time.Since(began) > limit {
			a.Fatalf("after %v, want %s: %+v", limit, what, a.n.Status().Archive)
		}
	}
}

// staysHealthy makes cuts, and looks at the status after each.
func (a *alone) staysHealthy(cuts int) {
	a.Helper()
	for range cuts {
		a.change(1)
		if s := a.n.Status().Archive; s.Trouble != "" || s.Lost != 0 {
			a.Fatalf("wrong alarm: %+v", s)
		}
	}
}

// The times are those of the manual: a sweep for what is missing, and CheckAllEvery for the rest.
// Verify says which moments a loss really costs.
func TestLossOfAnyFileShows(t *testing.T) {
	testkit.Slow(t)
	const every = 10 * time.Second
	o := Options{Every: every, Keep: 50 * every, CheckEvery: 4 * every, CheckAllEvery: 8 * every,
		maxSteps: 3}
	cuts, sweep := testkit.BySize(5, 5, 12), o.Keep/10+3*every
	for c, cipher := range []Cipher{nil, publicCipher(t, newKeys(t))} {
		for _, at := range []int{-1, 600, -1}[c : c+testkit.BySize(1, 1, 2)] {
			o.Cipher = cipher
			for i, more := 0, true; more; i++ {
				whenAlone(t, o, func(a *alone) {
					a.change(cuts)
					pass(listDelay) // until then, a manifest may just be missing in the lists
					names, moments := a.store.names(""), a.moments()
					if more = i+1 < len(names); len(a.store.names("_merged")) == 0 {
						a.Fatalf("no merge among %q", names)
					}
					a.store.harm(names[i], at)
					limit := sweep
					if at >= 0 {
						limit = o.CheckAllEvery + 5*every
					}
					a.checkLoss(names[i], moments, limit)
				})
			}
		}
	}
}

func (a *alone) checkLoss(name string, moments []Moment, limit time.Duration) {
	if path.Base(name) == "last.json" { // it costs no moment, and is soon written again
		pass(a.options.Keep/10 + a.options.Every)
		if m, _ := readMarker(a.Context(), a.store, moments[0].Timeline); m.Number == 0 {
			a.Errorf("%s is still lost", name)
		}
		return
	}
	a.await(limit, "trouble with "+name, func(s kv.ArchiveStatus) bool { return s.Trouble != "" })
	pass(4 * a.options.Every) // the next cut mends what it needs
	if now := a.moments(); now[len(now)-1].cut.Number > uint64(len(moments)) {
		moments = append(moments, now[len(now)-1])
	}
	var lost int64
	var oldest time.Time
	var says []string
	for i, wasLost := 0, false; i < len(moments); i++ {
		isLost := Verify(a.Context(), a.store, moments[i]) != nil
		switch {
		case isLost && !wasLost && i > 0:
			says = append(says, "between "+moments[i-1].Time.Format(exactTime))
		case !isLost && wasLost:
			says = append(says, moments[i].Time.Format(exactTime)+" (")
		}
		if wasLost = isLost; isLost {
			lost++
		} else if oldest.IsZero() {
			oldest = moments[i].Time
		}
	}
	a.await(limit, fmt.Sprintf("%d lost by %s, the oldest at %v, and %q", lost, name, oldest, says),
		func(s kv.ArchiveStatus) bool {
			for _, text := range says {
				if !strings.Contains(s.Trouble, text) {
					return false
				}
			}
			return s.Lost == lost && s.Oldest.Equal(oldest)
		})
}

func TestLossOutlastsItsHolderUntilTheFilesAreBack(t *testing.T) {
	o := Options{Every: every, Keep: 200 * every, CheckEvery: 4 * every, maxSteps: 3}
	whenAlone(t, o, func(a *alone) {
		a.change(7)
		pass(listDelay)
		sound := a.store.sound()
		a.store.harm(a.store.cuts()[0], -1)
		a.store.harm(a.store.cuts()[1], 500)
		lacks := func(n int64) func(kv.ArchiveStatus) bool {
			return func(s kv.ArchiveStatus) bool {
				return s.Lost == n && (s.Trouble == "") == (n == 0)
			}
		}
		a.await(60*every, "two lost", lacks(2))
		a.stop()
		a.start()
		for range 6 {
			a.change(1)
			a.await(0, "two lost under the next holder", lacks(2))
		}
		delete(sound.objects, markerObject(a.moments()[0].Timeline))
		a.store.locked(func() { maps.Copy(a.store.objects, sound.objects) })
		a.await(60*every, "none lost", lacks(0))
	})
}

// A holder of an earlier release leaves the ledger as it was.
func TestExpiryAndThinningAreNoLoss(t *testing.T) {
	testkit.Slow(t)
	o := Options{Every: 20 * time.Minute, Keep: 5 * time.Hour, ThinAfter: 30 * time.Minute}
	whenAlone(t, o, func(a *alone) {
		key := (&archive{Options: Options{Name: defaultName}}).key(ledgerSuffix)
		a.staysHealthy(6)
		stale, err := a.n.Get(a.Context(), key)
		must(a, err)
		a.staysHealthy(10)
		a.stop()
		must(a, a.n.Set(a.Context(), key, stale))
		a.start()
		a.staysHealthy(2)
		// Gaps are normal among the thinned cuts, and still each of them counts.
		old, err := Find(a.Context(), a.store, time.Now().Add(-90*time.Minute), "")
		must(a, err)
		a.store.harm(old.cut.object(), -1)
		a.await(2*time.Hour, "one lost", func(s kv.ArchiveStatus) bool { return s.Lost == 1 })
	})
}

// The review reads each object once, and a sweep one manifest of each stretch.
func TestCostOfTheChecks(t *testing.T) {
	o := Options{Every: every, Keep: 300 * every, CheckEvery: time.Hour, CheckAllEvery: 30 * every,
		maxSteps: 5}
	whenAlone(t, o, func(a *alone) {
		a.change(16)
		pass(4 * every)
		var mu sync.Mutex
		calls := map[string]int{}
		a.store.setFault(func(_ context.Context, op, name string) error {
			mu.Lock()
			defer mu.Unlock()
			calls[op]++
			calls[op+name]++
			return nil
		})
		pass(o.CheckAllEvery)
		a.stop()
		for _, name := range a.store.files() {
			if n := calls["get"+name]; n < 1 || n > 2 { // the step beside a merge is in two runs
				a.Errorf("%s was read %d times", name, n)
			}
		}
		objects, stretches := len(a.store.names("")), len(a.store.names("_merged"))+1
		if calls["get"] > objects+2*stretches || calls["list"] > 3 {
			a.Errorf("got %d reads and %d lists for %d objects in %d stretches",
				calls["get"], calls["list"], objects, stretches)
		}
	})
}

func TestReviewThatIsTooSlowIsTrouble(t *testing.T) {
	o := Options{Every: every, CheckEvery: time.Hour, CheckAllEvery: 3 * every,
		CheckBytesPerSecond: 1000}
	whenAlone(t, o, func(a *alone) {
		a.await(10*every, "advice", func(s kv.ArchiveStatus) bool {
			return strings.Contains(s.Trouble, "CheckAllEvery")
		})
	})
}

func TestEarlierFileThatCannotBeReadIsALoss(t *testing.T) {
	o := Options{Every: every, Keep: 100 * every, CheckEvery: 4 * every, CheckAllEvery: 4 * every,
		maxSteps: 3}
	whenAlone(t, o, func(a *alone) {
		a.change(7)
		step := a.store.names("_step")[0]
		a.store.setFault(func(_ context.Context, op, name string) error {
			return map[bool]error{true: errAway}[op == "get" && name == step]
		})
		a.await(30*every, "a loss", func(s kv.ArchiveStatus) bool {
			return s.Lost > 0 && strings.Contains(s.Trouble, errAway.Error())
		})
	})
}

type advising struct{ Store }

func (advising) Advise(context.Context) error { return errAway }

func TestAdviceIsTrouble(t *testing.T) {
	inRig(t, 1, 1, func(r *rig) {
		runOn(r.T, r.Node(0), advising{r.store}, r.options)
		r.awaitTrouble(0, 3*every, "set up wrongly", errAway.Error())
	})
}
