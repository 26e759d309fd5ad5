//go:build heavy

package sim

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/replica"
)

// How a run with splits ends.

// await waits until check finds nothing amiss.
func (w *trial) await(every time.Duration, check func() error) {
	deadline := time.Now().Add(repairLimit)
	for err := check(); err != nil; err = check() {
		if time.Now().After(deadline) {
			for _, h := range w.hosts {
				w.trace.add("%+v", h.node.Load().Status())
			}
			w.t.Fatalf("%v after all faults ended: %v", repairLimit, err)
		}
		time.Sleep(every)
	}
}

// repairGroups is the patient operator of several groups.
func (w *trial) repairGroups() {
	since := time.Now()
	w.await(50*time.Millisecond, func() (amiss error) {
		v := w.newest()
		for _, g := range v.Groups {
			if err := w.mendGroup(g, time.Since(since)); err != nil {
				amiss = err
			}
		}
		if free := v.Unowned(); amiss == nil && !free.IsEmpty() {
			main, _ := mainGroup(v) // a later view may show it without a primary
			n := w.running(main.Primary.Node)
			if n == nil {
				w.t.Fatalf("slots %s have lost their group: %v", free, v)
			}
			return fmt.Errorf("slots %s are free: %v", free, w.adoptUnowned(n, v))
		}
		for _, h := range w.hosts {
			if s := h.node.Load().Status(); s.View < v.Version {
				return fmt.Errorf("%s is at view %d of %d", s.ID, s.View, v.Version)
			}
		}
		return amiss
	})
	w.trace.add("all is well")
}

// adoptUnowned gives a primary the slots that nobody owns. If they were released before the feature
// level had risen, the view does not record where their data ends, and the operator has to decide.
func (w *trial) adoptUnowned(n *kv.Node, v cluster.View) error {
	ctx, free := within(w.t, 5*time.Second), v.Unowned()
	_, err := n.AssignSlots(ctx, free)
	if errors.Is(err, kv.ErrInvalid) && slices.ContainsFunc(v.Former,
		func(f cluster.FormerOwner) bool { return f.End == 0 && f.Slots.Overlaps(free) }) {
		_, err = n.AssignSlots(ctx, free, kv.Adopt())
	}
	return err
}

// mendGroup returns what is amiss with a group, and does what only an operator can do about it.
func (w *trial) mendGroup(g cluster.Group, waited time.Duration) error {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	if p := w.running(g.Primary.Node); p == nil || !p.Status().CanWrite {
		if waited > 5*time.Second || !w.plan.auto && waited > time.Second {
			w.heir = w.heirOf(g)
			for _, m := range g.Members {
				if m.MemberID != g.Primary && w.newest().Groups[g.ID].Epoch == g.Epoch {
					w.takeOver(ctx, w.running(m.Node), g, waited)
				}
			}
		}
		return fmt.Errorf("nobody serves %s", describe(g))
	}
	for _, m := range g.Members {
		s := w.running(m.Node).Status()
		if !m.InSync || s.Group != g.ID || s.Epoch != g.Epoch ||
			s.State != replica.Following && m.MemberID != g.Primary {
			return fmt.Errorf("%s is %v in %s", s.ID, s.State, describe(g))
		}
	}
	switch {
	case len(g.Members) < w.plan.minInSync: // one has given up its first sync
		return fmt.Errorf("%s needs a member: %v", describe(g), w.recruit(ctx, g))
	case len(g.Members) < g.Copies:
		err := w.propose(ctx, cluster.SetCopies{On: g.On(), Copies: len(g.Members)})
		return fmt.Errorf("%s lacks copies: %v", describe(g), err)
	}
	return nil
}

// heirOf is the member that the nemesis has last relied on in a group, or before it was born.
func (w *trial) heirOf(g cluster.Group) cluster.MemberID {
	if m, ok := w.growth.heirs[g.ID]; ok || g.Birth.IsZero() {
		return m
	}
	return w.growth.heirs[g.Birth.From[len(g.Birth.From)-1]]
}

// recruit gives a group a node that no other group needs.
func (w *trial) recruit(ctx context.Context, g cluster.Group) error {
	for _, h := range w.hosts {
		if home, _ := w.newest().GroupOf(nodeID(h.i)); len(home.Members) > w.plan.minInSync {
			_ = w.takeAway(ctx, h)
		}
		if _, member := w.newest().GroupOf(nodeID(h.i)); !member {
			return w.addCopy(ctx, h, g.ID, false)
		}
	}
	// More groups were made than the nodes are enough for.
	return errRisky
}

// finishGrowing ends the clients, and checks all that they wrote.
func (w *trial) finishGrowing() {
	w.splitCalmly()
	w.ending.Store(true)
	w.clients.Wait()
	w.repairGroups()
	w.await(100*time.Millisecond, w.samplesDropped)
	w.await(500*time.Millisecond, w.groupsEqual)
	w.compareGroups()
	if w.t.Failed() {
		return
	}
	w.finishGroups()
	if w.plan.spare {
		must(w.t, w.first().Set(within(w.t, time.Minute), w.growth.spare.keyIn(-1), nil))
	}
}

// finishGroups checks, at rest, all that the clients wrote.
func (w *trial) finishGroups() {
	w.finishCounting()
	w.finishLocking()
	w.finalReads()
	w.listAtRest()
	ctx, sum := within(w.t, time.Minute), 0
	for i := range bankAccounts {
		sum += number(w.atRest(ctx, spreadBank.account(i)))
	}
	if sum != bankTotal {
		w.fail("bank %q holds %d instead of %d", spreadBank, sum, bankTotal)
	}
}

// splitCalmly splits once more in some runs. Whatever the faults have left behind, it succeeds.
// Where the log is long, no watch has a gap. Voters are never calm for certain: they may elect.
func (w *trial) splitCalmly() {
	r, ctx := w.rng(6), within(w.t, time.Minute)
	g := w.someGroup(r)
	p := w.drawSplit(r, g)
	if p.IsZero() || w.plan.raft || w.plan.logBytes < 1<<20 && r.IntN(4) > 0 {
		return
	}
	n := w.someone(r)
	before, err := w.running(g.Primary.Node).Position(ctx)
	must(w.t, err)
	from, err := n.Position(ctx, kv.AllGroups())
	must(w.t, err)
	w.trace.add("a calm split of %v", p)
	w.writeCalm(ctx, n, 1)
	id, err := w.split(ctx, w.running(g.Primary.Node), g, p)
	must(w.t, err)
	w.writeCalm(ctx, n, 2)
	if w.plan.logBytes < 1<<20 {
		return
	}
	heir := w.running(w.newest().Groups[id].Primary.Node)
	for _, err := range heir.Watch(within(w.t, 10*time.Millisecond), []byte("calm-"), before) {
		if errors.Is(err, kv.ErrVersionGone) {
			w.fail("the new group has not kept the log: %v", err)
		}
	}
	w.watchCalm(ctx, n, from)
}

const calmKeys = 6

func (w *trial) writeCalm(ctx context.Context, n *kv.Node, round byte) {
	for i := range calmKeys {
		must(w.t, n.Set(ctx, mainKey("calm", i), []byte{round}))
	}
}

// watchCalm expects both rounds of writeCalm, in their order for each key.
func (w *trial) watchCalm(ctx context.Context, n *kv.Node, from kv.Position) {
	round, left := map[string]byte{}, 2*calmKeys
	for e, err := range n.Watch(ctx, []byte("calm-"), from, kv.AllGroups()) {
		must(w.t, err)
		if round[string(e.Key)]++; e.Deleted || e.Value[0] != round[string(e.Key)] {
			w.fail("change %d of %q is %+v", round[string(e.Key)], e.Key, e)
		}
		if left--; left == 0 {
			return
		}
	}
}

// samplesDropped is a quick look at whether groupsEqual has a chance.
func (w *trial) samplesDropped() error {
	for _, g := range w.newest().Groups {
		for _, l := range w.growth.samples {
			slot := cluster.KeySlot(l.key)
			if id := g.Members[0].Node; !g.Slots.Has(slot) && !lacks(w.running(id), l.key) {
				return fmt.Errorf("%s has not dropped slot %d", id, slot)
			}
		}
	}
	return nil
}

// groupsEqual checks that the members of each group hold the same, and nothing of other groups.
// Together they hold each line with its version, and nothing that was deleted.
func (w *trial) groupsEqual() error {
	all := map[string]entry{}
	for _, g := range w.newest().Groups {
		first := g.Members[0].Node
		want := w.dumpNode(w.running(first))
		for k := range want {
			if slot := cluster.KeySlot([]byte(k)); slot < spareFirst && !g.Slots.Has(slot) {
				return fmt.Errorf("%s has not dropped %q in slot %d", first, k, slot)
			}
		}
		for _, m := range g.Members[1:] {
			if err := differ(want, w.dumpNode(w.running(m.Node))); err != nil {
				return fmt.Errorf("%s and %s differ: %w", first, m.Node, err)
			}
			if a, b := w.running(first).Status().Keys, w.running(m.Node).Status().Keys; a != b {
				return fmt.Errorf("%s counts %d keys, and %s %d", first, a, m.Node, b)
			}
		}
		maps.Copy(all, want)
	}
	for _, l := range append(w.history.ledger.order, w.growth.old...) {
		if got := all[string(l.key)].version; got != l.version {
			w.t.Fatalf("%q was acknowledged at %v, and has version %q", l.key, l.version, got)
		}
	}
	for i := range w.deleted {
		if e, ok := all[string(mainKey("doomed", i))]; ok {
			w.t.Fatalf("%q was deleted, and is back at %v", mainKey("doomed", i), e.version)
		}
	}
	return nil
}

func differ(a, b map[string]entry) error {
	for _, m := range []map[string]entry{a, b} {
		for k := range m {
			if a[k] != b[k] {
				return fmt.Errorf("%q is at %q and at %q", k, a[k].version, b[k].version)
			}
		}
	}
	return nil
}
