package consensus

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus/internal/membership"
	"github.com/hessonite/kv/cluster/consensus/internal/raftnode"
	"github.com/hessonite/kv/internal/wait"
)

// leadership is the state of this voter while it leads: its controller, and the nodes that wait for
// a lease. Nothing of it outlives the leadership.
type leadership struct {
	c    *Coordinator
	ctx  context.Context
	term uint64        // Raft's term; this state is valid only in it
	from time.Duration // when it began
	// turn holds a token while a command is being decided, so that commands are permitted and
	// decided in the same order.
	turn chan struct{}
	kick chan struct{}

	mu  sync.Mutex // never held across a wait
	ctl *cluster.Controller
	// deciding is the view as it will be if the command that is being decided is committed.
	deciding *cluster.View
	wants    []*want
	waiting  map[*want]bool // whose senders still wait for the answer
	want     chan struct{}
	// knows holds the feature levels that the other voters have reported.
	knows map[string]uint32

	// nextOffer is when offersLead may search again. Only the goroutine of run uses it.
	nextOffer time.Duration

	roll rollCalls
}

// want is a request for a lease that waits for the next tick.
type want struct {
	beat  cluster.Beat
	grant cluster.Grant
	err   error
	done  chan struct{}
}

// lead leads until ctx ends. It first makes sure that this voter knows everything that earlier
// leaders committed.
func (c *Coordinator) lead(ctx context.Context) error {
	term := c.raft().Term()
	if err := c.raft().Sync(); err != nil {
		return fmt.Errorf("barrier: %w", err)
	}
	level, err := c.levelToSet(ctx)
	if err != nil {
		return err
	}
	if err := c.beginGeneration(); err != nil {
		return err
	}
	if err := c.setFirstLevel(term, level); err != nil {
		return err
	}
	if c.raft().Term() != term {
		return fmt.Errorf("%w: term %d is over", errNotLeader, term)
	}
	now := c.clock.Now()
	l := &leadership{c: c, ctx: ctx, term: term, from: now, turn: make(chan struct{}, 1),
		kick: make(chan struct{}, 1), want: make(chan struct{}, 1), knows: map[string]uint32{},
		waiting: map[*want]bool{}, ctl: c.newController(now)}
	c.leading.Store(l)
	defer c.leading.CompareAndSwap(l, nil)
	var wg sync.WaitGroup
	wg.Go(l.grant)
	l.look()
	l.run()
	wg.Wait()
	return nil
}

// beginGeneration draws the cluster's generation, if there is none yet.
func (c *Coordinator) beginGeneration() error {
	if !c.fsm.current().IsZero() {
		return nil
	}
	if err := c.apply(genesisEntry(cluster.ID{}, cluster.NewID())); err != nil {
		return fmt.Errorf("begin the cluster's generation: %w", err)
	}
	return nil
}

// apply commits an entry, and returns its outcome.
func (c *Coordinator) apply(entry []byte) error {
	result, err := c.raft().Apply(entry)
	if err != nil {
		return err
	}
	out, err := result()
	if err != nil {
		return err
	}
	return out.(outcome).err
}

// run calls step whenever something has happened or is due.
func (l *leadership) run() {
	timer := time.NewTimer(time.Hour)
	timer.Stop() // until step says when
	defer timer.Stop()
	for {
		select {
		case <-l.ctx.Done():
			return
		case <-l.kick:
		case <-timer.C:
		}
		if pause, ok := l.step(); ok {
			timer.Reset(pause)
		} else {
			timer.Stop()
		}
	}
}

// step lets the controller look once and proposes the resulting commands. It returns how long run
// can wait, or false if run has to wait only for events.
func (l *leadership) step() (time.Duration, bool) {
	l.mu.Lock()
	now, v := l.c.clock.Now(), l.c.fsm.latest()
	for w := range l.waiting { // a node sends no other heartbeat meanwhile
		l.ctl.Hear(v, w.beat, now)
	}
	cmds, next := l.ctl.Step(v, now)
	lease := l.ctl.Lease()
	l.mu.Unlock()
	if l.c.lacks(membership.Serve) != nil { // no new primary would get a lease either
		cmds, next = nil, now+lease/4
	}
	if len(cmds) > 0 && (l.c.isDeaf() || l.offersLead(v, cmds)) {
		cmds, next = nil, min(next, now+lease/20)
	}
	for _, cmd := range cmds {
		if until := l.from + recoveryTimeout; now < until && l.awaited(v, cmd) {
			next = min(next, until)
			continue
		}
		ctx, cancel := context.WithTimeout(l.ctx, l.c.stepTimeout())
		// A refusal means that the view or the heartbeats have changed since. The next look decides
		// anew.
		if _, err := l.propose(ctx, cmd); errors.Is(err, cluster.ErrAlive) ||
			errors.Is(err, cluster.ErrUnavailable) {
			next = min(next, now+lease/4)
		}
		cancel()
	}
	if next == cluster.Never {
		return 0, false
	}
	return max(next-now, time.Millisecond), true
}

func (l *leadership) look() {
	select {
	case l.kick <- struct{}{}:
	default:
	}
}

// propose checks that a command is permitted, writes it to the log, and returns its outcome.
func (l *leadership) propose(ctx context.Context, cmd cluster.Command) (cluster.View, error) {
	b, err := cluster.EncodeCommand(cmd)
	if err != nil {
		return cluster.View{}, err
	}
	interrupted := l.c.interrupted.Wait()
	select {
	case l.turn <- struct{}{}:
	case <-interrupted:
		return cluster.View{}, errNotLeader
	case <-ctx.Done():
		return cluster.View{}, unavailable(ctx.Err())
	case <-l.ctx.Done():
		return cluster.View{}, errNotLeader
	}
	release := func() {
		l.mu.Lock()
		l.deciding = nil
		l.mu.Unlock()
		<-l.turn
	}
	if err := l.permit(cmd); err != nil {
		release()
		return cluster.View{}, err
	}
	result, err := l.c.raft().Apply(commandEntry(l.term, b))
	if err != nil {
		release()
		return cluster.View{}, errNotLeader
	}
	// The turn lasts until the outcome is known, even if the caller no longer waits for it.
	var response any
	var failed error
	decided := make(chan struct{})
	l.c.wg.Go(func() {
		response, failed = result()
		close(decided)
		if errors.Is(failed, raftnode.ErrLeadershipLost) { // the next leader may commit the command
			<-l.turn
			return
		}
		release()
	})
	select {
	case <-decided:
	case <-interrupted:
		return cluster.View{}, errInterrupted
	case <-ctx.Done():
		return cluster.View{}, unavailable(ctx.Err())
	}
	l.look()
	switch err := failed; {
	case raftnode.NotAppended(err):
		return cluster.View{}, errNotLeader
	case err != nil:
		return cluster.View{}, unavailable(err)
	}
	out := response.(outcome)
	return out.view, out.err
}

// permit asks the controller whether a command is permitted. Commands that the view refuses are
// refused here, without an entry in the log.
func (l *leadership) permit(cmd cluster.Command) error {
	v := l.c.fsm.latest()
	next, err := v.Apply(cmd)
	if err != nil || next.Version == v.Version {
		return err
	}
	if cmd, ok := cmd.(cluster.SetLevel); ok {
		if err := l.permitLevel(cmd.Level); err != nil {
			return err
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.ctl.Permit(v, next, cmd, l.c.clock.Now()); err != nil {
		return err
	}
	l.deciding = &next
	return nil
}

// beat handles a heartbeat. If it asks for a lease, beat waits for the next tick.
func (l *leadership) beat(ctx context.Context, b cluster.Beat) (cluster.Grant, error) {
	if !b.WantLease {
		l.mu.Lock()
		defer l.mu.Unlock()
		defer l.look()
		return l.ctl.Beat(l.c.fsm.latest(), b, l.c.clock.Now())
	}
	l.mu.Lock()
	l.ctl.Hear(l.c.fsm.latest(), b, l.c.clock.Now())
	l.mu.Unlock()
	if err := l.c.lacks(membership.Serve); err != nil {
		return cluster.Grant{}, unavailable(err)
	}
	return l.awaitTick(ctx, b)
}

// awaitTick returns the answer that the next tick gives to a heartbeat.
func (l *leadership) awaitTick(ctx context.Context, b cluster.Beat) (cluster.Grant, error) {
	w, interrupted := &want{beat: b, done: make(chan struct{})}, l.c.interrupted.Wait()
	l.mu.Lock()
	l.wants, l.waiting[w] = append(l.wants, w), true
	l.mu.Unlock()
	defer func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		delete(l.waiting, w)
	}()
	select {
	case l.want <- struct{}{}:
	default:
	}
	select {
	case <-w.done:
		return w.grant, w.err
	case <-interrupted: // the controller may still get the heartbeat, so no other must
		return cluster.Grant{}, errInterrupted
	case <-ctx.Done():
		return cluster.Grant{}, unavailable(ctx.Err())
	case <-l.ctx.Done():
		return cluster.Grant{}, errNotLeader
	}
}

// tick returns the shortest time between two barriers.
func (l *leadership) tick() time.Duration { return max(l.ctl.Lease()/50, time.Millisecond) }

// grant answers the requests for leases. All that arrived before a tick share one barrier or
// roll call of that tick.
func (l *leadership) grant() {
	for {
		select {
		case <-l.want:
		case <-l.ctx.Done():
			return
		}
		next := time.Now().Add(l.tick())
		l.mu.Lock()
		wants := l.wants
		l.wants = nil
		l.mu.Unlock()
		l.answer(wants, l.commitForLeases(wants))
		if wait.Sleep(l.ctx, time.Until(next)) != nil {
			return
		}
	}
}

// answer grants the leases, based on the view that is known after the barrier. No group gets a
// lease while a command is being decided that takes slots from it. That command was permitted
// because no lease was valid, and another group may serve the slots as soon as it is committed.
func (l *leadership) answer(wants []*want, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, w := range wants {
		if err != nil || l.losesSlots(w.beat.Group) {
			w.err = errNotLeader // no lease was promised, and the node asks again
		} else {
			w.grant, w.err = l.ctl.Beat(l.c.fsm.latest(), w.beat, l.c.clock.Now())
		}
		close(w.done)
	}
	l.look()
}

// losesSlots reports whether the command that is being decided takes slots from a group. The caller
// holds mu.
func (l *leadership) losesSlots(id cluster.GroupID) bool {
	if l.deciding == nil {
		return false
	}
	now, next := l.c.fsm.latest().Groups[id].Slots, l.deciding.Groups[id].Slots
	return !now.Minus(next).IsEmpty()
}

func (l *leadership) release(ctx context.Context, b cluster.Beat) error {
	l.mu.Lock()
	err := l.ctl.Release(l.c.fsm.latest(), b, l.c.clock.Now())
	l.mu.Unlock()
	l.look()
	if err == nil && b.Group.IsZero() && l.c.fsm.leaseLimit() > l.c.Lease() {
		// The whole cluster may be closing. One more tick lowers the limit, so that the next start
		// does not wait for leases that nobody holds.
		_, _ = l.awaitTick(ctx, b)
	}
	return err
}

// leaseLeft returns how long the last lease of a group may still last.
func (l *leadership) leaseLeft(ctx context.Context, g cluster.GroupID) (time.Duration, error) {
	// Another leader may have granted a lease since.
	if err := l.c.raft().Barrier(ctx); err != nil {
		return 0, err
	}
	if l.c.raft().Term() != l.term {
		return 0, errNotLeader
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return max(0, l.ctl.LeaseEnd(g)-l.c.clock.Now()), nil
}

func unavailable(err error) error { return fmt.Errorf("%w: %w", cluster.ErrUnavailable, err) }

var (
	errNotLeader   = errors.New("not the leader")
	errInterrupted = unavailable(errors.New("the leader is sick, and cannot go on"))
)
