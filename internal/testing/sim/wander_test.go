//go:build heavy

package sim

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/kvtest"
	"github.com/hessonite/kv/replica"
	"github.com/hessonite/kv/transport"
)

// In some plans no slot stays where it is: operators who do not look first assign, release, detach
// and attach at random moments, and copies that are out of date are given slots. What a slot held
// may be gone then, as documented: it begins empty. But nothing old ever comes back, and what is of
// one group does not show in another.

// lot is a number of slots that go together, and what one client does there: it counts in a key,
// and deletes the key in the end.
type lot struct {
	slots cluster.SlotSet
	name  string

	mu    sync.Mutex
	key   int      // the present counter; another one after each write of unknown outcome
	next  int      // what is written next
	acked int      // the highest value of the present counter that was acknowledged; 0: none
	turn  int      // how often the slots may have begun anew,
	held  int      // and how often when that was acknowledged
	gone  [][]byte // counters whose deletion was acknowledged
}

// wander is what such a run knows.
type wander struct {
	lots  []*lot
	mu    sync.Mutex
	wrote map[string]kv.Version // each value that was acknowledged, by key and value
	shown map[string]kv.Version // each that a watch has shown
}

func newWander() *wander {
	w := &wander{wrote: map[string]kv.Version{}, shown: map[string]kv.Version{}}
	first := cluster.Slot(0)
	for i, last := range []cluster.Slot{5000, 11000, cluster.NumSlots - 1} { // they share shards
		w.lots = append(w.lots, &lot{slots: cluster.Slots(first, last), name: fmt.Sprint("lot", i)})
		first = last + 1
	}
	return w
}

// keyIn is the i-th key that lies in the lot.
func (l *lot) keyIn(i int) []byte {
	for n := 0; ; n++ {
		if k := fmt.Appendf(nil, "%s-%d-%d", l.name, i, n); l.slots.Has(cluster.KeySlot(k)) {
			return k
		}
	}
}

// now is the present counter, and what a read of it that begins now has to show at least, unless it
// shows nothing.
func (l *lot) now() (key []byte, acked int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.keyIn(l.key), l.acked
}

// awaitLevel waits until the new cluster has raised its feature level: of what is released before,
// nobody may know whether a copy is complete.
func (w *trial) awaitLevel() {
	for i := range w.hosts {
		n := w.c.Node(i)
		must(w.t, n.Wait(within(w.t, time.Minute), func(kv.Status) bool { return n.View().Level == cluster.MaxLevel }))
	}
}

// startWanderers starts the clients of such a run.
func (w *trial) startWanderers() {
	for i, l := range w.wander.lots {
		w.client(uint64(50+i), 30*time.Millisecond, func(ctx context.Context, r *rand.Rand, n *kv.Node) { w.count(ctx, r, n, l) })
		w.client(uint64(60+i), 40*time.Millisecond, func(ctx context.Context, r *rand.Rand, n *kv.Node) { w.lookForOld(ctx, r, n, l) })
	}
	w.client(70, 100*time.Millisecond, w.watchFromStart)
}

// count writes the next value, or deletes the counter and begins another.
func (w *trial) count(ctx context.Context, r *rand.Rand, n *kv.Node, l *lot) {
	key, _ := l.now()
	l.mu.Lock()
	turn := l.turn
	l.mu.Unlock()
	if r.IntN(20) == 0 {
		err := n.Delete(ctx, key)
		l.mu.Lock()
		defer l.mu.Unlock()
		if out := outcomeOf(err); out == done {
			l.gone = append(l.gone, key)
			l.key, l.acked = l.key+1, 0
		} else if out == unknown {
			l.key, l.acked = l.key+1, 0
		}
		return
	}
	l.next++
	value, v := strconv.Itoa(l.next), kv.Version{}
	err := n.Set(ctx, key, []byte(value), kv.WriteVersion(&v))
	l.mu.Lock()
	switch outcomeOf(err) {
	case done:
		l.acked, l.held = l.next, turn
	case unknown:
		l.key, l.acked = l.key+1, 0
	}
	l.mu.Unlock()
	if err == nil {
		w.wander.mu.Lock()
		w.wander.wrote[string(key)+"="+value] = v
		w.wander.mu.Unlock()
	}
}

// lookForOld reads what must not be old, and what must not be there.
func (w *trial) lookForOld(ctx context.Context, r *rand.Rand, n *kv.Node, l *lot) {
	var opts []kv.ReadOption
	if r.IntN(2) == 0 {
		opts = append(opts, kv.Linearizable())
	}
	key, want := l.now()
	if it, ok := w.lookup(ctx, n, key, opts...); ok && number(it) > 0 && number(it) < want {
		w.fail("%q is %d again, seen through %s at %v: %d was acknowledged since", key, number(it), n.Status().ID, it.Version, want)
	}
	l.mu.Lock()
	if len(l.gone) == 0 {
		l.mu.Unlock()
		return
	}
	key = l.gone[r.IntN(len(l.gone))]
	l.mu.Unlock()
	if it, ok := w.lookup(ctx, n, key, opts...); ok && number(it) > 0 {
		w.fail("%q is back as %s, seen through %s at %v: its deletion was acknowledged", key, it.Value, n.Status().ID, it.Version)
	}
}

// watchFromStart looks at what a node's log tells of its group: only what was written in that
// group.
func (w *trial) watchFromStart(ctx context.Context, _ *rand.Rand, n *kv.Node) {
	ctx, cancel := context.WithTimeout(ctx, 50*time.Millisecond)
	defer cancel()
	for e, err := range n.Watch(ctx, []byte("lot"), kv.Start) {
		if err != nil {
			return
		}
		if e.Key == nil || e.Deleted {
			continue
		}
		what := string(e.Key) + "=" + string(e.Value)
		w.wander.mu.Lock()
		w.wander.shown[what] = e.Version
		wrote, ok := w.wander.wrote[what]
		w.wander.mu.Unlock()
		if ok && wrote != e.Version {
			w.fail("a watch from the start on %s shows %s at %v, it was written at %v", n.Status().ID, what, e.Version, wrote)
			return
		}
	}
}

// blunder lets an operator give a command at a bad moment. A node takes one at a time.
func (w *trial) blunder(f int, r *rand.Rand, i, j int) {
	l := w.wander.lots[r.IntN(len(w.wander.lots))]
	slots := pick(r, l.slots, l.slots, cluster.AllSlots())
	what, run := w.mistake(r, slots, j)
	if owner := w.owner(l); what == "release" && owner >= 0 {
		i = owner
	} else if what != "release" && i == owner {
		i = j // most of it is refused by a primary
	}
	h := w.hosts[i]
	n := h.node.Load()
	if n == nil || !h.ordered.CompareAndSwap(false, true) {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), between(r, 10*time.Millisecond, 3*time.Second))
	w.does(f, "blunder", ": %s %s (%s)", nodeID(i), what, slots)
	w.operators.Go(func() {
		defer h.ordered.Store(false)
		defer cancel()
		err := run(ctx, n)
		w.trace.add("order: %s %s: %v", nodeID(i), what, err)
	})
}

// owner is who leads the group that has a lot, or -1.
func (w *trial) owner(l *lot) int {
	for s := range l.slots.All() {
		g, _ := w.newest().Owner(s)
		for i := range simNodes {
			if g.Primary.Node == nodeID(i) {
				return i
			}
		}
		break
	}
	return -1
}

// mistake is a command that nobody should give without a look, or not to this node.
func (w *trial) mistake(r *rand.Rand, slots cluster.SlotSet, j int) (string, func(context.Context, *kv.Node) error) {
	pause := between(r, 0, 300*time.Millisecond)
	switch r.IntN(22) {
	case 20, 21:
		return "pass all slots around", func(ctx context.Context, n *kv.Node) error { return w.passAround(ctx, n, j) }
	case 0, 1, 2, 3, 4:
		return "assign", func(ctx context.Context, n *kv.Node) error { return w.assignFree(ctx, n, slots) }
	case 5, 6, 7:
		return "release", func(ctx context.Context, n *kv.Node) error { return n.ReleaseSlots(ctx, slots) }
	case 8, 9:
		return "detach", func(ctx context.Context, n *kv.Node) error { return n.Detach(ctx) }
	case 10, 11, 12:
		return "replicate", func(ctx context.Context, n *kv.Node) error { return n.Replicate(ctx, kvtest.ID(max(0, w.leader()))) }
	case 13:
		return "force", func(ctx context.Context, n *kv.Node) error { return w.forceStranger(ctx, n) }
	case 14:
		return "forget", func(ctx context.Context, n *kv.Node) error { return n.Forget(ctx, kvtest.ID(j)) }
	case 15:
		return "fail over", func(ctx context.Context, n *kv.Node) error {
			_, err := n.Failover(ctx, kv.FailoverOptions{})
			return err
		}
	}
	return "leave, and take over what is released", func(ctx context.Context, n *kv.Node) error { return w.takeOverOutdated(ctx, n, slots, pause) }
}

// takeOverOutdated lets a replica leave, and gives it what its group gives up some time later: it
// lacks what was written since.
func (w *trial) takeOverOutdated(ctx context.Context, n *kv.Node, slots cluster.SlotSet, pause time.Duration) error {
	g, ok := w.newest().GroupOf(cluster.NodeID(n.Status().ID))
	if err := n.Detach(ctx); err != nil || !ok {
		return err
	}
	time.Sleep(pause)
	for _, h := range w.hosts {
		if p := h.node.Load(); p != nil && g.Primary.Node == cluster.NodeID(h.id()) {
			if err := p.ReleaseSlots(ctx, slots); err != nil {
				return err
			}
		}
	}
	return w.assignFree(ctx, n, slots)
}

// passAround lets a node lead all slots alone, then another one, then the first again.
func (w *trial) passAround(_ context.Context, n *kv.Node, j int) error {
	if w.hosts[j].node.Load() == nil {
		return errPlanned
	}
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	for _, to := range []*kv.Node{n, w.hosts[j].node.Load(), n} {
		for _, leads := range []bool{false, true} { // a primary leaves when it is alone
			if err := insist(ctx, func() error { return w.disband(ctx, leads) }); err != nil {
				return err
			}
		}
		if err := insist(ctx, func() error { return w.assignFree(ctx, to, cluster.AllSlots()) }); err != nil {
			return err
		}
		time.Sleep(100 * time.Millisecond)
	}
	return nil
}

// disband lets all replicas leave, or all primaries give up their slots and leave.
func (w *trial) disband(ctx context.Context, leads bool) error {
	for _, h := range w.hosts {
		n := h.node.Load()
		g, ok := w.newest().GroupOf(nodeID(h.i))
		if n == nil || !ok || (g.Primary.Node == nodeID(h.i)) != leads {
			continue
		}
		if leads && !g.Slots.IsEmpty() {
			if err := n.ReleaseSlots(ctx, g.Slots); err != nil {
				return err
			}
		}
		if err := n.Detach(ctx); err != nil {
			return err
		}
	}
	return nil
}

// insist gives a command again and again.
func insist(ctx context.Context, command func() error) error {
	for {
		err := command()
		if err == nil || ctx.Err() != nil {
			return err
		}
		delay(ctx, 50*time.Millisecond)
	}
}

// assignFree gives a node those of some slots that nobody owns.
func (w *trial) assignFree(ctx context.Context, n *kv.Node, slots cluster.SlotSet) error {
	free := slots.Intersect(w.newest().Unowned())
	if free.IsEmpty() {
		return errors.New("none is free")
	}
	a, err := n.AssignSlots(ctx, free)
	for _, l := range w.wander.lots {
		if err == nil && l.slots.Minus(a.Slots).IsEmpty() {
			continue // it says that it has kept all
		}
		if !l.slots.Intersect(free).IsEmpty() {
			l.mu.Lock()
			l.turn++
			l.mu.Unlock()
		}
	}
	w.trace.add("%s has adopted %v of %v", n.Status().ID, a.Slots, free)
	return err
}

// forceStranger lets a node which holds data of another group join one, promotes it by force before
// it has got anything, and looks whether what it held is still there.
func (w *trial) forceStranger(ctx context.Context, n *kv.Node) error {
	g, ok := mainGroup(w.newest())
	held, before := w.earlier(ctx, n)
	if !ok || before == 0 || held == g.ID {
		return errors.New("it is no stranger")
	}
	w.net.Intercept(breakCheckpoints)
	defer w.net.Intercept(nil)
	if err := n.Replicate(ctx, string(g.Primary.Node), kv.Async()); err != nil {
		return err
	}
	res, err := n.Failover(ctx, kv.FailoverOptions{Force: true})
	if now, after := w.earlier(ctx, n); err == nil && now != held {
		w.fail("%s held %d entries of %.6v, was promoted by force in %.6v (%+v), and holds %d", n.Status().ID, before, held, g.ID, res, after)
	}
	return err
}

// earlier is the group whose data a node holds, and how many entries.
func (w *trial) earlier(ctx context.Context, n *kv.Node) (g cluster.GroupID, count int) {
	for it, err := range n.Scan(ctx, nil, kv.EarlierData()) {
		if err != nil {
			break
		}
		g, count = it.Version.Group(), count+1
	}
	return g, count
}

// settleWander does what a patient operator would do about one node, so that one group has all
// slots in the end, and all nodes.
func (w *trial) settleWander(ctx context.Context, n *kv.Node, i int, headless time.Duration) {
	s, v := n.Status(), w.newest()
	say := func(what string, err error) { w.trace.add("repair: %s %s: %v", nodeID(i), what, err) }
	g, ok := mainGroup(v)
	own, member := v.GroupOf(nodeID(i))
	switch {
	case !ok && !member && headless > 3*time.Second: // nobody can say that what it holds is all: the slots begin empty
		say("reset", n.Reset(ctx))
		say("assign", w.assignFree(ctx, n, cluster.AllSlots()))
	case !ok || own.ID == g.ID && s.State == replica.Primary && !v.Unowned().IsEmpty():
		if !member || s.State == replica.Primary {
			say("assign", w.assignFree(ctx, n, cluster.AllSlots()))
		}
	case !member:
		say("replicate", n.Replicate(ctx, string(g.Primary.Node)))
	case own.ID != g.ID && own.Primary.Node == nodeID(i):
		say("release", n.ReleaseSlots(ctx, own.Slots))
		say("detach", n.Detach(ctx))
	case own.ID != g.ID:
		say("detach", n.Detach(ctx))
	case headless > 5*time.Second && g.Primary.Node != nodeID(i):
		w.takeOver(ctx, n, g, headless)
	}
}

// finishWandering reads at rest what is there, through every node.
func (w *trial) finishWandering() {
	ctx, r := within(w.t, time.Minute), w.rng(71)
	for _, l := range w.wander.lots {
		key, want := l.now()
		for i := range simNodes {
			n := w.hosts[i].node.Load()
			it, ok := w.lookup(ctx, n, key, kv.Linearizable())
			for !ok && ctx.Err() == nil { // it may hear a moment later who has got the slots
				time.Sleep(10 * time.Millisecond)
				it, ok = w.lookup(ctx, n, key, kv.Linearizable())
			}
			if got := number(it); !ok || got < want && (got > 0 || l.turn == l.held) {
				w.fail("%q is %d at rest on %s (read: %v), %d was acknowledged", key, got, nodeID(i), ok, want)
			}
			for range l.gone {
				w.lookForOld(ctx, r, n, l)
			}
		}
	}
	for what, v := range w.wander.shown {
		if wrote, ok := w.wander.wrote[what]; ok && wrote != v {
			w.fail("a watch from the start has shown %s at %v, it was written at %v", what, v, wrote)
		}
	}
}

// breakCheckpoints lets nobody get what it lacks.
func breakCheckpoints(_, _ cluster.NodeID, p transport.Protocol, _ *transport.Frame) transport.Verdict {
	if p == "checkpoint" {
		return transport.Break
	}
	return transport.Pass
}
