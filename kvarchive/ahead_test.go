//go:build heavy

package kvarchive

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/disk"
	"github.com/hessonite/kv/internal/private"
	"github.com/hessonite/kv/internal/testing/dircopy"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvhost"
	"github.com/hessonite/kv/kvhttp"
	"github.com/hessonite/kv/kvtest"
)

// checkAhead checks that status and Find both tell of a timeline. For "", they must tell of none.
func checkAhead(t *testing.T, n *kv.Node, s Store, timeline string) {
	t.Helper()
	report, err := kvhttp.Survey(t.Context(), n)
	must(t, err)
	var told []string
	for _, p := range report.Problems {
		if strings.HasPrefix(p.Kind, "archive_") {
			told = append(told, p.Kind+": "+p.Text)
		}
	}
	_, err = Find(t.Context(), s, time.Now().Add(time.Hour), "")
	if timeline == "" {
		if len(told) > 0 || err != nil {
			t.Errorf("want no problem, got %q, and from Find %v", told, err)
		}
		return
	}
	if len(told) != 1 || !strings.HasPrefix(told[0], "archive_ahead") ||
		!strings.Contains(told[0], timeline) {
		t.Errorf("want a problem that names %s, got %q", timeline, told)
	}
	if !errors.Is(err, ErrAmbiguous) || !strings.Contains(err.Error(), timeline) {
		t.Errorf("want Find to ask about %s, got %v", timeline, err)
	}
}

// loneRig starts lone hosts with one archive, one after the other.
type loneRig struct {
	*testing.T
	store Store
	node  *kv.Node
	stop  func()
}

func inLoneRig(t *testing.T, f func(r *loneRig)) {
	kvtest.Bubble(t, func(t *testing.T) {
		f(&loneRig{T: t, store: Dir(t.TempDir()), stop: func() {}})
	})
}

// start stops the last host, and returns when the new one has made a cut.
func (r *loneRig) start(dir string) {
	r.Helper()
	r.stop()
	pass(every)
	o := kvhost.Options{Dir: dir}
	private.Of(&o.Node).Disk.Small = true
	ctx, cancel := context.WithTimeout(r.Context(), time.Minute)
	defer cancel()
	h, err := kvhost.Start(ctx, o)
	must(r, err)
	r.Cleanup(func() { must(r, h.Close()) })
	r.node = h.Node()
	stop := runOn(r.T, r.node, r.store, Options{Every: every, Keep: time.Hour})
	r.stop = func() { stop(); must(r, h.Close()) }
	r.write()
}

// write returns when the archive has a new write.
func (r *loneRig) write() {
	r.Helper()
	must(r, r.node.Set(r.Context(), []byte("a"), noise(8)))
	for began := time.Now(); !r.node.Status().Archive.LastCut.After(began); pass(every) {
		if time.Since(began) > time.Minute {
			r.Fatalf("no cut: %+v", r.node.Status().Archive)
		}
	}
}

func (r *loneRig) timelines() []string {
	all, err := Moments(r.Context(), r.store)
	must(r, err)
	return timelinesOf(all)
}

// snapshot returns what a snapshot of the disk would have. With asCopy, it is what cp would make.
func (r *loneRig) snapshot(dir string, asCopy bool) string {
	r.Helper()
	pass(every / 3) // between two cuts
	to, meta := r.TempDir(), filepath.Join("data", "META")
	must(r, dircopy.Copy(dir, to))
	if asCopy {
		text, err := os.ReadFile(filepath.Join(dir, meta))
		must(r, errors.Join(err, os.WriteFile(filepath.Join(to, meta), text, 0o600)))
	}
	return to
}

func TestOlderDirectoryDoesNotHideTheArchive(t *testing.T) {
	testkit.Slow(t)
	for _, how := range []string{"snapshot", "copy", "empty"} {
		t.Run(how, func(t *testing.T) {
			inLoneRig(t, func(r *loneRig) {
				dir, older := r.TempDir(), r.TempDir()
				r.start(dir)
				if how != "empty" {
					older = r.snapshot(dir, how == "copy")
				}
				r.write()
				today := r.timelines()[0]
				for range 2 { // a restart does not end the problem
					r.start(older)
					checkAhead(r.T, r.node, r.store, today)
				}
				_, err := Find(r.Context(), r.store, time.Now(), today)
				must(r, err)
			})
		})
	}
}

func TestMovedDirectoryIsNotBehindItsArchive(t *testing.T) {
	testkit.Slow(t)
	if disk.FileID(t.TempDir()) == "" {
		t.Log("nothing was tested: this file system cannot tell a copy from its original")
		return
	}
	inLoneRig(t, func(r *loneRig) {
		dir := r.TempDir()
		r.start(dir)
		moved, again := r.snapshot(dir, true), r.snapshot(dir, true)
		r.start(moved)
		checkAhead(r.T, r.node, r.store, "")
		second := r.timelines()[1]
		r.start(again) // it has all of its own timeline, and nothing of the next
		checkAhead(r.T, r.node, r.store, second)
	})
}

// fallBehind gives the cluster an older state of its archive, and returns the timeline of that.
func (r *rig) fallBehind() string {
	r.Helper()
	key := []byte("kvarchive:{kvarchive}main" + stateSuffix)
	stop := r.run(0)
	r.work(0, 2)
	older, err := r.Node(0).Get(r.Context(), key)
	must(r, err)
	r.work(0, 2)
	stop()
	must(r, r.Node(0).Set(r.Context(), key, older))
	for i := range 3 {
		r.run(i)
	}
	r.work(0, 3)
	return r.moments()[0].Timeline
}

func TestTimelineIsAheadUntilItIsRemovedOrOld(t *testing.T) {
	for _, removed := range []bool{true, false} {
		inRig(t, 3, 1, func(r *rig) {
			r.options.Keep = 10 * every
			timeline := r.fallBehind()
			checkAhead(r.T, r.Node(1), r.store, timeline)
			if removed {
				for _, name := range r.store.names(cutsFolder + timeline) {
					must(r, r.store.Delete(r.Context(), name))
				}
			} else {
				pass(r.options.Keep)
			}
			r.work(0, 2)
			checkAhead(r.T, r.Node(1), r.store, "")
		})
	}
}

func TestNoTimelineIsAheadAfterAFailover(t *testing.T) {
	inRig(t, 3, 1, func(r *rig) {
		r.run(0)
		r.work(1, 2)
		r.run(1)
		r.run(2)
		r.Kill(0) // the primary, and the holder
		r.awaitCut(1, 3*lockTTL)
		r.work(1, 2)
		if checkAhead(r.T, r.Node(1), r.store, ""); len(timelinesOf(r.moments())) != 1 {
			r.Errorf("timelines: %q", timelinesOf(r.moments()))
		}
	})
}

func TestRetiredArchiveIsNotAhead(t *testing.T) {
	inRig(t, 1, 1, func(r *rig) {
		stop := r.run(0)
		r.work(0, 2)
		stop()
		must(r, Retire(r.Context(), r.Node(0), ""))
		r.run(0)
		r.work(0, 2)
		if a := r.Node(0).Status().Archive; a.Trouble != "" || a.LastCut.IsZero() {
			r.Errorf("%+v", a)
		}
	})
}

// Such as one that has moved to cold storage.
func TestUnreadableTimelineStopsNoNewOne(t *testing.T) {
	inRig(t, 1, 1, func(r *rig) {
		other := newRig(r.T, r.store, 1)
		stop := other.run(0)
		other.work(0, 2)
		stop()
		cold := r.store.names(cutsFolder)
		r.store.setFault(func(ctx context.Context, _, name string) error {
			if slices.Contains(cold, name) {
				return errors.New("not available")
			}
			return ctx.Err()
		})
		r.run(0)
		r.awaitCut(0, 5*every)
		r.store.setFault(nil)
		checkAhead(r.T, r.Node(0), r.store, r.moments()[0].Timeline)
	})
}

// A machine's clock has gone back with its disk, so the newer timeline looks dated in the future.
func TestTimelineThatIsAheadIsNotSuperseded(t *testing.T) {
	today := time.Now().Add(-time.Hour)
	old := &timeline{name: "a", cuts: []cutName{{Timeline: "a", Number: 1, Time: today}}}
	next := &timeline{name: "b", ahead: []string{"a"},
		cuts:   []cutName{{Timeline: "b", Number: 1, Time: today.Add(time.Minute)}},
		origin: origin{Follows: "a", FollowsUntil: today.UnixMilli()}}
	_, err := choose(map[string]*timeline{"a": old, "b": next}, time.Now().Add(time.Hour))
	if !errors.Is(err, ErrAmbiguous) {
		t.Errorf("got %v, want a demand for the timeline", err)
	}
}
