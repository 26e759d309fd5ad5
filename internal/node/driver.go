package node

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/insync"
	"github.com/hessonite/kv/internal/node/receiver"
	"github.com/hessonite/kv/internal/node/routing"
	"github.com/hessonite/kv/replica"
)

// driver owns the node's state machine. Its goroutine takes events from a queue, passes each to
// replica.Next, and carries out the actions that this returns, each to its end. When the queue is
// empty, it compares the view with the state, until they agree. Nothing else changes the state.
type driver struct {
	n *Node

	mu     sync.Mutex
	queue  []queued
	wake   chan struct{}
	closed bool

	syncs     atomic.Uint64             // how many had caught up when the store was last reopened
	stepBegan atomic.Pointer[time.Time] // of the step under way, which may wait for the disk

	// Only the driver's goroutine uses the fields below.
	m         replica.Machine
	deferred  []queued // events to present again when the phase has ended
	deadline  *time.Timer
	armed     time.Time // when deadline was started
	joinLimit *time.Timer
	attempt   *receiver.Attempt // the attempt that runs, or nil
	term      *insync.Term
	seal      cluster.Seal
	ownershipKey
	done chan struct{}
}

type queued struct {
	ev    replica.Event
	cause error
	reply chan error // gets the outcome; may be nil
	view  bool       // the event follows from the view alone: reconcile has made it
	final bool       // the cause replaces the one for which the node has failed
}

func newDriver(n *Node) *driver {
	d := &driver{n: n, wake: make(chan struct{}, 1), done: make(chan struct{})}
	d.deadline = time.NewTimer(time.Hour)
	d.deadline.Stop()
	d.joinLimit = time.NewTimer(time.Hour)
	d.joinLimit.Stop()
	return d
}

// post queues an event. It never blocks.
func (d *driver) post(ev replica.Event, cause error) { d.enqueue(queued{ev: ev, cause: cause}) }

func (d *driver) enqueue(q queued) {
	d.mu.Lock()
	if d.closed {
		d.mu.Unlock()
		if q.reply != nil {
			q.reply <- kverr.ErrClosed
		}
		return
	}
	d.queue = append(d.queue, q)
	d.mu.Unlock()
	d.kick()
}

// kick makes the driver compare the view with the state.
func (d *driver) kick() {
	select {
	case d.wake <- struct{}{}:
	default:
	}
}

// do queues an event and waits until it has been carried out, also if it is deferred.
func (d *driver) do(ctx context.Context, ev replica.Event, cause error) error {
	q := queued{ev: ev, cause: cause, reply: make(chan error, 1)}
	d.enqueue(q)
	select {
	case err := <-q.reply:
		return err
	case <-ctx.Done():
		return kverr.Both(kverr.ErrUnconfirmed, ctx.Err())
	}
}

func (d *driver) next() (queued, bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if len(d.queue) == 0 {
		return queued{}, false
	}
	q := d.queue[0]
	d.queue[0] = queued{}
	d.queue = d.queue[1:]
	return q, true
}

func (d *driver) run() {
	defer close(d.done)
	for d.m.State != replica.Closed {
		select {
		case <-d.wake:
		case <-d.deadline.C:
			d.deadlineFired()
		case <-d.joinLimit.C:
			d.joinTimedOut()
		}
		for {
			d.stepBegan.Store(new(time.Now()))
			q, ok := d.next()
			if ok {
				d.take(q)
				continue
			}
			if !d.reconcile() {
				break
			}
		}
		d.stepBegan.Store(nil)
	}
	d.deadline.Stop()
	d.joinLimit.Stop()
	d.mu.Lock()
	d.closed = true
	rest := append(d.queue, d.deferred...)
	d.queue, d.deferred = nil, nil
	d.mu.Unlock()
	for _, q := range rest {
		if q.reply != nil {
			q.reply <- kverr.ErrClosed
		}
	}
}

// take passes one event to the state machine and carries out the actions.
func (d *driver) take(q queued) {
	from := d.m
	if f := d.n.cfg.Hooks.Event; f != nil {
		f(from, q.ev)
	}
	to, actions, err := replica.Next(d.m, q.ev)
	switch {
	case errors.Is(err, replica.ErrDeferred):
		if !q.view { // reconcile looks again when the phase has ended, at what is true then
			d.deferred = append(d.deferred, q)
		}
		return
	case errors.Is(err, replica.ErrStaleEvent):
		d.n.counters.staleEvents.Add(1)
	}
	d.m = to
	for _, a := range actions {
		d.act(a, from, q)
	}
	if to != from {
		d.moved(from, q)
	} else if q.final && to.State == replica.Failed {
		d.publish(q.cause)
	}
	if q.reply != nil {
		q.reply <- err
	}
	if from.Phase == replica.Installing && to.Phase != replica.Installing {
		again := d.deferred
		d.deferred = nil
		for _, q := range again {
			d.take(q)
		}
	}
}

// moved publishes the new state, starts its timers and informs the observers.
func (d *driver) moved(from replica.Machine, q queued) {
	to := d.m
	if q.ev.Kind == replica.Opened || from.State == replica.Opening {
		again := d.deferred
		d.deferred = nil
		defer func() {
			for _, q := range again {
				d.take(q)
			}
		}()
	}
	if to.State != replica.Fenced && to.State != replica.Stale && to.State != replica.Joining {
		d.seal = cluster.Seal{}
	}
	d.publish(q.cause)
	if from.State != to.State || from.Phase != to.Phase || from.Attempt != to.Attempt {
		d.arm()
	}
	if to.State == replica.Joining && from.State != replica.Joining {
		d.n.link.Gained()
		d.joinLimit.Reset(d.n.cfg.SyncPatience)
	} else if to.State != replica.Joining {
		d.joinLimit.Stop()
	}
	t := replica.Transition{From: from, To: to, Event: q.ev, Cause: q.cause, At: time.Now()}
	d.n.counters.moved(from.State, to.State)
	d.n.counters.flaps.note(t)
	d.n.noteChange(t)
	d.n.logTransition(t)
	d.n.observers.publish(t)
}

// arm starts the deadline of the current row in the table of states.
func (d *driver) arm() {
	d.deadline.Stop()
	if t := d.n.cfg.Deadline(d.m); t > 0 {
		if d.m.Phase == replica.Waiting {
			t = max(t, d.n.receiver.Retry.Left())
		}
		d.n.link.Touch()
		d.armed = time.Now()
		d.deadline.Reset(t)
	}
}

// deadlineFired turns the deadline into an event. If the attempt has made progress in the meantime,
// it postpones the deadline instead: the time counts from the last progress.
func (d *driver) deadlineFired() {
	limit := d.n.cfg.Deadline(d.m)
	if limit <= 0 {
		return
	}
	from := d.armed
	switch d.m.Phase {
	case replica.Receiving, replica.CatchingUp, replica.Installing:
		from = d.n.link.LastProgress()
	}
	if d.m.Phase != replica.Waiting {
		limit = d.n.cfg.Stretch(limit)
	}
	if idle := time.Since(from); idle < limit {
		d.deadline.Reset(limit - idle)
		return
	}
	d.take(queued{
		ev: replica.Event{
			Kind: replica.Deadline, Attempt: d.m.Attempt, For: d.m.State, ForPhase: d.m.Phase,
		},
		cause: errDeadline(d.m, limit),
	})
}

// joinTimedOut makes a joining node give up, unless data has arrived within SyncPatience. A node
// whose data may be all that is left of its group does not give up while no primary answers: an
// operator decides which copy counts.
func (d *driver) joinTimedOut() {
	if d.m.State != replica.Joining {
		return
	}
	cfg := d.n.cfg
	// A primary that lives answers at least this often.
	answers := max(cfg.LinkTimeout, cfg.RetryMax+2*cfg.ConnectTimeout)
	_, m, listed := routing.Membership(d.n.coord.View(), d.n.state.Member())
	if listed && m.Unsure && time.Since(d.n.link.LastIO.Load()) >= answers {
		d.joinLimit.Reset(d.n.cfg.SyncPatience)
		return
	}
	if idle := time.Since(d.n.link.LastBytes()); idle < d.n.cfg.SyncPatience {
		d.joinLimit.Reset(d.n.cfg.SyncPatience - idle)
		return
	}
	d.take(queued{
		ev: replica.Event{
			Kind: replica.PatienceOver, Attempt: d.m.Attempt, View: d.n.coord.View().Version,
		},
		cause: errJoinTimeout,
	})
}

// act carries out one action.
func (d *driver) act(a replica.Action, from replica.Machine, q queued) {
	n := d.n
	switch a.Kind {
	case replica.StopAttempt:
		d.stopAttempt(a.Attempt)
	case replica.DropStaging:
		n.receiver.DropStaging()
	case replica.StartAttempt, replica.StartLink:
		// Publish first: nobody may see data arrive in a state that receives none.
		d.publish(q.cause)
		if d.m.Group != from.Group || d.m.Epoch != from.Epoch {
			// Failures with the last primary say nothing about this one.
			n.receiver.Retry.Reset()
		}
		d.startAttempt(a.Attempt, a.Kind == replica.StartLink)
	case replica.Install:
		if d.attempt != nil && d.attempt.Number() == a.Attempt {
			d.attempt.Install()
		}
	case replica.OpenReign:
		d.openTerm()
	case replica.HoldWrites:
		if d.term != nil {
			d.term.Hold()
		}
	case replica.ResumeWrites:
		if d.term != nil {
			d.term.Resume()
		}
	case replica.FenceReign:
		if d.term != nil {
			d.term.Fence()
			d.publish(q.cause) // nobody may find a fenced term in a state that serves
		}
	case replica.CloseReign:
		if d.term != nil {
			d.term.Fence()
			d.term = nil
			d.publish(q.cause) // from here on, no session of the old term can enter
			n.sender.CloseAll()
		}
	case replica.ReleaseLease:
		n.lease.Release(from)
	case replica.DropData:
		if err := n.Operator.dropData(); err != nil {
			d.post(replica.Event{Kind: replica.StorageFault}, err)
		}
	case replica.StartAnew:
		d.startAnew()
	case replica.CountStale:
		// take has counted it
	}
}

func (d *driver) startAttempt(number replica.Attempt, untilUp bool) {
	d.attempt = d.n.receiver.Start(d.m, number, untilUp)
}

func (d *driver) stopAttempt(number replica.Attempt) {
	if d.attempt == nil || d.attempt.Number() != number {
		return
	}
	d.attempt.Stop()
	d.attempt = nil
}

// openTerm starts a term in the machine's epoch, or continues the one that was fenced.
func (d *driver) openTerm() {
	n := d.n
	if d.term != nil && d.term.Group == d.m.Group && d.term.Epoch == d.m.Epoch {
		d.term.Unfence()
		return
	}
	group, ok := n.coord.View().Groups[d.m.Group]
	if !ok || group.Epoch != d.m.Epoch {
		// The view has moved on. The node must not stay Primary without a term, so it becomes
		// Fenced. Then reconcile finds out what the node is now.
		d.post(replica.Event{
			Kind: replica.LeaseLost, Group: d.m.Group, Epoch: d.m.Epoch,
		}, errMovedOn)
		return
	}
	if err := n.beginHistory(group); err != nil {
		d.post(replica.Event{Kind: replica.StorageFault}, kverr.Both(kverr.ErrStorage, err))
		return
	}
	d.term = insync.NewTerm(group, n.state.Member(), n.ring, n.disk != nil, time.Now())
	d.term.RecallAtStart(n.coord.View(), group, n.cfg)
	n.led.Store(d.term)
	n.ring.OpenGate(group.Epoch, group.First)
}

// Causes of transitions, for logs and observers.
var (
	errUnlisted    = errors.New("this node was removed from its group")
	errSealed      = errors.New("a failover of the group has begun")
	errJoinTimeout = errors.New("the first copy of the data made no progress within SyncPatience")
	errMovedOn     = errors.New("the cluster's view has changed meanwhile")
	errResetting   = errors.New("a reset of this node was ordered")
)
