//go:build heavy

package sender

import (
	"errors"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"path/filepath"
	"testing"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/node/wire"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/badger"
	"github.com/hessonite/kv/internal/storage/memory"
	"github.com/hessonite/kv/internal/storage/record"
	"github.com/hessonite/kv/internal/testing/dircopy"
	"github.com/hessonite/kv/internal/testing/testkit"
)

func openDisk(t *testing.T, dir string, step func(string) error) storage.Engine {
	e, err := badger.Open(t.Context(), badger.Options{Dir: dir, Node: "n", MinFree: -1,
		Hooks: badger.Hooks{Small: true, Step: step}})
	must(t, err)
	t.Cleanup(func() { _ = e.Close() })
	e.OnCommit(func(cluster.LSN, error) {})
	return e
}

func openEngine(t *testing.T, kind string) storage.Engine {
	if kind == "disk" {
		return openDisk(t, t.TempDir(), nil)
	}
	e := memory.New(memory.Options{BlockSize: 4096})
	t.Cleanup(func() { _ = e.Close() })
	return e
}

// newStores returns empty stores in the first term of one group.
func newStores(t *testing.T, engines ...storage.Engine) (stores []*modelStore) {
	h := cluster.History{Group: cluster.GroupID{1},
		Reigns: []cluster.Reign{{Epoch: 1, ID: cluster.ReignID{1}, First: 1}}}
	for _, e := range engines {
		must(t, e.SetHistory(h))
		stores = append(stores, &modelStore{t: t, e: e, history: h, now: contents{}})
	}
	return stores
}

// revertSync is a sync of a replica that has diverged. The primary's side is the real one. The
// replica's side does with the staging store what package receiver does.
type revertSync struct {
	t                *testing.T
	replica, primary *modelStore
	diverged         *storage.Divergence
	st               storage.Staging

	floor    cluster.LSN // of the primary's log
	cut      func() bool // does the stream break here?
	meantime func()      // is called between any two steps
}

// beginSync lists the diverged keys, and makes the staging store.
func beginSync(replica, primary *modelStore) *revertSync {
	s := &revertSync{t: replica.t, replica: replica, primary: primary,
		cut: func() bool { return false }, meantime: func() {}}
	replica.flush()
	at := primary.history.Common(replica.history, math.MaxUint64, replica.end())
	s.diverged = &storage.Divergence{At: at, Keys: map[cluster.Shard][]storage.Key{}}
	plan := storage.StagePlan{History: primary.history, Diverged: s.diverged}
	for i, changed := range replica.e.Changed() {
		if changed <= at {
			continue
		}
		shard := cluster.Shard(i)
		keys, _, err := storage.KeysAbove(s.t.Context(), replica.e, shard, at, 1<<20, func() {})
		if errors.Is(err, storage.ErrHorizon) {
			plan.Kinds[i] = storage.StageFull
			continue
		}
		must(s.t, err)
		plan.Kinds[i], s.diverged.Keys[shard] = storage.StageDelta, keys
	}
	st, err := replica.e.Stage(plan)
	must(s.t, err)
	s.st = st
	return s
}

// negotiate returns an offer as the primary has decoded it, and its answer.
func (s *revertSync) negotiate() (*wire.Offer, *wire.Answer) {
	diverged, err := wire.DecodeDivergence(wire.EncodeDivergence(s.diverged))
	must(s.t, err)
	o := &wire.Offer{HasBase: true, Base: s.replica.e.Base(), Changed: s.replica.e.Changed(),
		Staging: true, History: s.st.History(), Diverged: diverged}
	for i := range o.Positions {
		o.Positions[i] = s.st.Position(cluster.Shard(i))
	}
	s.primary.flush()
	a, _ := planSync(&syncSource{floor: s.floor, end: s.primary.end(), base: s.primary.e.Base(),
		horizons: s.primary.e.Horizons()}, o)
	return o, a
}

// round makes an offer and receives what the answer announces. It returns true if that was nothing,
// so that only the log is left.
func (s *revertSync) round() (done bool) {
	o, a := s.negotiate()
	must(s.t, s.st.Rehistory(a.History))
	done = true
	for i, p := range a.Plans {
		shard := cluster.Shard(i)
		if p.Kind == storage.StageLog && !s.st.Position(shard).Complete {
			must(s.t, s.st.Begin(shard, storage.StageLog, a.LogFrom, 0, false))
		}
	}
	for i, p := range a.Plans {
		done = done && !p.Stream
		if p.Stream && !s.stream(cluster.Shard(i), p, o) {
			break
		}
	}
	return done
}

// stream sends one shard, and returns false if the stream broke.
func (s *revertSync) stream(shard cluster.Shard, p wire.Plan, o *wire.Offer) bool {
	snd := &Sender{engine: s.primary.e}
	c, p, err := snd.capture(shard, p, o)
	must(s.t, err)
	defer c.Close()
	must(s.t, s.st.Begin(shard, p.Kind, c.LSN(), c.Horizon(), p.Resume))
	for busy := s.primary.e.Changed()[shard] > 0; ; {
		if busy {
			s.meantime()
			if s.cut() {
				return false
			}
		}
		b, err := c.Next()
		if errors.Is(err, io.EOF) {
			must(s.t, s.st.End(shard))
			return true
		}
		must(s.t, err)
		must(s.t, s.st.Block(shard, b.Data, b.Token))
	}
}

// finish runs the remaining rounds, and installs as early as the staging store allows.
func (s *revertSync) finish() {
	for !s.round() {
	}
	at := s.st.Target()
	for lsn := s.st.Start() + 1; lsn <= at; lsn++ {
		must(s.t, s.st.ApplyLog(lsn, s.primary.log[lsn-1]))
	}
	must(s.t, s.st.Install(at))
	s.replica.become(s.primary, at)
}

// reverted returns how many shards with diverged keys have not come in full.
func (s *revertSync) reverted() (n int) {
	for shard := range s.diverged.Keys {
		if s.st.Position(shard).Kind == storage.StageDelta {
			n++
		}
	}
	return n
}

// Two stores share a history and part, again and again. Each time one of them is reverted, while
// streams break and both stores purge tombstones and sweep receipts. It must then hold exactly a
// prefix of the other's history.
func TestRevertAgainstModel(t *testing.T) {
	testkit.Slow(t)
	for _, c := range []struct {
		a, b  string
		seeds int
	}{
		{"memory", "memory", testkit.BySize(60, 200, 2000)},
		{"disk", "disk", testkit.BySize(2, 6, 60)},
		{"memory", "disk", testkit.BySize(2, 6, 60)},
	} {
		t.Run(c.a+"-"+c.b, func(t *testing.T) {
			reverted := 0
			for seed := range uint64(c.seeds) {
				if !t.Run(fmt.Sprint(seed), func(t *testing.T) {
					stores := newStores(t, openEngine(t, c.a), openEngine(t, c.b))
					reverted += partAndRevert(rand.New(rand.NewPCG(seed, 0)), stores[0], stores[1])
				}) {
					return
				}
			}
			if reverted < c.seeds {
				t.Errorf("only %d shards were reverted in %d seeds", reverted, c.seeds)
			}
		})
	}
}

// partAndRevert lets two stores take turns as the primary. It counts the reverted shards.
func partAndRevert(r *rand.Rand, old, next *modelStore) (reverted int) {
	// Most purges stay below the end of the common history, so that most shards are reverted.
	tidy := func(s *modelStore, common cluster.LSN) {
		limit := common - min(common, cluster.LSN(r.IntN(300)))
		if r.IntN(12) == 0 {
			limit = s.end()
		}
		s.tidy(limit)
	}
	for epoch := cluster.Epoch(2); epoch < 8; epoch++ {
		old.writeRandom(r, 20+r.IntN(150))
		next.follow(old)
		common := old.end()
		old.writeRandom(r, 1+r.IntN(60))
		tidy(old, common)
		next.lead(epoch)
		next.writeRandom(r, r.IntN(3)*r.IntN(40))
		tidy(next, common)

		s := beginSync(old, next)
		if r.IntN(4) == 0 {
			old.tidy(old.end()) // a diverged tombstone goes after its key was listed
		}
		faults := r.IntN(12)
		s.cut = func() bool { return faults > 0 && r.IntN(3) == 0 }
		s.meantime = func() {
			if faults == 0 || r.IntN(2) == 0 {
				return
			}
			faults--
			next.writeRandom(r, r.IntN(20))
			tidy(next, common)
			if r.IntN(4) == 0 {
				s.floor = next.end() // the log no longer reaches back, so deltas follow
			}
		}
		s.finish()
		reverted += s.reverted()
		old.check(old.e)
		old.follow(next)
		old.checkPurge(common - min(common, cluster.LSN(r.IntN(200))))
		old, next = next, old
	}
	return reverted
}

// A crash at any step of the install leaves the old base or the new one.
func TestRevertSurvivesACrashAtEachStep(t *testing.T) {
	testkit.Slow(t)
	dir, copies := t.TempDir(), t.TempDir()
	var crashes []string
	disk := openDisk(t, dir, func(step string) error {
		switch step {
		case "install: spooled", "install: decided", "install: copy", "install: conclude":
			crashes = append(crashes, filepath.Join(copies, fmt.Sprint(len(crashes))))
			return dircopy.Copy(dir, crashes[len(crashes)-1])
		}
		return nil
	})
	stores := newStores(t, disk, openEngine(t, "memory"))
	old, next := stores[0], stores[1]
	r := rand.New(rand.NewPCG(1, 0))
	old.writeRandom(r, 200)
	next.follow(old)
	old.writeRandom(r, 60)
	old.tidy(0)
	next.lead(2)
	next.writeRandom(r, 10)
	before := *old
	s := beginSync(old, next)
	s.finish()
	if s.reverted() == 0 {
		t.Fatal("no shard was reverted")
	}
	finished := 0
	for _, dir := range crashes {
		e := openDisk(t, dir, nil)
		if e.Base().History.Equal(next.history) {
			old.check(e)
			finished++
		} else {
			before.check(e)
		}
		must(t, e.Close())
	}
	if finished < 3 || finished == len(crashes) {
		t.Errorf("Open has finished the install after %d of %d crashes", finished, len(crashes))
	}
}

func modelSet(key, value string) record.Record {
	return record.Record{Slot: slotOf(key), Key: []byte(key), Value: []byte(value)}
}

// parted returns a replica that has one write more than the primary of the second term, and a third
// store at each LSN of the first term from 1 to 3.
func parted(t *testing.T, kind string) (replica, primary *modelStore, at [4]*modelStore) {
	stores := newStores(t, openEngine(t, kind), openEngine(t, "memory"),
		openEngine(t, "memory"), openEngine(t, "memory"), openEngine(t, "memory"))
	replica, primary = stores[0], stores[1]
	for lsn := 1; lsn <= 3; lsn++ {
		replica.write(modelSet(fmt.Sprint("{x}", lsn), "first term"))
		at[lsn] = stores[1+lsn]
		at[lsn].follow(replica)
	}
	primary.follow(at[2])
	primary.lead(2)
	return replica, primary, at
}

func forEachEngine(t *testing.T, f func(t *testing.T, kind string)) {
	for _, kind := range []string{"memory", "disk"} {
		t.Run(kind, func(t *testing.T) { f(t, kind) })
	}
}

// The list of keys is right for one end of the common history only.
func TestRevertAfterAnotherFailover(t *testing.T) {
	forEachEngine(t, func(t *testing.T, kind string) {
		replica, primary, at := parted(t, kind)
		primary.write(modelSet("{x}3", "second term"))
		for _, lsn := range []int{1, 3} {
			at[lsn].lead(3)
			moved := beginSync(replica, primary)
			moved.round()
			if err := moved.st.Rehistory(at[lsn].history); !errors.Is(err, storage.ErrSpoiled) {
				t.Errorf("the histories part at %d instead of 2: %v, want ErrSpoiled", lsn, err)
			}
			moved.st.Drop()
		}
		// With the same end the list holds. But the delta of the second term must come again.
		replica.write(modelSet("{y}", "dropped"))
		replica.write(modelSet("{x}1", "dropped"))
		s := beginSync(replica, primary)
		s.round()
		s.primary = at[2]
		s.primary.lead(3)
		s.finish()
		if s.reverted() != 2 {
			t.Errorf("%d shards were reverted, want 2", s.reverted())
		}
		replica.check(replica.e)
	})
}

// A reverted shard is complete only with a delta, and only on the base of its list.
func TestRevertRefusesWhatWouldLoseKeys(t *testing.T) {
	forEachEngine(t, func(t *testing.T, kind string) {
		replica, primary, _ := parted(t, kind)
		s := beginSync(replica, primary)
		err := s.st.Begin(slotOf("{x}").Shard(), storage.StageLog, 2, 0, false)
		if !errors.Is(err, storage.ErrIncomplete) {
			t.Errorf("the log in place of the delta: %v, want ErrIncomplete", err)
		}
		s.round()
		replica.write(modelSet("{x}late", "not listed"))
		replica.flush()
		if err := s.st.Install(2); !errors.Is(err, storage.ErrIncomplete) {
			t.Errorf("an install on a base that has changed: %v, want ErrIncomplete", err)
		}
		replica.check(replica.e)
	})
}

// The primary reverts a shard only if the staging store will remove the very keys that it lists.
func TestPlanOfARevert(t *testing.T) {
	shard := slotOf("{x}").Shard()
	delta := wire.Plan{Kind: storage.StageDelta, Stream: true, Above: 2}
	full := wire.Plan{Kind: storage.StageFull, Stream: true}
	for name, c := range map[string]struct {
		change func(*wire.Offer, *syncSource)
		want   wire.Plan
	}{
		"listed":      {func(*wire.Offer, *syncSource) {}, delta},
		"no list":     {func(o *wire.Offer, _ *syncSource) { o.Diverged = nil }, full},
		"not listed":  {func(o *wire.Offer, _ *syncSource) { clear(o.Diverged.Keys) }, full},
		"another end": {func(o *wire.Offer, _ *syncSource) { o.Diverged.At = 1 }, full},
		"not staged":  {func(o *wire.Offer, _ *syncSource) { o.Staging = false }, full},
		"staged in full": {func(o *wire.Offer, _ *syncSource) {
			o.Positions[shard] = storage.StagePosition{Kind: storage.StageFull, LSN: 9}
		}, full},
		"purged": {func(_ *wire.Offer, src *syncSource) { src.horizons[shard] = 3 }, full},
	} {
		replica, primary, _ := parted(t, "memory")
		o, _ := beginSync(replica, primary).negotiate()
		src := &syncSource{end: primary.end(), base: primary.e.Base()}
		c.change(o, src)
		if a, _ := planSync(src, o); a.Plans[shard] != c.want {
			t.Errorf("%s: %+v, want %+v", name, a.Plans[shard], c.want)
		}
	}
}
