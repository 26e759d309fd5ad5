//go:build heavy

package txnsim

import (
	"slices"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/kvtest"
)

const rounds = 8 // each has one fault

// torment runs the rounds, and then ends all faults.
func (w *world) torment() {
	faults := []func(sighting){w.cutLink, w.cutLink, w.slowLink, w.partition, w.isolate,
		w.freezeView, w.cancelCaller, w.killCaller, w.killCaller, w.killTarget, w.killTarget,
		w.strand, w.split, w.move, w.handOver}
	if w.fleet != nil {
		faults = w.hostFaults()
	}
	steps := []step{stepPrepare, stepPrepare, stepCommit, stepCommit, stepResolve, stepCheck,
		stepRead, stepPage, stepWrite, stepLock, stepAdopt}
	if w.whole { // the steps of local runs
		steps = []step{stepWrite, stepWrite, stepWrite, stepAdopt, stepAdopt, stepLockAhead}
	}
	for round := range rounds {
		w.launch(3)
		at, fault := pick(w.r, steps...), pick(w.r, faults...)
		if round == 1 && w.added() < len(w.hosts) { // early, so that faults hit the moves
			fault = w.operate
		} else if round < 3 && !w.whole && w.fleet == nil && len(w.view().Groups) == 1 {
			fault = w.split
		} else if round%4 == 3 { // so that every seed has a chance to leave intents behind
			at = pick(w.r, stepPrepare, stepCommit)
			if w.whole {
				at = stepWrite
			}
			fault = pick(w.r, w.killCaller, w.abandon, w.strand)
		}
		fault(w.ambush(at))
		w.launch(1)
		w.schedule.Pass(pick(w.r, 10*maxDelay, 30*maxDelay, 2*w.lease))
	}
	w.schedule.Finish()
	w.note("all faults have ended")
}

// ambush waits for a step of the protocol. It returns while the request is on its way, or while its
// answer is, or a little later. If the step does not come, any link will do.
func (w *world) ambush(wanted step) sighting {
	defer w.tap.clear()
	seen := make(chan sighting, 1)
	late := time.Now().Add(20 * maxDelay)
	w.tap.on(func(s sighting) bool { return s.step == wanted || time.Now().After(late) },
		func(s sighting) { seen <- s })
	nodes := w.r.Perm(w.added())
	s := sighting{from: nodes[0], to: nodes[1]}
	select {
	case s = <-seen:
	case <-time.After(30 * maxDelay):
	}
	d := w.delays[[2]int{s.from, s.to}]
	time.Sleep(pick(w.r, d/2, d+time.Microsecond, between(w.r, d, d+3*maxDelay)))
	w.note("step %d from %s to %s", s.step, nodeID(s.from), nodeID(s.to))
	return s
}

// lasts notes a fault that ends after a while: before a lease is over, or after it, or after an
// intent has begun to ask its home.
func (w *world) lasts(what string, nodes []int, end func()) {
	d := pick(w.r, between(w.r, 0, w.lease/2), between(w.r, w.lease, 2*w.lease), 5*w.lease)
	w.does(what, nodes...)
	if w.fleet != nil {
		w.fleet.Unwell(d)
	}
	w.schedule.After(d, func() {
		w.note("end of: %s", what)
		end()
	})
}

func (w *world) does(what string, nodes ...int) {
	w.total.Add("faults: " + what)
	for _, i := range nodes {
		what += " " + kvtest.ID(i)
	}
	w.note("%s", what)
}

func (w *world) healLink(i, j int) {
	w.net.HealLink(nodeID(i), nodeID(j))
	w.net.Delay(nodeID(i), nodeID(j), w.delays[[2]int{i, j}])
}

func (w *world) healLinks() {
	w.net.Heal()
	for i := range w.hosts {
		for j := range i {
			w.healLink(i, j)
		}
	}
}

// cutLink loses a request or its answer.
func (w *world) cutLink(s sighting) {
	w.does("cut link", s.from, s.to)
	w.net.Cut(nodeID(s.from), nodeID(s.to))
}

// slowLink delays the link of a request, or another one of its primary.
func (w *world) slowLink(s sighting) {
	other := pick(w.r, s.from, (s.to+1+w.r.IntN(len(w.hosts)-1))%len(w.hosts))
	w.net.Delay(nodeID(other), nodeID(s.to), between(w.r, 3*maxDelay, 20*maxDelay))
	w.lasts("slow link", []int{other, s.to}, func() { w.healLink(other, s.to) })
}

// partition holds back requests or answers. They arrive late, unless the link is cut first.
func (w *world) partition(s sighting) {
	if w.r.IntN(2) == 0 {
		s.from, s.to = s.to, s.from
	}
	w.net.Partition(nodeID(s.from), nodeID(s.to))
	w.lasts("partition", []int{s.from, s.to}, func() { w.healLink(s.from, s.to) })
}

// isolate cuts a primary off from the coordinator, and from all nodes but the caller.
func (w *world) isolate(s sighting) {
	w.c.CutCoordinator(s.to, true)
	for i := range w.hosts {
		if i != s.to && i != s.from {
			w.net.Hang(nodeID(s.to), nodeID(i))
		}
	}
	w.lasts("isolate", []int{s.to}, func() {
		w.c.CutCoordinator(s.to, false)
		for i := range w.hosts {
			if i != s.to {
				w.healLink(s.to, i)
			}
		}
	})
}

// strand keeps what a primary appends from its replicas, and then kills it. Meanwhile it has its
// lease, and its timers may act on what the failover will undo.
func (w *world) strand(s sighting) {
	replicas := w.replicasOf(s.to)
	if len(replicas) == 0 {
		w.abandon(s)
		return
	}
	if w.does("strand", s.to); s.step == stepCommit {
		w.cancelCaller(s) // or it would repeat its commit at the next primary
	}
	for _, i := range replicas {
		w.net.Partition(nodeID(s.to), nodeID(i))
	}
	w.schedule.Pass(pick(w.r, 10*maxDelay, 5*w.lease, 5*w.lease))
	w.killTarget(s)
	for _, i := range replicas {
		w.healLink(s.to, i)
	}
}

// replicasOf returns the other hosts that have a replica in sync of a group that host i leads.
func (w *world) replicasOf(i int) (hosts []int) {
	for _, g := range w.view().Groups {
		if g.Primary.Node.Host() == kvtest.ID(i) {
			for _, id := range w.replicas(g) {
				hosts = append(hosts, indexOf(cluster.NodeID(id)))
			}
		}
	}
	return slices.DeleteFunc(hosts, func(j int) bool { return j == i })
}

// freezeView lets a caller go on with an old view, and has an operator change the cluster.
func (w *world) freezeView(s sighting) {
	v := w.c.Coordinator.View()
	for i := range w.hosts {
		if _, member := v.GroupOf(nodeID(i)); !member {
			s.from = i
		}
	}
	w.c.CutCoordinator(s.from, true)
	w.lasts("old view", []int{s.from}, func() { w.c.CutCoordinator(s.from, false) })
	pick(w.r, w.split, w.handOver)(s)
}

func (w *world) cancelCaller(s sighting) {
	w.does("cancel calls", s.from)
	w.hosts[s.from].Load().cancelCalls()
}

// abandon cancels a call, and loses its request or the answer.
func (w *world) abandon(s sighting) {
	w.cancelCaller(s)
	w.cutLink(s)
}

func (w *world) killCaller(s sighting) { w.kill(s, s.from) }
func (w *world) killTarget(s sighting) { w.kill(s, s.to) }

// kill kills a node, and starts it again later. If that would lose data, it cuts a link instead.
func (w *world) kill(s sighting, i int) {
	if w.fleet != nil {
		w.fleet.Crash(w.r, i)
		return
	}
	if w.hosts[i].Load().dead.Load() || !w.condemn(i) {
		w.cutLink(s)
		return
	}
	w.c.Kill(i)
	w.lasts("kill", []int{i}, func() {
		w.c.Restart(i)
		w.adopt(i)
	})
}

// condemn marks a node as dead, unless it may have the last copy of something.
func (w *world) condemn(i int) bool {
	w.c.CutCoordinator(i, true) // from now on it takes nobody out of the in-sync set
	time.Sleep(time.Nanosecond)
	w.danger.Lock()
	defer w.danger.Unlock()
	g, member := w.c.Coordinator.View().GroupOf(nodeID(i))
	goes := func(id cluster.NodeID) bool { return slices.Contains(g.Splitting.To, id) }
	spare := w.disk || !member || g.Transition.Kind == cluster.NoTransition &&
		slices.ContainsFunc(g.InSync(), func(m cluster.MemberID) bool {
			return m.Node != nodeID(i) && goes(m.Node) == goes(nodeID(i)) && w.isAlive(m)
		})
	if w.hosts[i].Load().dead.Store(spare); !spare {
		w.c.CutCoordinator(i, false)
	}
	return spare
}

// isAlive reports whether a member runs, and still has its store.
func (w *world) isAlive(m cluster.MemberID) bool {
	if m.IsZero() {
		return false
	}
	p := w.hosts[indexOf(m.Node)].Load()
	return !p.dead.Load() && p.Status().StoreID == m.Store
}
