//go:build heavy

package kvarchive

import (
	"context"
	"fmt"
	"iter"
	"strings"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvtest"
)

func TestCutoffOverGaps(t *testing.T) {
	const keep, maxGap = 40, 10
	for _, test := range []struct {
		times []int64 // by the numbers of the cuts; the last one is now
		want  int64
	}{
		{[]int64{0, 10, 20, 30, 40, 50}, 10},
		{[]int64{0, 10, 20, 30, 40, 1050}, 10},       // the clock is ahead
		{[]int64{0, 10, 20, 1030, 40, 50}, 0},        // it was ahead
		{[]int64{0, 10, 20, -970, 40, 50}, 0},        // it was behind
		{[]int64{-900, 0, 10, 20, 30, 40, 50}, 10},   // the gap has expired
		{[]int64{0, 10, 20, 30, 40, 50, -940}, -980}, // it is behind
	} {
		var cuts []cutName
		for _, at := range test.times {
			cuts = append(cuts, cutName{Time: time.Unix(at, 0)})
		}
		cutoff := cuts[len(cuts)-1].Time.Add(-keep * time.Second)
		if got := overGaps(cuts, cutoff, maxGap*time.Second).Unix(); got != test.want {
			t.Errorf("%v: the cutoff is %d, want %d", test.times, got, test.want)
		}
	}
}

// standalone returns a rig whose one node is standalone, which is cheap over long times.
func standalone(t *testing.T, store *memoryStore) (*rig, *kv.Node) {
	n, err := kv.Open(t.Context(), kv.Options{})
	must(t, err)
	t.Cleanup(func() { n.Close() })
	return &rig{T: t, store: store}, n
}

func TestOldMomentsAreThinned(t *testing.T) {
	testkit.Slow(t)
	kvtest.Bubble(t, func(t *testing.T) {
		r, n := standalone(t, newStore(t))
		o := Options{Every: 12 * time.Minute, Keep: 100 * time.Hour, ThinAfter: time.Hour}
		stop := runOn(t, n, r.store, o)
		for i := range 60 {
			pass(o.Every / 2)
			must(t, n.Set(t.Context(), []byte("a"), fmt.Append(nil, i)))
			pass(o.Every / 2)
		}
		stop()
		var ages [3]int // up to two hours, up to nine, and more
		for _, m := range r.moments() {
			must(t, Verify(t.Context(), r.store, m))
			age := time.Since(m.Time)
			ages[min(age/(2*time.Hour), 1)+min(age/(9*time.Hour), 1)]++
		}
		if ages[0] < 6 || ages[1] < 4 || ages[1] > 12 || ages[2] != 1 || len(r.store.files()) > 40 {
			t.Errorf("cuts by their age: %v, with %d files", ages, len(r.store.files()))
		}
	})
}

func TestOtherTimelinesExpireOnlyIfAsked(t *testing.T) {
	for _, expire := range []bool{false, true} {
		kvtest.Bubble(t, func(t *testing.T) {
			store := newStore(t)
			store.damaged = true // the last manifest of a timeline goes after its files
			o := Options{Every: every, Keep: 10 * every, ExpireOtherTimelines: expire}
			r, n := standalone(t, store)
			stop := runOn(t, n, store, o)
			pass(2 * every)
			stop()
			old := r.moments()[0].Timeline
			pass(2 * o.Keep)
			_, n = standalone(t, store)
			runOn(t, n, store, o)
			if pass(o.Keep / 2); len(store.names(old)) != 3 {
				t.Errorf("the timeline before has only %q, though it was the latest",
					store.names(old))
			}
			if pass(o.Keep); len(store.names(old)) == 0 != expire {
				t.Errorf("asked: %v; the timeline before has %q", expire, store.names(old))
			}
		})
	}
}

// The timeline of an earlier release is a part of the same life, and expires like its cuts.
func TestTimelineOfFormat1IsFollowed(t *testing.T) {
	kvtest.Bubble(t, func(t *testing.T) {
		r, n := standalone(t, newStore(t))
		old := strings.NewReplacer("2027-01-31", "1999-12-31", "20270131", "19991231", "shop", "")
		timeline := strings.Split(old.Replace(goldenName), "/")[1]
		r.store.objects[old.Replace(goldenName)] = []byte(old.Replace(goldenManifest))
		r.store.objects[old.Replace(goldenFile)] = []byte("a file")
		must(t, n.Set(t.Context(), []byte("kvarchive:{kvarchive}main:state"),
			fmt.Appendf(nil, `{"timeline":%q,"manifest":%s}`, timeline,
				old.Replace(goldenManifest))))
		runOn(t, n, r.store, Options{Every: every, Keep: 5 * every})
		pass(2 * every)
		m, err := Find(t.Context(), r.store, time.Now(), "")
		if err != nil || m.Timeline == timeline || len(r.store.names(timeline)) != 2 {
			t.Errorf("%+v, %v; the store has %q", m, err, r.store.names(""))
		}
		if pass(8 * every); len(r.store.names(timeline)) > 0 {
			t.Errorf("the store has %q", r.store.names(timeline))
		}
	})
}

// The cluster is idle, so no cut has the time of the holder.
func TestClockThatIsAheadRemovesNothing(t *testing.T) {
	kvtest.Bubble(t, func(t *testing.T) {
		store, o := newStore(t), Options{Every: every, Keep: time.Hour, ExpireOtherTimelines: true}
		for range 2 {
			_, n := standalone(t, store)
			stop := runOn(t, n, store, o)
			for i := range 3 {
				must(t, n.Set(t.Context(), []byte("a"), fmt.Append(nil, i)))
				pass(every + every/10)
			}
			stop()
		}
		cuts := store.cuts()
		last, err := readManifest(t.Context(), store, cuts[len(cuts)-1])
		must(t, err)
		a := &archive{Options: o, store: newImpatient(store)}
		p := &plan{timeline: last.Timeline, since: last.Time, last: last, whole: true}
		must(t, a.newSweep(p, time.Now().AddDate(1, 0, 0), time.Minute).run(t.Context()))
		if now := store.cuts(); len(now) != len(cuts) {
			t.Errorf("of %d cuts, %q are left", len(cuts), now)
		}
	})
}

// A list of the first holder returns when the second one has made cuts.
func TestDeposedHolderBeginsNoTimeline(t *testing.T) {
	inRig(t, 2, 1, func(r *rig) {
		r.options.Keep = 10 * every
		late := &lateList{Store: r.store, until: time.Now().Add(8 * every)}
		runOn(r.T, r.Node(0), late, r.options)
		r.work(0, 1)
		must(r, r.Node(0).Delete(r.Context(), []byte("kvlock:{kvarchive}{kvarchive}main:lock")))
		stop := r.run(1)
		r.work(0, 9)
		stop()
		r.work(0, 3)
		if r.checkNow(); len(timelinesOf(r.moments())) != 1 {
			r.Errorf("the timelines are %q", timelinesOf(r.moments()))
		}
	})
}

// lateList lists only from some time on, and ignores its context.
type lateList struct {
	Store
	until time.Time
}

func (s *lateList) List(ctx context.Context, prefix string) iter.Seq2[Object, error] {
	pass(time.Until(s.until))
	return s.Store.List(context.WithoutCancel(ctx), prefix)
}
