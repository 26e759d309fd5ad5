//go:build heavy

package kvarchive

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/internal/wait"
	"github.com/hessonite/kv/kvtest"
)

func away(context.Context, string, string) error { return errAway }

// atStep returns a fault that calls f at the step-th half of a Put from now on, once. A cut of two
// groups has eight.
func atStep(step int, f fault) fault {
	var steps atomic.Int64
	return func(ctx context.Context, op, name string) error {
		if (op == "put" || op == "stored") && steps.Add(1) == int64(step) {
			return f(ctx, op, name)
		}
		return nil
	}
}

// The store itself checks that no manifest ever lacks a file.
func TestFailureAtEachStep(t *testing.T) {
	inRig(t, 1, 2, func(r *rig) {
		r.options.Keep = 20 * every
		r.run(0)
		r.work(0, 1)
		for step := 1; step <= 8; step++ {
			r.store.setFault(atStep(step, away))
			r.work(0, 3)
			r.checkNow()
		}
		r.checkTidy()
		for i, m := range r.moments() {
			if m.cut.Number != r.moments()[0].cut.Number+uint64(i) {
				r.Fatalf("cut %d is missing", m.cut.Number-1)
			}
		}
	})
}

// The holder is stuck in a call of the store, and loses its lock. The call takes effect when the
// next holder has swept.
func TestFormerHolderStillWrites(t *testing.T) {
	for _, step := range testkit.BySize([]int{3, 7}, []int{3, 7}, []int{1, 2, 3, 4, 5, 6, 7, 8}) {
		inRig(t, 1, 2, func(r *rig) {
			r.options.Keep = 30 * every
			stuck, resume := context.WithCancel(r.Context())
			r.run(0)
			r.work(0, 1)
			r.store.setFault(atStep(step, func(context.Context, string, string) error {
				<-stuck.Done()
				return nil
			}))
			r.work(0, 2)
			must(r, r.Node(0).Delete(r.Context(), []byte("kvlock:{kvarchive}{kvarchive}main:lock")))
			r.run(1)
			r.awaitCut(1, 5*every)
			r.checkTidy()
			resume()
			r.work(0, 2)
			r.checkTidy()
			for _, m := range r.moments() {
				r.checkAt(m.Time, 0)
			}
			if n := len(timelinesOf(r.moments())); n != 1 {
				r.Errorf("step %d: %d timelines", step, n)
			}
		})
	}
}

func TestKillAtEachStep(t *testing.T) {
	for _, step := range testkit.BySize([]int{2, 7}, []int{2, 7}, []int{1, 2, 3, 4, 5, 6, 7, 8}) {
		kvtest.Bubble(t, func(t *testing.T) {
			r := newRig(t, newStore(t), 2, kvtest.Split(2))
			r.run(1) // a replica
			r.work(0, 1)
			r.run(0)
			r.store.setFault(atStep(step, func(ctx context.Context, _, _ string) error {
				pass(every)
				return errAway
			}))
			r.work(0, 1)
			pass(every / 2)
			r.Kill(1)
			r.awaitCut(0, 2*lockTTL)
			r.checkTidy()
			r.checkNow()
			for _, m := range r.moments() {
				r.checkAt(m.Time, 0)
			}
		})
	}
}

// Each host tries in turn. The age counts from the start of the timeline, also on a host that
// begins later.
func TestStoreIsAwayFromTheStart(t *testing.T) {
	inRig(t, 2, 1, func(r *rig) {
		r.options.Every = 10 * time.Second
		r.store.setFault(away)
		r.run(0)
		pass(31 * time.Second)
		r.run(1)
		pass(45 * time.Second)
		for i := range 2 {
			a := r.Node(i).Status().Archive
			if !a.LastCut.IsZero() || a.Age < 75*time.Second || a.Holder != "n2" ||
				!strings.Contains(a.Failure, errAway.Error()) || a.WarnAfter != 10*time.Minute {
				r.Errorf("node %d shows %+v", i, a)
			}
		}
		r.store.setFault(nil)
		r.awaitCut(0, 20*time.Second)
		if a := r.Node(0).Status().Archive; a.Failure != "" || a.Age > 10*time.Second {
			r.Errorf("after the store is back: %+v", a)
		}
	})
}

func TestLastCutOutlivesKeep(t *testing.T) {
	inRig(t, 1, 2, func(r *rig) {
		r.options.Keep = 2 * every
		r.run(0)
		r.work(0, 3)
		r.store.setFault(func(_ context.Context, op, name string) error {
			if op == "put" && strings.HasPrefix(name, cutsFolder) {
				return errAway
			}
			return nil
		})
		r.work(0, 8)
		if all := r.moments(); len(all) != 1 {
			r.Errorf("%d cuts are left, want 1", len(all))
		}
		r.checkAt(time.Now(), 9*every)
		if age := r.Node(0).Status().Archive.Age; age < 7*every {
			r.Errorf("a cut without its manifest counts as good: the age is %v", age)
		}
	})
}

// A cut finds room for only one of its files. That file goes, and later the expired cuts do.
func TestFullStoreGetsRoomAgain(t *testing.T) {
	inRig(t, 1, 2, func(r *rig) {
		r.options.Keep, r.options.maxSteps = 10*every, 2
		r.run(0)
		r.work(0, 9)
		step := r.store.names("_step")[0]
		r.store.locked(func() { r.store.space = r.store.used() + len(r.store.objects[step])*3/2 })
		r.work(0, 3)
		if a := r.Node(0).Status().Archive; !strings.Contains(a.Failure, "full") {
			r.Errorf("the status shows %+v", a)
		}
		r.checkTidy()
		r.awaitCut(0, 15*every)
	})
}

func TestFailedDeletionsAreRepeated(t *testing.T) {
	inRig(t, 1, 1, func(r *rig) {
		var calls atomic.Int64
		r.store.setFault(func(_ context.Context, op, _ string) error {
			if op != "put" && op != "stored" && calls.Add(1)%7 == 0 {
				return errAway
			}
			return nil
		})
		r.options.Keep = 2 * every
		r.run(0)
		r.work(0, 12)
		r.store.setFault(nil)
		r.work(0, 2)
		if r.checkNow(); len(r.moments()) > 5 {
			r.Errorf("%d cuts are left", len(r.moments()))
		}
		r.checkTidy()
	})
}

// trickle is a store that reads large files slowly, or stops halfway.
type trickle struct {
	*memoryStore
	mode atomic.Value // "slow", "stuck", "deaf", "cut short" or "well"
	deaf <-chan struct{}

	mu     sync.Mutex
	pinned []time.Duration // for how long each large file could be read
}

func (s *trickle) Put(ctx context.Context, name string, r io.Reader) error {
	mode := s.mode.Load()
	if mode == "well" || !strings.HasSuffix(name, "_full") {
		return s.memoryStore.Put(ctx, name, r)
	}
	defer func(began time.Time) {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.pinned = append(s.pinned, time.Since(began))
	}(time.Now())
	for {
		if _, err := io.CopyN(io.Discard, r, 100_000); err != nil {
			return fmt.Errorf("trickle: %w", err)
		}
		switch mode {
		case "cut short":
			return errAway
		case "stuck":
			<-ctx.Done()
		case "deaf":
			<-s.deaf
		}
		if pass(every); ctx.Err() != nil {
			return ctx.Err()
		}
	}
}

// A file of more than cutBuffer streams, so that the primary keeps its capture meanwhile.
func TestLargeFileAndASlowStore(t *testing.T) {
	testkit.Slow(t)
	inRig(t, 1, 1, func(r *rig) {
		r.pad(cutBuffer/60_000+40, 60_000)
		hears, cancel := context.WithCancel(r.Context())
		s := &trickle{memoryStore: r.store, deaf: hears.Done()}
		o := Options{Every: 20 * time.Second, Timeout: 70 * time.Second}
		for _, test := range []struct {
			mode, failure string
			took          time.Duration
		}{
			{"cut short", "away", 0}, {"stuck", "stood still", stallLimit + every},
			{"slow", "Options.Timeout", o.Timeout},
		} {
			s.mode.Store(test.mode)
			s.pinned = nil
			stop := runOn(r.T, r.Node(0), s, o)
			r.work(0, 1)
			pass(test.took * 17 / 10)
			pass(lockTTL)
			stop()
			a := r.Node(0).Status().Archive
			if len(s.pinned) != 1 || s.pinned[0] > test.took+every ||
				!strings.Contains(a.Failure, test.failure) {
				r.Errorf("%s: the Puts took %v; %+v", test.mode, s.pinned, a)
			}
		}
		if names := r.store.files(); len(names) > 0 {
			r.Errorf("the store has %q", names)
		}
		s.mode.Store("deaf")
		runOn(r.T, r.Node(0), s, o)
		pass(every)
		s.mode.Store("well")
		r.run(0)
		r.awaitCut(0, o.Timeout+stallLimit+5*every)
		cancel()
		r.work(0, 2)
		r.checkNow()
	})
}

func TestOwnKeysAreThoseOfTheLock(t *testing.T) {
	inRig(t, 1, 1, func(r *rig) {
		r.run(0)
		pass(3 * every)
		var own []bool
		for it, err := range r.Node(0).Scan(r.Context(), nil, kv.KeysOnly()) {
			must(r, err)
			own = append(own, isOwnKey(it.Key))
		}
		if len(own) != 6 || slices.Contains(own, false) {
			r.Errorf("own: %v", own)
		}
	})
}

// S3 may take minutes to complete a large upload.
func TestStoreThatIsSlowToComplete(t *testing.T) {
	inRig(t, 1, 1, func(r *rig) {
		runOn(r.T, r.Node(0), slowToComplete{r.store}, Options{Every: 20 * time.Second})
		r.awaitCut(0, 6*time.Minute)
	})
}

type slowToComplete struct{ Store }

func (s slowToComplete) Put(ctx context.Context, name string, r io.Reader) error {
	content, err := io.ReadAll(r)
	if err == nil && strings.HasSuffix(name, "_full") {
		err = wait.Sleep(ctx, 90*time.Second)
	}
	if err != nil {
		return err
	}
	return s.Store.Put(ctx, name, bytes.NewReader(content))
}

func TestNewHolderListsNothingBeforeItsFirstCut(t *testing.T) {
	inRig(t, 1, 2, func(r *rig) {
		stop := r.run(0)
		r.work(0, 3)
		stop()
		r.store.setFault(func(ctx context.Context, op, _ string) error {
			if op == "list" {
				<-ctx.Done()
			}
			return ctx.Err()
		})
		r.run(1)
		r.work(0, 2)
		r.store.setFault(nil)
		r.checkNow()
	})
}
