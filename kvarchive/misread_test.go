//go:build heavy

package kvarchive

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/internal/testing/testseed"
	"github.com/hessonite/kv/kvtest"
)

// mistake is what happens to one answer of a store.
type mistake string

const (
	fails    mistake = "fails"
	garbled  mistake = "is garbled"
	hidden   mistake = "is hidden"  // no such object, a list without a name, a deletion in vain
	allEmpty mistake = "is emptied" // an empty object or list
)

// mistaken is a store that gets one answer wrong. One goroutine uses it.
type mistaken struct {
	Store
	random  *rand.Rand
	mistake mistake
	at      int    // the number of the wrong answer, from 1
	only    string // if set, the wrong answer is the list of cuts, and concerns this name
	calls   int
	struck  string // the call that has got it
}

func (s *mistaken) next(op, name string) mistake {
	s.calls++
	if s.calls != s.at {
		return ""
	}
	s.struck = op + " " + name
	return s.mistake
}

func (s *mistaken) Get(ctx context.Context, name string) (io.ReadCloser, error) {
	var content []byte
	switch s.next("get", name) {
	case "":
		return s.Store.Get(ctx, name)
	case fails:
		return nil, errAway
	case hidden:
		return nil, fs.ErrNotExist
	case garbled:
		var err error
		if content, err = readSmall(ctx, s.Store, name); err != nil {
			return nil, err
		}
		content[s.random.IntN(len(content))] ^= 1 << s.random.IntN(8)
	}
	return io.NopCloser(bytes.NewReader(content)), nil
}

func (s *mistaken) Delete(ctx context.Context, name string) error {
	switch s.next("delete", name) {
	case "":
		return s.Store.Delete(ctx, name)
	case garbled:
		_ = s.Store.Delete(ctx, name)
	case hidden:
		return nil
	}
	return errAway
}

func (s *mistaken) List(ctx context.Context, prefix string) iter.Seq2[Object, error] {
	return func(yield func(Object, error) bool) {
		var all []Object
		for o := range s.Store.List(ctx, prefix) {
			all = append(all, o)
		}
		slices.SortFunc(all, func(a, b Object) int { return strings.Compare(a.Name, b.Name) })
		victim := slices.IndexFunc(all, func(o Object) bool { return o.Name == s.only })
		if victim < 0 {
			victim = s.random.IntN(max(len(all), 1))
		}
		mistake := s.next("list", prefix)
		for i, o := range all {
			switch {
			case mistake == allEmpty, mistake == hidden && i == victim:
				continue
			case mistake == fails && i == victim:
				yield(Object{}, errAway)
				return
			case mistake == garbled && i == victim:
				o.Name = s.withOtherDigit(o.Name)
			}
			if !yield(o, nil) {
				return
			}
		}
	}
}

// withOtherDigit changes a name so that it most likely stays valid. Any other is as good as hidden.
func (s *mistaken) withOtherDigit(name string) string {
	text := []byte(name)
	for range 20 {
		if at := s.random.IntN(len(text)); '0' <= text[at] && text[at] <= '9' {
			text[at] ^= 1 << s.random.IntN(2)
			break
		}
	}
	return string(text)
}

// scene is an archive that is due for a sweep.
type scene struct {
	*testing.T
	options Options
	plan    *plan
	ledger  ledger
	store   *memoryStore
	needs   map[attempt][]string // the files of each cut
}

// newScene returns an archive with expired cuts, cuts to thin out and the file of a failed attempt.
// Of two other timelines one has expired, and one belongs to a cluster that lives but is idle.
func newScene(t *testing.T, random *rand.Rand) scene {
	o := Options{Every: every, Keep: time.Hour, maxSteps: 2 + random.IntN(3)}
	store := newStore(t)
	for _, cuts := range []int{1, 1, 34} {
		_, n := standalone(t, store)
		must(t, n.Set(t.Context(), []byte("pad"), noise(5000)))
		stop := runOn(t, n, store, o)
		for range cuts {
			pass(every / 2)
			must(t, n.Set(t.Context(), []byte("a"), noise(8)))
			pass(every / 2)
		}
		stop()
		pass(2 * every)
	}
	needs := map[attempt][]string{}
	for name, files := range store.needs {
		c, _ := parseCutName(name)
		needs[c.Attempt] = files
	}
	const apart = 10 * time.Minute
	last, idle := spreadCuts(t, store, apart)
	text, err := seal(marker{Number: idle.Number, Attempt: idle.Attempt, Until: last.Time})
	must(t, err)
	store.objects[markerObject(idle.Timeline)] = text
	orphan := last.Chains[0].Runs[0].file
	orphan.Attempt.writer = "failed"
	store.objects[orphan.object(last.Timeline)] = []byte("no cut needs it")

	o.Every = apart
	o.Keep = 4*time.Hour + time.Duration(random.IntN(4))*apart
	o.ThinAfter = time.Duration(3+random.IntN(4)) * apart
	o.ExpireOtherTimelines = true
	since, _ := begunBy(last.Timeline)
	p := &plan{timeline: last.Timeline, since: since, last: last, whole: true,
		holder: attempt{token: last.Attempt.token + 1}}
	return scene{t, o, p, ledger{Timeline: last.Timeline, Next: 1}, store, needs}
}

// spreadCuts dates the cuts of the last timeline so far apart, because hours of a node's life take
// long even in virtual time. It returns the last cut of that timeline, and of the one before.
func spreadCuts(t *testing.T, store *memoryStore, apart time.Duration) (last, before manifest) {
	names := store.cuts()
	newest, _ := parseCutName(names[len(names)-1])
	for _, name := range names {
		m, err := readManifest(t.Context(), store, name)
		must(t, err)
		if m.Timeline != newest.Timeline {
			before = m
			continue
		}
		m.Time = m.Time.Add(time.Duration(m.Number-1) * apart)
		delete(store.objects, name)
		store.objects[m.object()], err = seal(m)
		must(t, err)
		last = m
	}
	return last, before
}

// clone returns a scene that can be swept by itself.
func (s scene) clone() *scene {
	s.store = s.store.sound()
	s.store.damaged = true
	return &s
}

// sweep passes the ledger on as a holder does.
func (s *scene) sweep(through Store) (*losses, error) {
	a := &archive{Options: s.options, store: newImpatient(through)}
	sweep := a.newSweep(s.plan, s.plan.last.Time.Add(s.options.Every), time.Hour)
	sweep.ledger = s.ledger
	err := sweep.run(s.Context())
	if sweep.losses != nil {
		s.ledger = sweep.ledger
	}
	return sweep.losses, err
}

// settle sweeps until nothing should be left to do, and returns the losses.
func (s *scene) settle() (found *losses) {
	s.Helper()
	for range 2 {
		var err error
		found, err = s.sweep(s.store)
		must(s, err)
	}
	return found
}

// withCutsOf returns the names that another store should have, if its sweeps were as good as those
// of s. Gaps count for less than their time, so the order of the sweeps decides which cut stands
// for the oldest moment, and whether one at the border of two ages stays a little longer.
func (s *scene) withCutsOf(before scene, other *memoryStore) *memoryStore {
	out := newStore(s.T)
	old, surplus := 0, 0
	var oldUpTo uint64 // the first cut of s that begins a stretch
	for _, name := range slices.Backward(s.store.names(cutsFolder + s.plan.timeline + "/2")) {
		m, err := readManifest(s.Context(), s.store, name)
		must(s, err)
		if m.Stretch.Number == m.Number {
			oldUpTo = m.Number
		}
	}
	for _, name := range slices.DeleteFunc(before.store.names(""), isOwnFile(s)) {
		_, stays := s.store.objects[name]
		_, isThere := other.objects[name]
		c, _ := parseCutName(name)
		if c.Timeline == s.plan.timeline {
			isOld := c.Number <= oldUpTo
			if isThere && isOld {
				old++
			} else if isThere && !stays {
				surplus++
			}
			stays = isThere || (stays && !isOld)
		}
		if stays {
			for _, name := range append(before.needs[c.Attempt], name) {
				out.objects[name] = nil
			}
		}
	}
	if old < 1 || old+surplus > 4 {
		s.Errorf("%d cuts stand for the oldest moment, and %d others are too many", old, surplus)
	}
	return out
}

// without returns the names of a store that another one lacks.
func without(store, other *memoryStore) []string {
	has := other.names("")
	return slices.DeleteFunc(store.names(""), func(name string) bool {
		return slices.Contains(has, name)
	})
}

// Whichever answer is wrong, the sweep deletes nothing that one with right answers keeps, and later
// sweeps leave no garbage.
func TestSweepOutlastsAnyWrongAnswer(t *testing.T) {
	testkit.Slow(t)
	for i := range uint64(testkit.BySize(1, 1, 30)) {
		kvtest.Bubble(t, func(t *testing.T) {
			random := rand.New(rand.NewPCG(testseed.For(t), i))
			before := newScene(t, random)
			want := before.clone()
			counted := &mistaken{Store: want.store, random: random}
			_, err := want.sweep(counted)
			must(t, err)
			checkSweptScene(before, want)

			expired := strings.Split(before.store.cuts()[0], "/")[1] // the timeline
			try := func(wrong mistaken) {
				s := before.clone()
				wrong.Store, wrong.random = s.store, random
				_, _ = s.sweep(&wrong)
				what := fmt.Sprintf("%s %s %s", wrong.struck, wrong.only, wrong.mistake)
				found := s.settle()
				right := want.withCutsOf(before, s.store)
				lacks, extra := without(right, s.store), without(s.store, right)
				if len(extra) > 0 && len(s.store.names(expired)) > 0 { // gaps may delay that too
					s.options.Keep /= 2
					s.settle()
					extra = slices.DeleteFunc(extra, func(name string) bool {
						_, isThere := s.store.objects[name]
						return strings.Contains(name, expired) && !isThere
					})
				}
				if len(lacks)+len(extra) > 0 || found.lost > 0 {
					t.Fatalf("%s: the store lacks %q, and keeps %q; %s", what, lacks, extra, found)
				}
			}
			for _, mistake := range []mistake{fails, garbled, hidden, allEmpty} {
				for at := range counted.calls {
					try(mistaken{mistake: mistake, at: at + 1})
				}
			}
			for _, name := range before.store.names(cutsFolder + before.plan.timeline) {
				try(mistaken{mistake: hidden, at: 1, only: name})
				try(mistaken{mistake: garbled, at: 1, only: name})
			}
		})
	}
}

// checkSweptScene checks that a sweep with right answers has done each kind of work, and no harm.
func checkSweptScene(before scene, after *scene) {
	t := after.T
	moments, err := Moments(t.Context(), after.store)
	must(t, err)
	for _, m := range moments {
		_, _, err := entriesOf(t.Context(), after.store, m)
		must(t, err)
	}
	own := slices.DeleteFunc(slices.Clone(moments), func(m Moment) bool {
		return m.Timeline != before.plan.timeline
	})
	first := own[0].cut.Number
	thinned := int(before.plan.last.Number-first+1) - len(own)
	if first == 1 || thinned < 5 || len(timelinesOf(moments)) != 2 ||
		len(after.store.names("failed")) > 0 {
		t.Fatalf("the sweep has left %q", after.store.names(""))
	}
}

// A manifest that stays away counts as lost. Other cuts go on expiring, and it restores once it is
// back.
func TestUnreadableManifestKeepsOnlyWhatItMayNeed(t *testing.T) {
	kvtest.Bubble(t, func(t *testing.T) {
		before := newScene(t, rand.New(rand.NewPCG(testseed.For(t), 0)))
		want := before.clone()
		want.settle()
		cuts := want.store.names(cutsFolder + before.plan.timeline + "/2")
		for _, at := range []int{-1, 500} {
			s := before.clone()
			name := cuts[2] // it stands for an hour
			s.ledger = want.ledger
			s.store.harm(name, at)
			if found := s.settle(); found.lost != 1 {
				t.Errorf("at %d: got the losses %q", at, found)
			}
			if gone := without(before.store, s.store); !slices.ContainsFunc(gone, isOwnFile(s)) {
				t.Errorf("at %d: no file of an expired cut is among the deleted %q", at, gone)
			}
			s.store.objects[name] = before.store.objects[name]
			found := s.settle()
			if !maps.EqualFunc(s.store.objects, want.store.objects, bytes.Equal) || found.lost > 0 {
				t.Errorf("at %d: the store lacks %q, and keeps %q; %s", at,
					without(want.store, s.store), without(s.store, want.store), found)
			}
		}
	})
}

func isOwnFile(s *scene) func(name string) bool {
	return func(name string) bool { return strings.HasPrefix(name, filePrefix(s.plan.timeline)) }
}

// A gateway answers 404 for all manifests, and then works again.
func TestManifestsThatCannotBeReadAreTroubleAndStayWhole(t *testing.T) {
	o := Options{Every: every, Keep: 200 * every, CheckEvery: time.Hour, maxSteps: 3}
	whenAlone(t, o, func(a *alone) {
		a.change(12)
		pass(listDelay)
		a.store.setFault(func(_ context.Context, op, name string) error {
			if _, isCut := parseCutName(name); isCut && op == "get" {
				return fs.ErrNotExist
			}
			return nil
		})
		a.await(60*every, "trouble", func(s kv.ArchiveStatus) bool {
			return strings.Contains(s.Trouble, "missing or damaged")
		})
		a.store.setFault(nil)
		a.await(60*every, "no trouble", func(s kv.ArchiveStatus) bool { return s.Trouble == "" })
		for _, m := range a.moments() {
			must(a, Verify(a.Context(), a.store, m))
		}
	})
}
