//go:build heavy

package kvarchive

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvage"
	"github.com/hessonite/kv/kvtest"
)

func TestRunRefusesBadOptions(t *testing.T) {
	inRig(t, 1, 1, func(r *rig) {
		for _, o := range []Options{{Every: 10}, {Keep: 7}, {Keep: -time.Hour}, {Timeout: -1},
			{WarnAfter: 1}, {Name: "a/b"}, {ThinAfter: -1}, {CheckEvery: time.Second},
			{Cipher: cipherOf(r.T, kvage.Keys{Private: newKeys(r.T).Private})}} {
			if err := Run(r.Context(), r.Node(0), r.store, o); !errors.Is(err, kv.ErrInvalid) {
				r.Errorf("%+v: %v, want ErrInvalid", o, err)
			}
		}
		if err := Run(r.Context(), r.Node(0), nil, Options{}); !errors.Is(err, kv.ErrInvalid) {
			r.Errorf("without a store: %v, want ErrInvalid", err)
		}
	})
}

// With little data, the first full file is soon replaced. With more, merges build on it.
func TestEachMomentWithinKeepIsRestorable(t *testing.T) {
	testkit.Slow(t)
	for _, padding := range []int{0, 400} {
		inRig(t, 1, 2, func(r *rig) {
			r.pad(padding, 1000)
			r.options.Keep, r.options.maxSteps = 5*every, 3
			r.run(0)
			r.run(1)
			r.work(0, 16)
			for age := time.Duration(0); age <= r.options.Keep; age += r.options.Keep / 5 {
				r.checkAt(time.Now().Add(-age), every)
			}
			first, merges := r.store.names("0001_full"), r.store.names("_merged")
			if n := len(r.moments()); n > 9 || len(first) > 0 != (padding > 0) ||
				padding > 0 && len(merges) == 0 {
				r.Errorf("with padding %d: %d cuts, the files %q and %q", padding, n, first, merges)
			}
			if steps := r.store.names("0001_step"); len(steps) > 0 {
				r.Errorf("the first steps are still there: %q", steps)
			}
			r.checkTidy()
		})
	}
}

// The lock and the news change between any two cuts, by writes that are forwarded or not.
func TestUnchangedGroupsGetNoFiles(t *testing.T) {
	for holder := range 2 {
		inRig(t, 1, 2, func(r *rig) {
			r.options.Keep = 3 * every
			r.work(0, 1)
			r.run(holder)
			pass(12*every + every/2)
			if all := r.store.names(""); len(all) != 4 { // with a manifest and the marker
				r.Errorf("an idle cluster has written %q", all)
			}
			r.checkNow()
			must(r, r.Node(0).Delete(r.Context(), []byte("a")))
			pass(every)
			all := r.moments()
			got, _ := r.restore(all[len(all)-1])
			if files := r.store.files(); len(files) != 3 || got != "0 1" {
				r.Errorf("after a deletion in one group: %s, from %q", got, files)
			}
		})
	}
}

func TestManifestsDoNotGrow(t *testing.T) {
	inRig(t, 1, 1, func(r *rig) {
		cuts := testkit.BySize(12, 12, 1005)
		r.pad(cuts, 50_000)
		r.run(0)
		r.work(0, cuts)
		r.checkNow()
		for _, name := range r.store.names(cutsFolder) {
			r.store.locked(func() {
				if size := len(r.store.objects[name]); size > 1500 {
					r.Errorf("%s has %d bytes", name, size)
				}
			})
		}
		r.store.locked(func() {
			for name, content := range r.store.objects {
				if strings.HasSuffix(name, "_step") && len(content) > 2000 {
					r.Errorf("%s has %d bytes for two changes", name, len(content))
				}
			}
		})
		fulls, merges := r.store.names("_full"), r.store.names("_merged")
		if len(fulls) != 1 || len(merges) != cuts/1000 {
			r.Errorf("%d cuts have the files %q and %q", cuts, fulls, merges)
		}
	})
}

// A cut that waits for the limit on copying is no reason to wait for longer.
func TestSlowCutIsFollowedAtOnce(t *testing.T) {
	kvtest.Bubble(t, func(t *testing.T) {
		slow := kvtest.WithOptions(func(_ int, o *kv.Options) { o.SyncBytesPerSecond = 1 << 18 })
		r := newRig(t, newStore(t), 1, slow)
		r.pad(10, 60_000)
		r.run(0)
		r.work(0, 5)
		r.checkNow()
	})
}

// The store has forgotten the deletions, and the log has not.
func TestStepsComeFromTheLog(t *testing.T) {
	kvtest.Bubble(t, func(t *testing.T) {
		r := newRig(t, newStore(t), 1,
			kvtest.WithOptions(func(_ int, o *kv.Options) { o.TombstoneBytes = 1 }))
		r.pad(30, 1000)
		r.run(0)
		for i := range 4 {
			pass(every / 10)
			must(r, r.Node(0).Delete(r.Context(), fmt.Append(nil, "pad", i)))
			pass(every - every/10)
		}
		pass(every / 2)
		all := r.moments()
		found, _, err := entriesOf(r.Context(), r.store, all[len(all)-1])
		if fulls := r.store.names("_full"); err != nil || len(found) != 26 || len(fulls) != 1 {
			r.Errorf("%d entries are restored from %q: %v", len(found), fulls, err)
		}
	})
}

// No full file of a merge ever arrives. So both parts of a split have only the parent's.
func TestCutsGoOnThroughASplitWithoutFullFiles(t *testing.T) {
	testkit.Slow(t)
	inRig(t, 2, 1, func(r *rig) {
		r.pad(100, 100)
		r.options.Timeout = 3 * every
		r.run(0)
		r.work(0, 2)
		r.store.setFault(func(ctx context.Context, op, name string) error {
			if op == "put" && strings.HasSuffix(name, "_full") {
				<-ctx.Done()
			}
			return ctx.Err()
		})
		_, err := r.Node(0).Split(r.Context(), cluster.Slots(8192, 16383), []string{"n2"})
		must(r, err)
		pass(time.Until(r.moments()[0].Time.Add(5 * every)))
		r.work(0, 18) // each part drops the other's shards
		r.checkNow()
		r.awaitTrouble(0, 10*every, "cannot be merged", "Options.Timeout")
		last := r.moments()[len(r.moments())-1]
		c, err := Describe(r.Context(), r.store, last)
		found := map[string]string{}
		for _, files := range c.Open(r.Context(), r.store, nil) {
			err = errors.Join(err,
				restoreEntries(r.Context(), kv.Options{Dir: r.TempDir()}, files, found))
		}
		if err != nil || len(found) != 102 || len(c.Groups) != 2 {
			r.Errorf("%d entries of %d groups are restored on disk: %v", len(found), len(c.Groups),
				err)
		}
		r.store.setFault(nil)
		r.awaitTrouble(0, 20*every)
		if fulls := r.store.names("_full"); len(fulls) != 3 {
			r.Errorf("the full files are %q", fulls)
		}
	})
}

func TestSplitFailoverAndNewHolder(t *testing.T) {
	testkit.Slow(t)
	inRig(t, 4, 1, func(r *rig) {
		r.pad(600, 1000)
		r.run(0)
		r.work(1, 2)
		for i := 1; i < 4; i++ {
			r.run(i)
		}
		before := time.Now()
		_, err := r.Node(0).Split(r.Context(), cluster.Slots(8192, 16383), []string{"n3", "n4"})
		must(r, err)
		r.work(1, 2)
		r.checkNow()
		pass(10 * time.Second) // each part drops the other's shards, and its chain goes on
		r.work(1, 1)
		r.checkNow()
		fulls, killed := r.store.names("_full"), time.Now()
		r.Kill(0) // a primary, and the holder
		pass(5 * time.Second)
		if a := r.Node(3).Status().Archive; a.Age < 5*time.Second || a.Holder != "n1" {
			r.Errorf("without a holder: %+v", a)
		}
		r.awaitCut(3, 2*lockTTL)
		r.Logf("the cuts have paused for %v", r.Node(3).Status().Archive.LastCut.Sub(killed))
		r.work(1, 2)
		r.checkNow()
		r.checkAt(before, every)
		r.checkAt(killed, every)
		if now := r.store.names("_full"); !slices.Equal(now, fulls) {
			r.Errorf("the next holder has not continued the chains: %q, then %q", fulls, now)
		}
	})
}

func TestTwoArchivesOfOneCluster(t *testing.T) {
	inRig(t, 1, 1, func(r *rig) {
		far := newStore(r.T)
		runOn(r.T, r.Node(0), far, Options{Name: "far", Every: every})
		r.run(0)
		r.work(0, 2)
		far.setFault(away)
		r.work(0, 3)
		r.checkNow()
		if a := r.Node(0).Status().Archive; a.Name != "far" || a.LastCut.IsZero() {
			r.Errorf("the status shows %+v, want the archive that fails", a)
		}
	})
}

// untouched returns a check that the store still has all that it has now.
func (r *rig) untouched() (check func()) {
	before := r.store.names("")
	return func() {
		r.Helper()
		now := r.store.names("")
		for _, name := range before {
			if !slices.Contains(now, name) {
				r.Errorf("%s is gone", name)
			}
		}
	}
}

func timelinesOf(all []Moment) []string {
	names := map[string]bool{}
	for _, m := range all {
		names[m.Timeline] = true
	}
	return slices.Sorted(maps.Keys(names))
}

func TestAnotherClusterIsLeftAlone(t *testing.T) {
	inRig(t, 1, 1, func(r *rig) {
		other := newRig(r.T, r.store, 1)
		r.options.Keep = every
		stop := other.run(0)
		r.run(0)
		other.work(0, 2)
		stop()
		firsts := slices.DeleteFunc(r.moments(), func(m Moment) bool { return m.cut.Number != 1 })
		must(r, r.store.Put(r.Context(), "data/notes.txt", strings.NewReader("not ours")))
		r.work(0, 5)
		whole := 0
		for _, m := range firsts {
			if _, err := Describe(r.Context(), r.store, m); err == nil {
				whole++
			}
		}
		if whole != 1 || len(r.store.names("notes")) != 1 {
			r.Errorf("%d of the first cuts are left, want that of the other cluster", whole)
		}
	})
}

func TestRestoreBeginsATimeline(t *testing.T) {
	kvtest.Bubble(t, func(t *testing.T) {
		ctx := t.Context()
		n, err := kv.Open(ctx, kv.Options{})
		must(t, err)
		t.Cleanup(func() { n.Close() })
		r := &rig{T: t, store: newStore(t)}
		stop := runOn(t, n, r.store, Options{Every: every, Keep: 4 * every})
		must(t, n.Set(ctx, []byte("a"), []byte("1")))
		pass(2*every + every/2)
		stop()
		old, check := r.moments(), r.untouched()
		// This backup knows the last cut, so only the restore itself tells the two apart.
		var backup strings.Builder
		_, err = n.Backup(ctx, &backup, kv.Version{})
		must(t, err)
		_, err = kv.Restore(ctx, n, strings.NewReader(backup.String()))
		must(t, err)
		r.store.setFault(away)
		runOn(t, n, r.store, Options{Every: every, Keep: 4 * every})
		pass(2 * every)
		if a := n.Status().Archive; !a.LastCut.IsZero() {
			t.Errorf("the restored node shows a cut of the old timeline: %+v", a)
		}
		r.store.setFault(nil)
		pass(10 * every)
		check()
		for at, same := range map[time.Time]bool{old[len(old)-1].Time: true, time.Now(): false} {
			m, err := Find(ctx, r.store, at, "")
			if err != nil || (m.Timeline == old[0].Timeline) != same {
				t.Errorf("for %v: %+v, %v", at, m, err)
			}
		}
	})
}

// An older copy of a cluster has an older state, and the same groups.
func TestOlderCopyBeginsATimeline(t *testing.T) {
	inRig(t, 1, 1, func(r *rig) {
		key := []byte("kvarchive:{kvarchive}main:state2")
		stop := r.run(0)
		r.work(0, 2)
		older, err := r.Node(0).Get(r.Context(), key)
		must(r, err)
		r.work(0, 2)
		stop()
		check := r.untouched()
		must(r, r.Node(0).Set(r.Context(), key, older))
		r.options.Keep = every // after that, Find no longer asks for the timeline
		r.run(0)
		r.work(0, 4)
		r.checkNow()
		if check(); len(timelinesOf(r.moments())) != 2 {
			r.Errorf("timelines: %q", timelinesOf(r.moments()))
		}
	})
}

// To a sweep, a pause looks like a holder whose clock is ahead by as much.
func TestJumpOfTheClockKeepsEarlierCuts(t *testing.T) {
	inRig(t, 1, 1, func(r *rig) {
		r.options.Keep = 8 * every
		stop := r.run(0)
		r.work(0, 3)
		stop()
		first := r.moments()[0]
		pass(2 * r.options.Keep)
		r.run(0)
		r.work(0, 2)
		if got := r.moments()[0]; got != first {
			r.Errorf("the first cut is of %v, want %v", got.Time, first.Time)
		}
		r.work(0, 6)
		if r.moments()[0] == first {
			r.Error("the first cut does not expire")
		}
	})
}
