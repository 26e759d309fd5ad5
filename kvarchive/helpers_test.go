package kvarchive

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/kvtest"
)

var errAway = errors.New("the store is away")

// fault runs before a call of a store. op is "put", "stored", "get", "list" or "delete". "stored"
// comes after a Put has taken effect.
type fault func(ctx context.Context, op, name string) error

// memoryStore fails the test as soon as it has a manifest without all its files.
type memoryStore struct {
	t *testing.T

	mu      sync.Mutex
	objects map[string][]byte
	fault   fault
	space   int  // 0: no limit
	damaged bool // by the test, so that nothing is checked
}

func newStore(t *testing.T) *memoryStore {
	return &memoryStore{t: t, objects: map[string][]byte{}}
}

func (s *memoryStore) locked(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
}

func (s *memoryStore) setFault(f fault) { s.locked(func() { s.fault = f }) }

func (s *memoryStore) enter(ctx context.Context, op, name string) error {
	var f fault
	if s.locked(func() { f = s.fault }); f == nil || ctx.Err() != nil {
		return ctx.Err()
	}
	return f(ctx, op, name)
}

func (s *memoryStore) Put(ctx context.Context, name string, r io.Reader) error {
	if err := s.enter(ctx, "put", name); err != nil {
		return err
	}
	content, err := io.ReadAll(r)
	if err != nil {
		return err
	}
	s.locked(func() {
		if old, ok := s.objects[name]; ok && !bytes.Equal(old, content) {
			s.t.Errorf("%s is overwritten", name)
		}
		if s.space > 0 && s.used()+len(content) > s.space {
			err = errors.New("the store is full")
			return
		}
		s.objects[name] = content
		s.checkCuts(name)
	})
	if err != nil {
		return err
	}
	return s.enter(context.WithoutCancel(ctx), "stored", name)
}

func (s *memoryStore) used() (n int) {
	for _, content := range s.objects {
		n += len(content)
	}
	return n
}

func (s *memoryStore) Get(ctx context.Context, name string) (r io.ReadCloser, err error) {
	if err := s.enter(ctx, "get", name); err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if content, ok := s.objects[name]; ok {
		return io.NopCloser(bytes.NewReader(content)), nil
	}
	return nil, fs.ErrNotExist
}

func (s *memoryStore) List(ctx context.Context, prefix string) iter.Seq2[Object, error] {
	return func(yield func(Object, error) bool) {
		var all map[string][]byte
		s.locked(func() { all = maps.Clone(s.objects) })
		if err := s.enter(ctx, "list", prefix); err != nil {
			yield(Object{}, err)
			return
		}
		for name, content := range all {
			if strings.HasPrefix(name, prefix) && !yield(Object{name, int64(len(content))}, nil) {
				return
			}
		}
	}
}

func (s *memoryStore) Delete(ctx context.Context, name string) error {
	if err := s.enter(ctx, "delete", name); err != nil {
		return err
	}
	s.locked(func() {
		delete(s.objects, name)
		if strings.HasPrefix(name, dataFolder) {
			s.checkCuts(cutsFolder)
		}
	})
	return nil
}

// checkCuts checks the manifests with a prefix, and returns the files that they need.
func (s *memoryStore) checkCuts(prefix string) (needed map[string]bool) {
	needed = map[string]bool{}
	timelines := map[string]map[fileID]file{}
	for name, content := range s.objects {
		c, ok := parseCutName(name)
		if !ok || s.damaged || !strings.HasPrefix(name, prefix) {
			continue
		}
		if timelines[c.Timeline] == nil {
			timelines[c.Timeline] = s.files(c.Timeline)
		}
		m, err := decodeManifest(content)
		for _, chain := range m.Chains {
			files, fault := chain.resolve(timelines[c.Timeline])
			err = errors.Join(err, fault)
			for _, f := range files {
				needed[f.object(c.Timeline)] = true
			}
		}
		if err != nil {
			s.t.Errorf("%s is not whole: %v", name, err)
		}
	}
	return needed
}

func (s *memoryStore) files(timeline string) map[fileID]file {
	files := map[fileID]file{}
	for name, content := range s.objects {
		if f, ok := parseFile(timeline, Object{name, int64(len(content))}); ok {
			files[f.fileID] = f
		}
	}
	return files
}

// names returns the sorted names that contain a text.
func (s *memoryStore) names(part string) (names []string) {
	s.locked(func() { names = slices.Sorted(maps.Keys(s.objects)) })
	return slices.DeleteFunc(names, func(name string) bool { return !strings.Contains(name, part) })
}

// garbage returns the files that no cut needs.
func (s *memoryStore) garbage() []string {
	var needed map[string]bool
	s.locked(func() { needed = s.checkCuts(cutsFolder) })
	return slices.DeleteFunc(s.names(dataFolder), func(name string) bool { return needed[name] })
}

// rig is a cluster in virtual time, with an archive. Its keys "a" and "b" are in different halves
// of the slots, and always have the same value.
type rig struct {
	*testing.T
	*kvtest.Cluster
	store   *memoryStore
	options Options
	writes  []time.Time // when each value from 1 on was acknowledged
}

// Context is that of the test.
func (r *rig) Context() context.Context { return r.T.Context() }

const every = time.Second

func newRig(t *testing.T, store *memoryStore, nodes int, opts ...kvtest.Option) *rig {
	r := &rig{T: t, Cluster: kvtest.NewGroup(t, nodes, opts...), store: store,
		options: Options{Every: every, Keep: time.Hour}}
	r.WaitStatus(0, "at level 5", func(kv.Status) bool {
		return r.Node(0).View().Level >= cluster.ServiceLevel
	})
	return r
}

func inRig(t *testing.T, nodes, groups int, f func(r *rig)) {
	kvtest.Bubble(t, func(t *testing.T) { f(newRig(t, newStore(t), nodes, kvtest.Split(groups))) })
}

// run calls Run on a node until stop is called, or the test ends.
func (r *rig) run(i int) (stop func()) { return runOn(r.T, r.Node(i), r.store, r.options) }

func runOn(t testing.TB, n *kv.Node, s Store, o Options) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		if err := Run(ctx, n, s, o); err != ctx.Err() && !errors.Is(err, kv.ErrClosed) {
			t.Errorf("Run: %v", err)
		}
	})
	stop = func() { cancel(); running.Wait() }
	t.Cleanup(stop)
	return stop
}

// pass lets virtual time pass.
func pass(d time.Duration) { <-time.After(d) }

// work writes through a node once for each cut, never in the same millisecond as one.
func (r *rig) work(node, times int) {
	r.Helper()
	for range times {
		pass(every / 3)
		value := fmt.Append(nil, len(r.writes)+1)
		must(r, r.Node(node).Transact(r.Context(), func(tx *kv.Tx) error {
			tx.Set([]byte("a"), value)
			tx.Set([]byte("b"), value)
			return nil
		}))
		r.writes = append(r.writes, time.Now())
		pass(every - every/3)
	}
}

// pad adds entries, so that chains grow longer than two files.
func (r *rig) pad(entries, size int) {
	for i := range entries {
		must(r, r.Node(0).Set(r.Context(), fmt.Append(nil, "pad", i), make([]byte, size)))
	}
}

func (r *rig) moments() []Moment {
	r.Helper()
	all, err := Moments(r.Context(), r.store)
	must(r, err)
	return all
}

// restore returns the values of "a" and "b" in a cut.
func (r *rig) restore(m Moment) (values string, c Content) {
	r.Helper()
	ctx := r.Context()
	c, err := Describe(ctx, r.store, m)
	must(r, err)
	found := map[string]string{"a": "0", "b": "0"}
	for _, g := range c.Groups {
		var files []io.Reader
		var later []kv.RestoreOption
		for _, name := range g.Objects {
			f, err := r.store.Get(ctx, name)
			must(r, err)
			files, later = append(files, f), append(later, kv.Incremental(f))
		}
		n, err := kv.Open(ctx, kv.Options{})
		must(r, err)
		_, err = kv.Restore(ctx, n, files[0], later[1:]...)
		for key := range found {
			if value, err := n.Get(ctx, []byte(key)); err == nil {
				found[key] = string(value)
			}
		}
		must(r, errors.Join(err, n.Close()))
	}
	return found["a"] + " " + found["b"], c
}

// checkAt restores the cut for a time, which is at most maxLoss older, and compares its content.
func (r *rig) checkAt(at time.Time, maxLoss time.Duration) {
	r.Helper()
	m, err := Find(r.Context(), r.store, at, "")
	must(r, err)
	got, _ := r.restore(m)
	n, _ := slices.BinarySearchFunc(r.writes, m.Time, time.Time.Compare)
	if want := fmt.Sprint(n, n); got != want || m.Time.After(at) || at.Sub(m.Time) > maxLoss {
		r.Errorf("for %v: the cut of %v has %s, want %s", at, m.Time, got, want)
	}
}

func (r *rig) checkNow() {
	r.Helper()
	r.checkAt(time.Now(), every)
}

// awaitCut waits until a node has heard of a cut that begins after the call.
func (r *rig) awaitCut(node int, limit time.Duration) {
	r.Helper()
	for began := time.Now(); !r.Node(node).Status().Archive.LastCut.After(began); pass(every) {
		if time.Since(began) > limit {
			r.Fatalf("no cut in %v: %+v", limit, r.Node(node).Status().Archive)
		}
	}
}

// checkTidy waits for a sweep.
func (r *rig) checkTidy() {
	r.Helper()
	for began := time.Now(); len(r.store.garbage()) > 0; pass(every + every/7) {
		if time.Since(began) > 2*time.Minute {
			r.Fatalf("no cut needs %q", r.store.garbage())
		}
	}
}
