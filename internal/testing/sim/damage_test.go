//go:build heavy

package sim

import (
	"context"
	"math/rand/v2"
	"os"
	"path/filepath"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/testing/dircopy"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/replica"
)

// damageDisk kills all nodes now and then, and damages the disk of one. That one is back first.
func (w *trial) damageDisk(n int) {
	r := w.rng(9000 + uint64(n)) // of its own: the other faults stay what they are
	if !w.plan.damage || r.IntN(6) > 0 {
		return
	}
	i := r.IntN(simNodes)
	if p := w.leader(); r.IntN(3) > 0 && p >= 0 {
		i = p
	}
	switch {
	case w.hosts[i].awake() == nil:
	case r.IntN(3) == 0:
		w.putBack(n, i)
	case w.killAll(n, i, "damage", func(dir string) { w.damageFile(r, dir) }):
		w.restart(i)
		time.Sleep(between(r, 0, 4*w.plan.lease))
		w.restartAll()
	}
}

// killAll kills all nodes and changes the directory of node i, if another node has everything.
func (w *trial) killAll(n, i int, what string, change func(dir string)) (changed bool) {
	for j := range w.hosts {
		w.c.CutCoordinator(j, true) // the in-sync set stays as expend finds it
	}
	w.expend(n, i, what, func() {
		for j, h := range w.hosts {
			if h.node.Load() != nil {
				w.bury(j)
			}
		}
		change(w.hosts[i].dir + "-left")
		changed = true
	})
	for j := range w.hosts {
		w.c.CutCoordinator(j, false)
	}
	return changed
}

// damageFile prefers the journal and Badger's write-ahead log: damage there looks like their end.
func (w *trial) damageFile(r *rand.Rand, dir string) {
	logs, err := filepath.Glob(filepath.Join(dir, "store-*", pick(r, "*.journal", "*.mem")))
	must(w.t, err)
	var done testkit.Damage
	if r.IntN(2) == 0 && len(logs) > 0 {
		done, err = testkit.DamageFile(r, pick(r, logs...), pick(r, testkit.DamageWays()...))
	} else {
		done, err = testkit.DamageAny(r, dir)
	}
	must(w.t, err)
	w.trace.add("%v", done)
}

// putBack puts a node's disk back to an earlier state, and lets that node lead if it can. Nothing
// reveals that until a sound member returns, so the clients stay away meanwhile.
func (w *trial) putBack(n, i int) {
	w.healLinks()
	snapshot := filepath.Join(w.t.TempDir(), "snapshot")
	must(w.t, dircopy.Copy(w.hosts[i].dir, snapshot))
	if !w.commitMore(i) {
		return
	}
	if !w.killAll(n, i, "put back", func(dir string) {
		must(w.t, os.RemoveAll(dir))
		must(w.t, os.Rename(snapshot, dir))
	}) {
		return
	}
	w.reopen(i)
	time.Sleep(4 * w.plan.lease)
	for j := range w.hosts {
		if j != i {
			w.reopen(j)
		}
	}
	w.settleDispute()
	for _, h := range w.hosts {
		h.adopt()
	}
}

// commitMore reports whether a write was committed, and all nodes have heard so.
func (w *trial) commitMore(i int) bool {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	var v kv.Version
	if w.c.Node(i).Set(ctx, mainKey("later", 0), nil, kv.WriteVersion(&v)) != nil {
		return false
	}
	for _, h := range w.hosts {
		n := h.awake()
		if n == nil || n.Wait(ctx, func(s kv.Status) bool {
			return s.Commit >= v.LSN() && leadsOrFollows(s)
		}) != nil {
			return false
		}
	}
	time.Sleep(50 * time.Millisecond) // until it is on their disks
	return true
}

// settleDispute is an operator who knows which member has everything. It returns once that member
// leads or follows.
func (w *trial) settleDispute() {
	var heir *kv.Node
	for i := range w.hosts {
		if nodeID(i) == w.heir.Node {
			heir = w.c.Node(i)
		}
	}
	for end := time.Now().Add(repairLimit); time.Now().Before(end); {
		s := heir.Status()
		g := heir.View().Groups[s.Group]
		if s.Epoch == g.Epoch && leadsOrFollows(s) {
			return
		}
		if g.Transition.Disputed() {
			_, err := heir.Failover(within(w.t, 5*time.Second), kv.FailoverOptions{Force: true})
			w.does(-1, "dispute", " of %s; %s is forced: %v", g.Transition.To, s.ID, err)
		} else if g.Transition.Kind == cluster.NoTransition && g.Primary.IsZero() {
			_, _ = heir.Failover(within(w.t, 5*time.Second), kv.FailoverOptions{})
		}
		time.Sleep(50 * time.Millisecond)
	}
	w.t.Fatalf("%s neither leads nor follows: %+v", w.heir.Node, heir.Status())
}

func leadsOrFollows(s kv.Status) bool {
	return s.State == replica.Following || s.State == replica.Primary
}
