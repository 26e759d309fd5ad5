//go:build heavy

package apitest

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/hook"
	"github.com/hessonite/kv/internal/node/txn"
	"github.com/hessonite/kv/internal/testing/testcluster"
	"github.com/hessonite/kv/kvtest"
)

// The nodes of a txRig. The caller is a replica, so all its messages pass the network.
const (
	primaryA = iota
	caller
	primaryB
	replicaB
)

// txRig is a cluster of groups with two nodes each, in which a test can hold up or lose the
// messages of transactions.
type txRig struct {
	*kvtest.Cluster
	t      *testing.T
	ctx    context.Context
	groups int
	a, b   []byte // a key of the first group, and one of the last group
	// allPrepare makes transact also read another key in both these groups. Then the home's group
	// is not the last agent, and prepares too.
	allPrepare bool

	baits  atomic.Int32 // of loseTwice
	tasks  sync.WaitGroup
	mu     sync.Mutex
	faults []*messageFault
}

// txSetup says how a rig differs from two groups with the default options.
type txSetup struct {
	groups  int
	disk    bool
	options func(i int, o *kv.Options)
	more    []kvtest.Option
}

func (s txSetup) run(t *testing.T, f func(*testing.T, *txRig)) {
	t.Helper()
	bubble(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
		defer cancel()
		r := &txRig{t: t, ctx: ctx, groups: s.groups}
		if r.groups == 0 {
			r.groups = 2
		}
		t.Cleanup(r.tasks.Wait)
		configure := func(i int, o *kv.Options) {
			testcluster.Hooks(o).Hosted = false // the tests watch and back up single groups
			if o.Transport = (faultyTransport{o.Transport, r, i}); s.options != nil {
				s.options(i, o)
			}
		}
		opts := []kvtest.Option{kvtest.Split(r.groups), kvtest.WithOptions(configure)}
		if s.disk {
			opts = append(opts, kvtest.OnDisk())
		}
		r.Cluster = testcluster.NewGroup(t, 2, append(opts, s.more...)...)
		r.a, r.b = r.key(0, "k/a"), r.key(r.groups-1, "k/b")
		f(t, r)
	})
}

func inTwoGroups(t *testing.T, f func(*testing.T, *txRig)) {
	txSetup{}.run(t, func(t *testing.T, r *txRig) { f(t, r) }) // so that lint sees the bubble
}

// inOneAndTwoGroups runs f with a commit in one write, and with one in two phases.
func inOneAndTwoGroups(t *testing.T, f func(*testing.T, *txRig)) {
	for _, groups := range []int{1, 2} {
		t.Run(fmt.Sprint("groups=", groups), func(t *testing.T) {
			txSetup{groups: groups}.run(t, func(t *testing.T, r *txRig) { f(t, r) })
		})
	}
}

// inBothCommits runs f without a last agent, and with one.
func (s txSetup) inBothCommits(t *testing.T, f func(*testing.T, *txRig)) {
	for name, allPrepare := range map[string]bool{"all prepare": true, "last agent": false} {
		t.Run(name, func(t *testing.T) {
			s.run(t, func(t *testing.T, r *txRig) { r.allPrepare = allPrepare; f(t, r) })
		})
	}
}

func (s txSetup) withoutLastAgent(t *testing.T, f func(*testing.T, *txRig)) {
	s.run(t, func(t *testing.T, r *txRig) { r.allPrepare = true; f(t, r) })
}

func inBothCommits(t *testing.T, f func(*testing.T, *txRig)) {
	txSetup{}.inBothCommits(t, func(t *testing.T, r *txRig) { f(t, r) })
}

// homeIntents returns how many intents addToBoth leaves at its home before the commit.
func (r *txRig) homeIntents() int {
	if r.allPrepare {
		return 1
	}
	return 0
}

// key returns a key of a group that begins with name.
func (r *txRig) key(group int, name string) []byte {
	for i := 0; ; i++ {
		k := fmt.Appendf(nil, "%s%d", name, i)
		if int(cluster.KeySlot(k).Shard())*r.groups/cluster.NumShards == group {
			return k
		}
	}
}

// set writes a value to keys, one by one.
func (r *txRig) set(value string, keys ...[]byte) {
	r.t.Helper()
	for _, k := range keys {
		must(r.t, r.Node(caller).Set(r.ctx, k, []byte(value)))
	}
}

// shown returns the values of items, with "-" for a key that holds nothing.
func shown(items []kv.Item, err error) string {
	if err != nil {
		return err.Error()
	}
	values := make([]string, len(items))
	for i, it := range items {
		if values[i] = string(it.Value); !it.Exists() {
			values[i] = "-"
		}
	}
	return strings.Join(values, " ")
}

// has checks what default reads through a node find in the keys a and b, or in the given ones.
func (r *txRig) has(node int, want string, keys ...[]byte) {
	r.t.Helper()
	if keys == nil {
		keys = [][]byte{r.a, r.b}
	}
	if got := shown(r.Node(node).GetMany(r.ctx, keys)); got != want {
		r.t.Fatalf("%q hold %.80q, want %.80q", keys, got, want)
	}
}

func txStats(n *kv.Node) txn.Stats { return hook.NodeOf(n).Transactions.Stats() }

// rests checks that after a time no node has anything left of a transaction. Decisions
// are deleted a moment after their calls.
func (r *txRig) rests(after time.Duration) {
	r.t.Helper()
	time.Sleep(after + 100*time.Millisecond)
	synctest.Wait()
	for i := range r.Len() {
		if s := txStats(r.Node(i)); s.Runs+s.Entries+s.Intents+s.Decisions > 0 {
			r.t.Fatalf("after %v, node %d has %+v", after, i, s)
		}
	}
}

func (r *txRig) wantIntents(node, want int) {
	r.t.Helper()
	if s := txStats(r.Node(node)); s.Intents != want {
		r.t.Fatalf("node %d has %+v, want %d intents", node, s, want)
	}
}

// txCall is a call in a goroutine of its own.
type txCall struct {
	t    *testing.T
	done chan struct{}
	err  error
	took time.Duration
	runs int // of a transaction's function
}

// start begins a call, and returns when it has ended or waits.
func (r *txRig) start(f func() error) *txCall {
	c := r.launch(func(*txCall) error { return f() })
	time.Sleep(time.Millisecond) // the next call is younger
	synctest.Wait()
	return c
}

func (r *txRig) launch(f func(*txCall) error) *txCall {
	c := &txCall{t: r.t, done: make(chan struct{})}
	r.tasks.Go(func() {
		defer close(c.done)
		began := time.Now()
		c.err = f(c)
		c.took = time.Since(began)
	})
	return c
}

// transact is start for a transaction. f also gets the number of its run, from 1.
func (r *txRig) transact(ctx context.Context, node int, f func(*kv.Tx, int) error) *txCall {
	n := r.Node(node)
	c := r.launch(func(c *txCall) error {
		return n.Transact(ctx, func(tx *kv.Tx) error {
			if c.runs++; r.allPrepare {
				_, _ = tx.GetMany([][]byte{r.key(0, "read"), r.key(r.groups-1, "read")})
			}
			return f(tx, c.runs)
		})
	})
	time.Sleep(time.Millisecond)
	synctest.Wait()
	return c
}

// addToBoth adds 10 to the keys a and b, so a write that happens twice shows. a is its home,
// unless the call is on primaryA and has a last agent.
func (r *txRig) addToBoth(tx *kv.Tx, _ int) error {
	tx.Add(r.a, 10)
	tx.Add(r.b, 10)
	return nil
}

// ownBoth is addToBoth in steps so large that its intents exclude other additions.
func (r *txRig) ownBoth(tx *kv.Tx, run int) error {
	for _, delta := range []int64{1 << 50, -1 << 50} {
		tx.Add(r.a, delta)
		tx.Add(r.b, delta)
	}
	return r.addToBoth(tx, run)
}

func (c *txCall) waits() {
	c.t.Helper()
	synctest.Wait()
	select {
	case <-c.done:
		c.t.Fatalf("the call does not wait; it has returned %v after %v", c.err, c.took)
	default:
	}
}

// ends waits for the call, and checks its error.
func (c *txCall) ends(want error) *txCall {
	c.t.Helper()
	<-c.done
	wantOutcome(c.t, c.err, want)
	return c
}

func (c *txCall) ran(want int) *txCall {
	c.t.Helper()
	if c.runs != want {
		c.t.Fatalf("the function ran %d times, want %d", c.runs, want)
	}
	return c
}

func (c *txCall) after(least, most time.Duration) {
	c.t.Helper()
	if c.took < least || c.took > most {
		c.t.Fatalf("the call took %v, want %v to %v", c.took, least, most)
	}
}

// wantOutcome checks an error, and that it leaves the outcome open only if want does.
func wantOutcome(t *testing.T, err, want error) {
	t.Helper()
	if !errors.Is(err, want) ||
		errors.Is(err, kv.ErrUnconfirmed) != errors.Is(want, kv.ErrUnconfirmed) {
		t.Fatalf("the error is %v, want %v", err, want)
	}
}

// scanAll returns the items of a scan in a transaction.
func scanAll(tx *kv.ReadTx, prefix string, opts ...kv.ScanOption) (items []kv.Item, _ error) {
	for it, err := range tx.Scan([]byte(prefix), opts...) {
		if err != nil {
			return items, err
		}
		items = append(items, it)
	}
	return items, nil
}
