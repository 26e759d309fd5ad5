package kvbalance

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/clock/sched"
	"github.com/hessonite/kv/internal/wait"
	"github.com/hessonite/kv/replica"
)

const (
	askTimeout = 2 * time.Second
	awayAfter  = 3 * time.Second // one lost answer withdraws no move
	starvedFor = time.Minute     // after its load, a host gets no group to lead for so long
)

// Measure returns the report of a host that has these nodes, and space for so many more bytes.
func Measure(nodes []*kv.Node, room int64) Report {
	r := Report{Room: room, Holds: map[cluster.NodeID]cluster.GroupID{}}
	for _, n := range nodes {
		r.add(n, n.View())
	}
	return r
}

func (r *Report) add(n *kv.Node, v cluster.View) {
	s := n.Status()
	id := cluster.NodeID(s.ID)
	g, member := v.GroupOf(id)
	if s.DiskFull {
		r.Room = 0
	}
	if !member && hasData(s) {
		r.Holds[id] = dataOf(v, s)
	}
	if m, _ := g.Member(id); !m.InSync {
		if hasData(s) && errors.Is(s.Sync.Err, kv.ErrFull) {
			r.Cramped = append(r.Cramped, id)
		}
		return
	}
	bytes := n.ShardBytes()
	for shard := range g.Slots.Shards() {
		r.Sizes[shard], bytes[shard] = max(r.Sizes[shard], bytes[shard]), 0
	}
	if g.Primary.Node != id {
		return
	}
	for shard := range v.Unowned().Shards() {
		bytes[shard] = 0 // released slots keep their data
	}
	if slices.Max(bytes[:]) > 0 {
		r.Dropping = append(r.Dropping, g.ID)
	}
}

// hasData reports whether a node may hold entries. The count of a failed store proves nothing.
func hasData(s kv.Status) bool {
	return s.Keys > 0 || s.State == replica.Failed && !s.Holds.IsZero()
}

// recoveryEpochs is what consensus.Recover adds to the epoch of each group.
const recoveryEpochs = 1 << 32

// dataOf returns the group that the data of a node outside all groups is a copy of. Data from
// before a recovery is of none: the view may have lost the move that brought it here, and then it
// has writes that the group lacks.
func dataOf(v cluster.View, s kv.Status) cluster.GroupID {
	recovered := s.HoldsEpoch/recoveryEpochs < v.Groups[s.Holds].Epoch/recoveryEpochs
	if recovered && v.Placement.Copies != 0 {
		return cluster.GroupID{}
	}
	return s.Holds
}

// roll keeps what the hosts have answered.
type roll struct {
	mu      sync.Mutex
	answers map[string]answer
	calling sync.Map // the hosts to which a call of callRoll is under way
}

type answer struct {
	Report
	heard  bool
	silent time.Time     // when the first of the calls failed that have all failed since
	missed time.Duration // from then to the last of them; time in which nobody asked is no absence
}

// ask calls hosts, all at once, and reports whether all have answered.
func (r *runner) ask(ctx context.Context, hosts []string) bool {
	failed := make([]bool, len(hosts))
	var wg sync.WaitGroup
	for i, id := range hosts {
		wg.Go(func() { failed[i] = r.call(ctx, id) != nil })
	}
	wg.Wait()
	return !slices.Contains(failed, true)
}

// call asks one host. It waits longer only if that host or this one is starved.
func (r *runner) call(ctx context.Context, id string) error {
	delay := cluster.DelaysOf(r.Coordinator).With(cluster.NodeID(id))
	ctx, cancel := context.WithTimeout(ctx, sched.Stretch(askTimeout, delay))
	defer cancel()
	report, err := r.local.Ask(ctx, id)
	r.roll.note(id, report, err)
	return err
}

// callAll is one round of callRoll. A call to a starved host may outlast it, in calls. The next
// round must not wait for that, because the rounds also show which of the other links are bad.
func (r *runner) callAll(ctx context.Context, hosts []string, calls *sync.WaitGroup) {
	ended, open := make(chan struct{}, len(hosts)), 0
	for _, id := range hosts {
		if _, busy := r.roll.calling.LoadOrStore(id, true); !busy {
			open++
			calls.Go(func() {
				_ = r.call(ctx, id) // the roll has the outcome
				r.roll.calling.Delete(id)
				ended <- struct{}{}
			})
		}
	}
	for late := time.After(askTimeout + rollStall); open > 0; open-- {
		select {
		case <-ended:
		case <-late:
			return
		}
	}
}

func (r *roll) note(id string, report Report, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch a := r.answers[id]; {
	case err == nil:
		r.answers[id] = answer{Report: report, heard: true}
	case a.silent.IsZero():
		a.silent = time.Now()
		r.answers[id] = a
	default:
		a.missed = time.Since(a.silent)
		r.answers[id] = a
	}
}

// callRoll asks all hosts again and again, and wakes the runner after each round.
func (r *runner) callRoll(ctx context.Context) {
	var pace rollPace
	var calls sync.WaitGroup
	defer calls.Wait()
	for {
		began := time.Now()
		v := r.Coordinator.View()
		ids := slices.AppendSeq(slices.Clone(r.Peers), maps.Keys(v.Hosts))
		slices.Sort(ids)
		ids = slices.Compact(ids)
		if v.Version > 0 {
			r.callAll(ctx, ids, &calls)
		}
		r.roll.mu.Lock()
		maps.DeleteFunc(r.roll.answers,
			func(id string, _ answer) bool { return !slices.Contains(ids, id) })
		r.roll.mu.Unlock()
		signal(r.wake)
		if wait.SleepOrWake(ctx, pace.pauseAfter(began, len(ids)), r.newHost) != nil {
			return
		}
	}
}

// inputs returns what Plan needs beside the view.
func (r *runner) inputs(v cluster.View) (Hosts, Sizes) {
	hosts, sizes := Hosts{}, Sizes{}
	for _, id := range r.Peers {
		hosts[id] = Host{Peer: true, Away: true}
	}
	r.roll.mu.Lock()
	answers := maps.Clone(r.roll.answers)
	r.roll.mu.Unlock()
	for id, a := range answers {
		h := Host{Report: a.Report, Peer: hosts[id].Peer, Gone: a.missed >= r.GoneAfter}
		if h.Away = !a.heard || h.Gone || a.missed >= awayAfter; !h.Away {
			for s, bytes := range a.Sizes {
				sizes[s] = max(sizes[s], bytes)
			}
		}
		h.Hung = a.Stall >= r.GoneAfter
		h.Starved, h.Unsteady = r.starved(id), r.returns.unsteady(id, h, time.Now())
		hosts[id] = h
	}
	me := hosts[r.ID]
	me.Holds, me.Away = r.holds(v), !answers[r.ID].heard || me.Away
	hosts[r.ID] = me
	return hosts, sizes
}

// starved reports whether a host has lately stood out as starved from this one.
func (r *runner) starved(id string) bool {
	if d := cluster.DelaysOf(r.Coordinator); sched.StandsOut(d.Hosts[id], d.Own) {
		r.starvedAt[id] = time.Now()
	} else if time.Since(r.starvedAt[id]) >= starvedFor {
		delete(r.starvedAt, id)
	}
	return !r.starvedAt[id].IsZero()
}

// holds is Report.Holds of this host, fresh and by the view that is planned on. Data is dropped by
// no other report.
func (r *runner) holds(v cluster.View) map[cluster.NodeID]cluster.GroupID {
	out := map[cluster.NodeID]cluster.GroupID{}
	for id, s := range r.status {
		if _, member := v.GroupOf(id); !member && hasData(s) {
			out[id] = dataOf(v, s)
		}
	}
	return out
}
