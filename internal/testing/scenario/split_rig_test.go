//go:build heavy

package scenario

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/testing/testcluster"
	"github.com/hessonite/kv/kvtest"
	"github.com/hessonite/kv/replica"
)

// In most tests of splits, n1 leads, and n3 and n4 leave with lowHalf.
var lowHalf, highHalf = cluster.Slots(0, 8191), cluster.Slots(8192, 16383)

// splitLag is the LagTimeout in these tests, and so the time until a shard is dropped.
const splitLag = 2 * time.Second

// splitRig is a group in which a test can act at each step of a split.
type splitRig struct {
	*kvtest.Cluster
	t       *testing.T
	steps   sync.Map // of func() error, by node and step
	propose atomic.Pointer[proposer]
}

// proposer stands between the nodes and their coordinators. pass lets the command through.
type proposer func(c cluster.Command, pass func() (cluster.View, error)) (cluster.View, error)

type wholeCoordinator interface {
	cluster.Coordinator
	cluster.Keeper
	cluster.Knower
	cluster.LeaseWaiter
	cluster.LivenessReporter
}

type riggedCoordinator struct {
	wholeCoordinator
	r *splitRig
}

func (c riggedCoordinator) Propose(ctx context.Context, cmd cluster.Command) (cluster.View, error) {
	pass := func() (cluster.View, error) { return c.wholeCoordinator.Propose(ctx, cmd) }
	if f := c.r.propose.Load(); f != nil {
		return (*f)(cmd, pass)
	}
	return pass()
}

func newSplitRig(t *testing.T, nodes int, set func(*kv.Options), opts ...kvtest.Option) *splitRig {
	t.Helper()
	r := &splitRig{t: t}
	opts = append(opts, kvtest.WithOptions(func(i int, o *kv.Options) {
		o.LagTimeout, o.RetryMax = splitLag, time.Second/2
		o.Coordinator = riggedCoordinator{o.Coordinator.(wholeCoordinator), r}
		testcluster.SetStep(o, func(step string) error {
			if f, ok := r.steps.LoadAndDelete(fmt.Sprint(i, step)); ok {
				return f.(func() error)()
			}
			return nil
		})
		if set != nil {
			set(o)
		}
	}))
	r.Cluster = testcluster.NewGroup(t, nodes, opts...)
	return r
}

// splitCase runs a subtest on a group of four.
func splitCase(t *testing.T, name string, f func(*testing.T, *splitRig), opts ...kvtest.Option) {
	t.Run(name, func(t *testing.T) {
		bubble(t, func(t *testing.T) { f(t, newSplitRig(t, 4, nil, opts...)) })
	})
}

// at calls f when a node next reaches a step.
func (r *splitRig) at(i int, step string, f func() error) { r.steps.Store(fmt.Sprint(i, step), f) }

// intercept gives the commands with that name to f.
func (r *splitRig) intercept(name string, f proposer) {
	only := proposer(func(c cluster.Command,
		pass func() (cluster.View, error)) (cluster.View, error) {
		if c.Name() == name {
			return f(c, pass)
		}
		return pass()
	})
	r.propose.Store(&only)
}

func (r *splitRig) trySplit() error {
	_, err := r.Node(0).Split(r.t.Context(), lowHalf, []string{"n3", "n4"})
	return err
}

// leader waits until the group of the slots is served, and returns its primary.
func (r *splitRig) leader(slots cluster.SlotSet) (n *kv.Node) {
	r.t.Helper()
	r.until("a primary", func() bool {
		g, _ := r.Coordinator.View().Owner(cluster.KeySlot(keyIn(slots)))
		for i := range r.Len() {
			n = r.Node(i)
			if s := n.Status(); s.CanWrite && s.Group == g.ID && s.ID == string(g.Primary.Node) {
				return true
			}
		}
		return false
	})
	return n
}

func (r *splitRig) until(what string, ok func() bool) {
	r.t.Helper()
	for end := time.Now().Add(time.Minute); !ok(); time.Sleep(100 * time.Millisecond) {
		if time.Now().After(end) {
			r.t.Fatalf("waited in vain for %s in %v", what, r.Coordinator.View())
		}
	}
}

// rest waits until all members are in sync, and hold nothing of another group.
func (r *splitRig) rest() {
	r.t.Helper()
	for i := range r.Len() {
		r.until(kvtest.ID(i)+" to come to rest", func() bool {
			s, v := r.Node(i).Status(), r.Coordinator.View()
			g := v.Groups[s.Group]
			m, _ := g.Member(cluster.NodeID(s.ID))
			return s.View == v.Version && m.InSync && s.LeftoverKeys == 0 && s.Held.IsEmpty() &&
				g.Transition.Kind == cluster.NoTransition &&
				(s.State == replica.Primary || s.State == replica.Following)
		})
	}
}

// keysOf returns so many keys in the slots.
func keysOf(slots cluster.SlotSet, prefix string, count int) (keys [][]byte) {
	for i := 0; len(keys) < count; i++ {
		if k := key(prefix, i); slots.Has(cluster.KeySlot(k)) {
			keys = append(keys, k)
		}
	}
	return keys
}

// splitLoad is writers that set a new key each time.
type splitLoad struct {
	cancel func()
	wg     sync.WaitGroup

	mu      sync.Mutex
	acked   map[string]kv.Version
	err     error // of the last write that failed
	longest time.Duration
}

// load starts writers to the slots, which use the nodes in turn.
func (r *splitRig) load(
	slots cluster.SlotSet, writers int, pause time.Duration, via ...int,
) *splitLoad {
	run, cancel := context.WithCancel(r.t.Context())
	l := &splitLoad{cancel: cancel, acked: map[string]kv.Version{}}
	for w, tag := range keysOf(slots, "load", writers) {
		n := r.Node(via[w%len(via)])
		l.wg.Go(func() {
			for i := 0; run.Err() == nil; i++ {
				l.set(r.t.Context(), n, fmt.Appendf(nil, "{%s}%d", tag, i))
				time.Sleep(pause)
			}
		})
	}
	r.t.Cleanup(l.stop)
	return l
}

func (l *splitLoad) set(ctx context.Context, n *kv.Node, k []byte) {
	var v kv.Version
	began := time.Now()
	err := n.Set(ctx, k, k, kv.WriteVersion(&v))
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.longest = max(l.longest, time.Since(began)); err != nil {
		l.err = err
	} else {
		l.acked[string(k)] = v
	}
}

func (l *splitLoad) stop() {
	l.cancel()
	l.wg.Wait()
}

// check stops the writers. All that was acknowledged must be there, with its version.
func (l *splitLoad) check(t *testing.T, n *kv.Node) {
	t.Helper()
	if l.stop(); len(l.acked) == 0 {
		t.Fatalf("no write was acknowledged: %v", l.err)
	}
	for k, v := range l.acked {
		if it, err := n.Lookup(t.Context(), []byte(k), kv.Linearizable()); err != nil ||
			it.Version != v {
			t.Fatalf("%s was acknowledged at %v, and is at %v: %v", k, v, it.Version, err)
		}
	}
}

func mustMatch(t *testing.T, err, want error) {
	t.Helper()
	if !errors.Is(err, want) {
		t.Fatalf("got %v, want %v", err, want)
	}
}

// scanned returns what a scan yields, in the form of dump.
func scanned(t *testing.T, n *kv.Node, opts ...kv.ScanOption) map[string]string {
	t.Helper()
	out := map[string]string{}
	for it, err := range n.Scan(t.Context(), nil, opts...) {
		must(t, err)
		out[string(it.Key)] += itemText(it)
	}
	return out
}

func itemText(it kv.Item) string {
	return fmt.Sprintf("%v|%d|%s", it.Version, it.ExpiresAt.UnixMilli(), it.Value)
}
