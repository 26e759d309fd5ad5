package kvbalance

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/clock/sched"
	"github.com/hessonite/kv/internal/wait"
)

const (
	defaultGoneAfter = 10 * time.Minute
	stepTimeout      = 15 * time.Second
	roundGap         = 20 * time.Millisecond // views come in bursts
	retryMin         = 50 * time.Millisecond
	retryMax         = 10 * time.Second
)

// Run takes the steps of one host until ctx ends, and then returns nil. Every host that may hold
// copies calls it, once. Wrong options match kv.ErrInvalid. A step that fails is planned again.
//
// Until the view has a Placement, the peers found the cluster by their Options: one group, or with
// Spread one for each peer. Run enters the host in the view and follows Plan.
func Run(ctx context.Context, l Local, o Options) error {
	if err := o.check(l); err != nil {
		return err
	}
	o.GoneAfter = cmp.Or(o.GoneAfter, defaultGoneAfter)
	if o.Logger == nil {
		o.Logger = hclog.NewNullLogger()
	}
	r := &runner{
		Options: o, local: l, roll: roll{answers: map[string]answer{}},
		wake: make(chan struct{}, 1), newHost: make(chan struct{}, 1),
		failures: map[string]failure{}, starvedAt: map[string]time.Time{}, returns: returns{},
	}
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() { r.callRoll(ctx) })
	wg.Go(func() { r.watch(ctx) })
	for ok := true; ok; ok = wait.SleepOrWake(ctx, r.rest, r.wake) == nil {
		r.round(ctx)
		_ = wait.Sleep(ctx, roundGap)
	}
	return nil
}

// runner is the state of Run. Only roll and the channels are shared between its goroutines.
type runner struct {
	Options
	local         Local
	roll          roll
	wake, newHost chan struct{}

	began    time.Time // when the view first knew this process
	failures map[string]failure
	idle     map[cluster.NodeID]time.Time // since when nodes have had no use
	health   health
	// starvedAt is when hosts last stood out as starved.
	starvedAt map[string]time.Time
	returns   returns
	// sickSince is since when a sickness has held up the move of a group.
	sickSince map[cluster.GroupID]time.Time

	// Of the present round.
	nodes  map[cluster.NodeID]*kv.Node
	status map[cluster.NodeID]kv.Status
	errs   []error
	rest   time.Duration // the longest pause before the next one
}

// failure holds a step back that has failed.
type failure struct {
	err   error
	pause time.Duration
	until time.Time
}

func (r *runner) watch(ctx context.Context) {
	hosts := 0
	for v := range r.Coordinator.Watch(ctx) {
		if len(v.Hosts) > hosts {
			signal(r.newHost)
		}
		hosts = len(v.Hosts)
		signal(r.wake)
	}
}

// round plans on the present view, and takes steps until one of them has changed something.
func (r *runner) round(ctx context.Context) {
	v := r.Coordinator.View()
	r.nodes = map[cluster.NodeID]*kv.Node{}
	r.errs = nil
	r.rest = retryMax
	r.status = map[cluster.NodeID]kv.Status{}
	for _, n := range r.local.Nodes() {
		s := n.Status()
		r.nodes[cluster.NodeID(s.ID)], r.status[cluster.NodeID(s.ID)] = n, s
	}
	// A view that does not know this process may be far out of date.
	first, open := r.status[cluster.NodeID(r.ID)]
	if !open || v.Nodes[cluster.NodeID(r.ID)].Incarnation != first.Incarnation {
		return
	}
	if r.began.IsZero() {
		r.began = time.Now()
	}
	maps.DeleteFunc(r.failures,
		func(_ string, f failure) bool { return time.Since(f.until) > retryMax+stepTimeout })
	hosts, sizes := r.inputs(v)
	steps := r.awaitRecovery(Plan(v, hosts, sizes))
	if r.enlist(ctx, v) || r.tendNodes(ctx, v) || r.bootstrap(ctx, v) ||
		r.takeOne(ctx, v, hosts, steps) {
		r.rest = retryMin // most steps bring a new view before that
	}
	if r.Observe != nil && ctx.Err() == nil {
		r.Observe(steps, errors.Join(r.errs...))
	}
}

// try calls do, unless that has failed a moment ago. It reports whether the round is over, because
// do has succeeded or the view has moved on.
func (r *runner) try(ctx context.Context, what, why string, do func(context.Context) error) bool {
	f, before := r.failures[what], r.Coordinator.View().Version
	if !time.Now().Before(f.until) {
		call, cancel := context.WithTimeout(ctx, stretch(r.Coordinator, stepTimeout))
		err := do(call)
		cancel()
		if err == nil {
			r.Logger.Info("placement step taken", "step", what, "reason", why)
			delete(r.failures, what)
		}
		if err == nil || ctx.Err() != nil || errors.Is(err, cluster.ErrStaleCommand) {
			return true
		}
		f.err, f.pause = fmt.Errorf("%s: %w", what, err), wait.Double(f.pause, retryMin, retryMax)
		f.until = time.Now().Add(f.pause)
		r.failures[what] = f
		if f.pause > time.Second { // a race with another host is over by then
			r.Logger.Warn("placement step fails", "step", what, "reason", why, "error", err)
		}
	}
	r.errs, r.rest = append(r.errs, f.err), min(r.rest, max(retryMin, time.Until(f.until)))
	return r.Coordinator.View().Version != before
}

// decide tries to have a command decided.
func (r *runner) decide(ctx context.Context, c cluster.Command, why string) bool {
	return r.try(ctx, c.Name(), why, func(ctx context.Context) error { return r.propose(ctx, c) })
}

func (r *runner) propose(ctx context.Context, c cluster.Command) error {
	_, err := r.Coordinator.Propose(ctx, c)
	return err
}

// stretch lengthens a time-out while a host is starved. Such a host is slow, not gone.
func stretch(c cluster.Coordinator, d time.Duration) time.Duration {
	return sched.Stretch(d, cluster.DelaysOf(c).Max())
}

func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
