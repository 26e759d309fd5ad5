//go:build heavy

package sim

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/testing/rig"
)

// In some plans there are more nodes. Their group splits, the parts split again, and copies move
// from node to node. A split takes milliseconds, so random faults would seldom hit it: the nemesis
// lies in wait for its steps.

// firstSplitSeed is the first seed with such a plan. The last one comes before rig.FirstHostSeed.
const firstSplitSeed = 1_000_000

// firstOf is the seed at which to begin the search for plans with some properties.
func firstOf(properties string, first uint64) uint64 {
	for name := range strings.SplitSeq(properties, ",") {
		if _, ofLiveness := new(liveness).has(name); ofLiveness && first < firstLivenessSeed {
			return firstLivenessSeed + first
		}
	}
	if first < firstOneVoterSeed && slices.Contains(strings.Split(properties, ","), "one-voter") {
		return firstOneVoterSeed + first
	}
	onHosts := func(name string) bool { return name == "hosts" || name == "bursts" }
	if first < rig.FirstHostSeed && slices.ContainsFunc(strings.Split(properties, ","), onHosts) {
		return rig.FirstHostSeed + first
	}
	if first < firstSplitSeed && slices.Contains(strings.Split(properties, ","), "split") {
		return firstSplitSeed + first
	}
	if first < firstStarvedSeed && slices.Contains(strings.Split(properties, ","), "starved") {
		return firstStarvedSeed + first
	}
	return first
}

// grow makes a plan one with splits. Disks and voters cost most, so they are rarer here.
func (p *plan) grow(seed uint64, r *rand.Rand) {
	p.split, p.lossy, p.wander, p.rate, p.bulk = true, false, false, 0, 0
	p.disk, p.raft, p.spare = seed%20 == 2, seed%7 == 0, r.IntN(4) == 0
	p.lease = min(p.lease, 500*time.Millisecond)
	if p.more = 2 + r.IntN(3); p.disk {
		p.more = 1 + r.IntN(2)
	}
	p.faults = p.faults[:6+r.IntN(5)]
	for i := range p.faults {
		p.faults[i].wait /= 2
	}
}

// growth is what a run with splits knows.
type growth struct {
	old      []line        // the entries that never change
	samples  []line        // some of them, spread over the shards
	lumps    []line        // others that never change, in few slots
	proposed chan struct{} // a primary is about to propose a split
	moves    atomic.Int64
	deleted  atomic.Int64 // trial.deleted, for other clients than the one that deletes
	pages    atomic.Int64 // that a lister has got without an error
	spare    lot

	heirs  map[cluster.GroupID]cluster.MemberID // under trial.danger; as trial.heir
	traced map[cluster.GroupID]cluster.On       // of whoever traces the views

	mu      sync.Mutex
	seen    map[uint64]bool       // the views that went into surplus
	surplus map[holding]time.Time // since when the owner of a slot has had its copies
}

func (g *growth) begin() {
	g.proposed = make(chan struct{})
	g.spare.slots, g.spare.name = spareSlots(), "{"+spareTag+"}lot"
	g.heirs, g.traced = map[cluster.GroupID]cluster.MemberID{}, map[cluster.GroupID]cluster.On{}
	g.seen, g.surplus = map[uint64]bool{}, map[holding]time.Time{}
}

// proposing lets the nemesis strike before a split is decided, if it waits for that.
func (g *growth) proposing(ctx context.Context) {
	select {
	case g.proposed <- struct{}{}:
		delay(ctx, time.Millisecond)
	default:
	}
}

// seedGrowth lets the further nodes follow. Often one stays free, for a move.
func (w *trial) seedGrowth(ctx context.Context) {
	for i := range doomedKeys {
		must(w.t, w.set(ctx, mainKey("doomed", i), []byte("doomed")))
	}
	w.seedLumps(ctx)
	if !w.plan.hosted {
		members := max(4, len(w.hosts)-w.rng(5).IntN(2))
		for i := simNodes; i < members; i++ {
			w.follow(i)
		}
		w.awaitLevel()
	}
	g := &w.growth
	for it, err := range w.first().Scan(ctx, []byte("old-")) {
		must(w.t, err)
		l := line{key: it.Key, version: it.Version}
		if g.old = append(g.old, l); len(g.old)%18 == 1 {
			g.samples = append(g.samples, l)
		}
	}
}

// faultGrowing does one thing to a cluster of several groups.
func (w *trial) faultGrowing(n int, r *rand.Rand) {
	x := r.IntN(20)
	if n == 0 {
		x = 0
	}
	if x < 12 && r.IntN(4) > 0 { // otherwise little would get far
		w.healLinks()
		w.restartAll()
		time.Sleep(between(r, 0, retryMax))
	}
	switch {
	case x < 7:
		w.splitInAmbush(n, r)
	case x < 12:
		w.orderMove(n, r)
	default:
		w.strike(n, r, w.someGroup(r))
	}
}

// someGroup is a random group. Each member gives it a chance.
func (w *trial) someGroup(r *rand.Rand) cluster.Group {
	v := w.newest()
	for _, i := range r.Perm(len(w.hosts)) {
		if g, ok := v.GroupOf(nodeID(i)); ok {
			return g
		}
	}
	w.t.Fatalf("no group is left: %v", v)
	return cluster.Group{}
}

// hostOf is the host of a node, or nil.
func (w *trial) hostOf(id cluster.NodeID) *host {
	for _, h := range w.hosts {
		if nodeID(h.i) == id {
			return h
		}
	}
	return nil
}

// running is the node with an ID, or nil.
func (w *trial) running(id cluster.NodeID) *kv.Node {
	if w.plan.hosted {
		return w.fleet.Find(id)
	}
	if h := w.hostOf(id); h != nil {
		return h.node.Load()
	}
	return nil
}

// strike does something to a node that is or was a member of g.
func (w *trial) strike(n int, r *rand.Rand, g cluster.Group) {
	i, j := w.hostOf(pick(r, g.Members...).Node).i, w.hostOf(pick(r, g.Members...).Node).i
	if p := w.hostOf(g.Primary.Node); p != nil && r.IntN(3) == 0 {
		i = p.i
	} else if p != nil && r.IntN(2) == 0 {
		j = p.i
	}
	if i == j {
		j = (i + 1) % len(w.hosts)
	}
	switch x, node := r.IntN(20), w.hosts[i].node.Load(); {
	case node == nil:
		w.restart(i)
	case x < 5:
		w.faultLinks(n, r, i, j)
	case x < 8:
		w.faultCoordinator(n, r, i)
	case x < 11:
		w.kill(n, i)
	case x < 15:
		w.faultHost(n, r, i, j)
	default:
		w.meddle(n, r, node, g)
	}
}

// operate lets an operator do something. Nobody waits for it.
func (w *trial) operate(n int, r *rand.Rand, kind, what string, do func(context.Context) error) {
	limit := pick(r, between(r, time.Millisecond, 300*time.Millisecond), time.Second, 2*time.Second)
	w.does(n, kind, ": %s", what)
	w.operators.Go(func() {
		ctx, cancel := context.WithTimeout(context.Background(), limit)
		defer cancel()
		err := do(ctx)
		w.trace.add("%s: %s: %v", kind, what, err)
	})
}

// meddle gives a command that gets in the way of a split.
func (w *trial) meddle(n int, r *rand.Rand, node *kv.Node, g cluster.Group) {
	switch x, p := r.IntN(5), w.running(g.Primary.Node); {
	case w.plan.spare && p != nil && r.IntN(3) > 0:
		w.operate(n, r, "order", "spare slots to "+string(g.Primary.Node),
			func(ctx context.Context) error { return w.passSpare(ctx, p) })
	case x == 0 && p != nil:
		to := string(pick(r, g.Members...).Node)
		w.operate(n, r, "order", "hand over to "+to,
			func(ctx context.Context) error { return p.HandOver(ctx, to) })
	case x == 1:
		w.orderSplit(n, r, w.newest().Groups[g.ID])
	case x == 2: // it only makes a new version of the group
		w.operate(n, r, "order", "set copies", func(ctx context.Context) error {
			g := w.newest().Groups[g.ID]
			return w.propose(ctx, cluster.SetCopies{On: g.On(), Copies: max(1, g.Copies-1)})
		})
	default:
		w.operate(n, r, "order", "failover", func(ctx context.Context) error {
			_, err := node.Failover(ctx, kv.FailoverOptions{})
			return err
		})
	}
}

func (w *trial) propose(ctx context.Context, c cluster.Command) error {
	_, err := w.c.Coordinator.Propose(ctx, c)
	return err
}

// passSpare gives the spare slots to a primary, whose group may have given them away before.
func (w *trial) passSpare(ctx context.Context, to *kv.Node) error {
	if g, ok := w.newest().Owner(spareFirst); ok {
		p := w.running(g.Primary.Node)
		if p == nil {
			return errPlanned
		}
		if err := p.ReleaseSlots(ctx, spareSlots()); err != nil {
			return err
		}
	}
	if !to.Status().CanWrite {
		return errPlanned
	}
	_, err := to.AssignSlots(ctx, spareSlots())
	return err
}

// drawSplit is a split that the group could make, or the zero plan.
func (w *trial) drawSplit(r *rand.Rand, g cluster.Group) (p cluster.SplitPlan) {
	shards := slices.Collect(g.Slots.Intersect(mainSlots()).Shards())
	set, least := g.InSync(), max(1, w.plan.minInSync)
	if len(shards) < 2 || len(set) < 2*least || g.Primary.IsZero() {
		return p
	}
	half := len(shards) / 2
	from := r.IntN(len(shards))
	for i := range pick(r, half, half, half, half, 1+r.IntN(len(shards)-1), 1, len(shards)-1) {
		p.Slots = p.Slots.Union(shards[(from+i)%len(shards)].Slots())
	}
	if r.IntN(2) == 0 {
		p.Slots = p.Slots.Union(g.Slots.Intersect(spareSlots()))
	}
	count := pick(r, len(set)/2, (len(set)+1)/2, least+r.IntN(len(set)-2*least+1))
	for _, i := range r.Perm(len(set)) {
		if set[i] != g.Primary && len(p.To) < count {
			p.To = append(p.To, set[i].Node)
		}
	}
	return p
}

// split withdraws any other plan, and carries this one out through a node.
func (w *trial) split(
	ctx context.Context, n *kv.Node, g cluster.Group, p cluster.SplitPlan,
) (cluster.GroupID, error) {
	if !g.Splitting.IsZero() && !g.Splitting.Equal(p) {
		if err := w.propose(ctx, cluster.PlanSplit{On: g.On()}); err != nil {
			return cluster.GroupID{}, err
		}
		delay(ctx, 50*time.Millisecond) // the members hear of it
	}
	var to []string
	for _, id := range p.To {
		to = append(to, string(id))
	}
	return n.Split(ctx, p.Slots, to)
}

// orderSplit lets an operator split a group, and reports whether there was a way to.
func (w *trial) orderSplit(n int, r *rand.Rand, g cluster.Group) bool {
	p := w.drawSplit(r, g)
	if p.IsZero() {
		return false
	}
	if !g.Splitting.IsZero() && r.IntN(2) == 0 {
		p = g.Splitting
	}
	by := pick(r, g.Primary.Node, pick(r, g.Members...).Node)
	node := w.running(by)
	if node == nil {
		return false
	}
	what := fmt.Sprintf("[%s] to %s by %s", p.Slots, p.To, by)
	w.operate(n, r, "split", what, func(ctx context.Context) error {
		_, err := w.split(ctx, node, g, p)
		return err
	})
	return true
}

// splitInAmbush orders a split, and strikes at one of its steps.
func (w *trial) splitInAmbush(n int, r *rand.Rand) {
	g, groups := w.someGroup(r), len(w.newest().Groups)
	if r.IntN(3) == 0 && !g.Primary.IsZero() { // so that the hold takes time, and members differ
		slow, d := pick(r, g.Members...).Node, between(r, time.Millisecond, 40*time.Millisecond)
		w.does(n, "delay", " %s %s by %v", g.Primary.Node, slow, d)
		w.net.Delay(g.Primary.Node, slow, d)
	}
	if !w.orderSplit(n, r, g) {
		w.strike(n, r, g)
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), 400*time.Millisecond)
	defer cancel()
	switch step := r.IntN(8); step {
	case 0:
		delay(ctx, between(r, time.Microsecond, 50*time.Millisecond))
	case 1, 2, 3:
		select {
		case <-w.growth.proposed:
		case <-ctx.Done():
		}
	default:
		for v := range w.c.Coordinator.Watch(ctx) {
			if len(v.Groups) > groups {
				break
			}
		}
		if step == 7 { // about when the shards are dropped
			time.Sleep(between(r, lagTimeout/2, 3*lagTimeout/2))
		}
	}
	for range 1 + r.IntN(2) {
		w.strike(n, r, g)
	}
}
