//go:build heavy

package kvarchive

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/kvtest"
)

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
	return &rig{T: t, Cluster: kvtest.NewGroup(t, nodes, opts...), store: store,
		options: Options{Every: every, Keep: time.Hour, damageShown: 6 * every}}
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
		must(r, r.Node(0).Set(r.Context(), fmt.Append(nil, "pad", i), noise(size)))
	}
}

// noise does not compress.
func noise(size int) []byte {
	b := make([]byte, size)
	rand.Read(b)
	return b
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
	found, c, err := entriesOf(r.Context(), r.store, m.WithCipher(r.options.Cipher))
	must(r, err)
	return cmp.Or(found["a"], "0") + " " + cmp.Or(found["b"], "0"), c
}

// entriesOf restores a cut, and returns all entries but those of the archive.
func entriesOf(ctx context.Context, s Store, m Moment) (map[string]string, Content, error) {
	c, err := Describe(ctx, s, m)
	found := map[string]string{}
	for _, files := range c.Open(ctx, s, nil) {
		if err == nil {
			err = restoreEntries(ctx, kv.Options{}, files, found)
		}
	}
	return found, c, err
}

func restoreEntries(
	ctx context.Context, o kv.Options, files []io.Reader, found map[string]string,
) error {
	n, err := kv.Open(ctx, o)
	if err != nil {
		return err
	}
	defer n.Close()
	var later []kv.RestoreOption
	for _, f := range files[1:] {
		later = append(later, kv.Incremental(f))
	}
	if _, err := kv.Restore(ctx, n, files[0], later...); err != nil {
		return err
	}
	for it, err := range n.Scan(ctx, nil) {
		if _, twice := found[string(it.Key)]; err != nil || twice {
			return cmp.Or(err, fmt.Errorf("two groups have the key %q", it.Key))
		}
		if !isOwnKey(it.Key) {
			found[string(it.Key)] = string(it.Value)
		}
	}
	return nil
}

// checkAt restores the cut for a time, and compares its content. It may lack the writes of the last
// maxLoss before that time.
func (r *rig) checkAt(at time.Time, maxLoss time.Duration) {
	r.Helper()
	m, err := Find(r.Context(), r.store, at, "")
	must(r, err)
	got, _ := r.restore(m)
	n, _ := slices.BinarySearchFunc(r.writes, m.Time, time.Time.Compare)
	least, _ := slices.BinarySearchFunc(r.writes, at.Add(-maxLoss), time.Time.Compare)
	if want := fmt.Sprint(n, n); got != want || m.Time.After(at) || n < least {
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

// awaitTrouble waits until the trouble in a node's status has all the words, or is empty if there
// are none.
func (r *rig) awaitTrouble(node int, limit time.Duration, words ...string) {
	r.Helper()
	for began := time.Now(); ; pass(every / 2) {
		a := r.Node(node).Status().Archive
		lacks := func(word string) bool { return !strings.Contains(a.Trouble, word) }
		if (a.Trouble == "") == (len(words) == 0) && !slices.ContainsFunc(words, lacks) {
			return
		}
		if time.Since(began) > limit {
			r.Fatalf("after %v, want the trouble %q: %+v", limit, words, a)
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
