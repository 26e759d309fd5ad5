//go:build heavy

package scenario

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvcache"
	"github.com/hessonite/kv/kvlock"
	"github.com/hessonite/kv/kvtest"
	"github.com/hessonite/kv/replica"
)

// Scenario 63: clients of every kind work through ten splits and ten moves.
func TestScenario63ClientsDuringGrowth(t *testing.T) {
	testkit.Slow(t)
	bubble(t, func(t *testing.T) {
		c := newCluster(t, 12, kvtest.WithOptions(func(_ int, o *kv.Options) {
			o.LogBytes, o.JournalBytes = 1<<20, -1
		}))
		delayLinks(c, 500*time.Microsecond) // so that a step lasts for several requests
		cr := newClientele(t, c, primary(t, c, 0))
		watch, copied := cr.watchInPieces(), cr.follow()
		lock, err := kvlock.Acquire(cr.ctx, c.Node(0), "{a}held", time.Minute)
		must(t, err)
		defer lock.Release(cr.ctx)
		cr.begin()
		leaders, spare := []int{0}, 11
		for born := 1; born <= testkit.BySize(5, 5, 10); born++ {
			from := leaders[0]
			must(t, c.Node(born).Replicate(cr.ctx, kvtest.ID(from)))
			cr.during(func() { halve(t, c, from, born) })
			leaders = append(leaders[1:], from, born)
			// In turn the old group moves, and the new one.
			mover := &leaders[len(leaders)-1-born%2]
			must(t, c.Node(spare).Replicate(cr.ctx, kvtest.ID(*mover)))
			cr.during(func() {
				must(t, healing(func() error {
					return c.Node(*mover).HandOver(cr.ctx, kvtest.ID(spare))
				}))
			})
			c.WaitState(spare, replica.Primary)
			allInSync(t, c, *mover)
			must(t, c.Node(*mover).Detach(cr.ctx))
			must(t, c.Node(*mover).Reset(cr.ctx))
			*mover, spare = spare, *mover
		}
		cr.during(func() {})
		must(t, lock.Context().Err())
		if _, err := kvlock.TryAcquire(cr.ctx, c.Node(5), "{a}held", time.Minute); !errors.Is(err,
			kvlock.ErrHeld) {
			t.Errorf("a lock that is held: %v", err)
		}
		time.Sleep(time.Second)
		cr.stop()
		want := map[string]int{}
		for _, k := range cr.keys {
			want[string(k)] = cr.rounds * writesPerRound
		}
		if !maps.Equal(watch, want) || !maps.Equal(copied, want) {
			t.Errorf("Watch came to %v, Follow to %v, want %v", watch, copied, want)
		}
		if n, err := c.Node(3).DeletePrefix(t.Context(), []byte("n")); n != len(cr.keys) ||
			err != nil {
			t.Errorf("%d keys deleted, %v", n, err)
		}
	})
}

// clientele is a set of clients. Each key is a counter with one writer.
type clientele struct {
	t       *testing.T
	c       *kvtest.Cluster
	ctx     context.Context
	stop    func()
	running sync.WaitGroup
	keys    [][]byte
	clients []func(n *kv.Node) error // each does one round of its work
	rounds  int
}

const writesPerRound = 5

func newClientele(t *testing.T, c *kvtest.Cluster, p *kv.Node) *clientele {
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	cr := &clientele{t: t, c: c, ctx: ctx}
	cr.stop = func() { cancel(); cr.running.Wait() }
	t.Cleanup(cr.stop)
	settle(t, c)
	for slot := cluster.Slot(0); slot < cluster.NumSlots; slot += 1024 {
		k := fmt.Appendf(nil, "n{%s}", keyIn(cluster.Slots(slot, slot+1023)))
		must(t, p.Set(ctx, k, []byte("0")))
		cr.keys = append(cr.keys, k)
	}
	return cr
}

func (cr *clientele) begin() {
	for _, k := range cr.keys {
		cr.clients = append(cr.clients, func(n *kv.Node) error { return cr.count(n, k) })
	}
	cr.clients = append(cr.clients, cr.readAll, cr.locker(), cr.cacher())
}

// during runs a step of the cluster, and a round of all clients beside it.
func (cr *clientele) during(step func()) {
	settle(cr.t, cr.c)
	var wg sync.WaitGroup
	defer func() { wg.Wait(); cr.rounds++ }()
	for i, work := range cr.clients {
		wg.Go(func() {
			if err := work(cr.c.Node((i + cr.rounds) % cr.c.Len())); err != nil {
				cr.t.Errorf("round %d, client %d: %v", cr.rounds, i, err)
			}
		})
	}
	step()
}

// count raises a counter once by each kind of write.
func (cr *clientele) count(n *kv.Node, k []byte) error {
	ctx, was, id := cr.ctx, cr.rounds*writesPerRound, kv.Once(kv.NewRequestID())
	text := func(more int) []byte { return []byte(strconv.Itoa(was + more)) }
	old, err := n.Lookup(ctx, k, kv.Linearizable())
	v := old.Version
	add := func(more int, opts ...kv.WriteOption) error {
		if sum, err := n.Add(ctx, k, 1, opts...); err != nil || int(sum) != was+more {
			return fmt.Errorf("the sum is %d, want %d: %v", sum, was+more, err)
		}
		return nil
	}
	for i, write := range [writesPerRound]func(kv.WriteOption) error{
		func(o kv.WriteOption) error { return n.Set(ctx, k, text(1), kv.IfVersion(v), o) },
		func(o kv.WriteOption) error { return add(2, id, o) },
		func(o kv.WriteOption) error { return add(3, o) },
		func(o kv.WriteOption) error { return cr.setLocally(n, k, text(4), o) },
		func(o kv.WriteOption) error {
			_, err := n.Update(ctx, k, func(_ kv.Item,
				b *kv.Batch) error {
				b.Set(k, text(5))
				return nil
			}, o)
			return err
		},
	} {
		if err = errors.Join(err, write(kv.WriteVersion(&v))); err != nil {
			return fmt.Errorf("write %d: %w", i, err)
		}
		g, _ := n.View().Owner(cluster.KeySlot(k))
		member := cr.node(g.Members[i%len(g.Members)].Node)
		if got, err := member.Get(ctx, k, kv.AtLeast(v)); string(got) != string(text(i+1)) {
			return fmt.Errorf("at least %s: %q, %v", text(i+1), got, err)
		}
		time.Sleep(time.Millisecond)
	}
	return add(2, id) // a repetition
}

func (cr *clientele) node(id cluster.NodeID) *kv.Node {
	i := 0
	for kvtest.ID(i) != string(id) {
		i++
	}
	return cr.c.Node(i)
}

// setLocally writes as a cluster client does: it goes where it is sent.
func (cr *clientele) setLocally(n *kv.Node, k, value []byte, o kv.WriteOption) (err error) {
	for try := range 10 {
		err = n.Set(cr.ctx, k, value, kv.LocalOnly(), o)
		moved, ok := errors.AsType[*kv.MovedError](err)
		if !ok || moved.NodeID == "" {
			break
		}
		if n = cr.node(moved.NodeID); try > 0 { // the views differ for a moment
			time.Sleep(time.Millisecond << try)
		}
	}
	return err
}

func (cr *clientele) readAll(n *kv.Node) error {
	for range writesPerRound {
		var keys [][]byte
		for it, err := range n.Scan(cr.ctx, []byte("n")) {
			if keys = append(keys, it.Key); err != nil {
				return err
			}
		}
		if count, err := n.Count(cr.ctx, []byte("n")); count != len(cr.keys) ||
			!slices.EqualFunc(keys, cr.keys, slices.Equal) {
			return fmt.Errorf("scanned %q, counted %d: %v", keys, count, err)
		}
		items, err := n.GetMany(cr.ctx, keys)
		if err != nil || slices.ContainsFunc(items, func(it kv.Item) bool { return !it.Exists() }) {
			return fmt.Errorf("got %v: %v", items, err)
		}
		time.Sleep(time.Millisecond)
	}
	return nil
}

func (cr *clientele) locker() func(*kv.Node) error {
	last := uint64(0)
	return func(n *kv.Node) error {
		l, err := kvlock.Acquire(cr.ctx, n, "{a}turns", time.Minute)
		if err != nil {
			return err
		}
		if l.Token() <= last {
			err = fmt.Errorf("token %d after %d", l.Token(), last)
		}
		last = l.Token()
		return errors.Join(err, l.Release(cr.ctx))
	}
}

// cacher changes a value in each round. Only the watch can tell the cache.
func (cr *clientele) cacher() func(*kv.Node) error {
	cache, err := kvcache.New(cr.c.Node(1),
		kvcache.Options[int]{Prefix: "c", TTL: time.Hour, Near: 1, MaxStale: time.Hour})
	must(cr.t, err)
	cr.t.Cleanup(func() { cache.Close() })
	return func(n *kv.Node) error {
		round := cr.rounds
		err := n.Delete(cr.ctx, []byte("c{a}"))
		for got := -1; err == nil && got != round; time.Sleep(10 * time.Millisecond) {
			got, err = cache.Get(cr.ctx, "{a}", func(context.Context) (int, error) {
				return round, nil
			})
			err = errors.Join(err, cr.ctx.Err())
		}
		return err
	}
}

// takes checks that an event is the next of its key. It returns false if the watch has ended.
func (cr *clientele) takes(last map[string]int, e kv.Event, err error) bool {
	want := 0
	if before, ok := last[string(e.Key)]; ok {
		want = before + 1
	}
	if err == nil && string(e.Value) == strconv.Itoa(want) {
		last[string(e.Key)] = want
		return true
	}
	if cr.ctx.Err() == nil {
		cr.t.Errorf("%s, want %d: %v", eventText(e), want, err)
	}
	return false
}

// watchInPieces goes on at another node after some events, from the position of the last one.
func (cr *clientele) watchInPieces() map[string]int {
	last := map[string]int{}
	cr.running.Go(func() {
		for at, seen := kv.Start, 0; ; {
			for e, err := range cr.c.Node(seen%cr.c.Len()).Watch(cr.ctx, []byte("n"), at,
				kv.AllGroups()) {
				if !cr.takes(last, e, err) {
					return
				}
				if at, seen = e.Position(), seen+1; seen%23 == 0 {
					break
				}
			}
		}
	})
	return last
}

// follow returns when the copy is complete. A second copy would count as changes out of order.
func (cr *clientele) follow() map[string]int {
	last, complete := map[string]int{}, make(chan struct{})
	done := sync.OnceFunc(func() { close(complete) })
	cr.running.Go(func() {
		defer done()
		for e, err := range cr.c.Node(0).Follow(cr.ctx, []byte("n")) {
			if e.Complete {
				done()
			} else if !e.Reset && !cr.takes(last, e, err) {
				return
			}
		}
	})
	<-complete
	return last
}
