package node

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/clock"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/insync"
	"github.com/hessonite/kv/internal/sched"
	"github.com/hessonite/kv/internal/wait"
	"github.com/hessonite/kv/replica"
)

// leaseHolder sends heartbeats. While the view names this node as primary, they also ask for the
// lease. leaseHolder tells the state machine when the lease begins and ends. The lease counts from
// just before the node asked for it.
type leaseHolder struct {
	n      *Node
	keeper cluster.Keeper
	wake   chan struct{}

	until atomic.Int64         // end of the lease on the node's clock, in ns; 0: no lease
	now   func() time.Duration // the same clock, read at less cost (see holds)

	mu    sync.Mutex
	epoch cluster.Epoch // of the lease
	group cluster.GroupID
	over  *time.Timer // calls leaseExpired when the lease is over
	// given means that the lease was released since the last heartbeat began. A grant in the answer
	// to that heartbeat does not count.
	given bool
	seq   uint64 // of the last heartbeat or release

	renewed wait.Event    // a lease was granted
	granted atomic.Uint64 // Seq of the heartbeat that got it
}

func newLeaseHolder(n *Node, keeper cluster.Keeper) *leaseHolder {
	k := &leaseHolder{
		n: n, keeper: keeper, wake: make(chan struct{}, 1), now: clock.Recent(n.cfg.Clock),
	}
	// The end of the lease has a timer of its own. In run's loop, a heartbeat without an answer
	// would delay it.
	k.over = time.AfterFunc(time.Hour, k.leaseExpired)
	k.over.Stop()
	return k
}

func (k *leaseHolder) kick() {
	select {
	case k.wake <- struct{}{}:
	default:
	}
}

// valid reports whether the node has the lease at this moment. Check it after the answer to a
// request is known, and before the answer is given.
func (k *leaseHolder) valid() bool {
	u := k.until.Load()
	return u != 0 && int64(k.n.cfg.Clock.Now()) < u
}

// holds is valid at a fraction of the cost, for ordinary reads. It may notice up to clock.RecentFor
// late that the machine was suspended.
func (k *leaseHolder) holds() bool {
	u := k.until.Load()
	return u != 0 && int64(k.now()) < u
}

func (k *leaseHolder) run(ctx context.Context) error {
	defer k.over.Stop()
	every := k.keeper.Lease() / 3
	timer := time.NewTimer(every)
	defer timer.Stop()
	k.kick() // the first heartbeat is sent at once
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-timer.C:
		case <-k.wake:
		}
		// The lease counts from the question, so a slow answer must not put off the next one.
		began := time.Now()
		k.leaseBeat(ctx)
		timer.Reset(max(every-time.Since(began), every/8))
	}
}

// leaseBeat sends one heartbeat and handles the answer.
func (k *leaseHolder) leaseBeat(ctx context.Context) {
	// Take the number before reading the state. A release from here on has a higher number, and
	// then the grant in this heartbeat's answer does not count.
	k.mu.Lock()
	k.given = false
	k.seq++
	b := cluster.Beat{Incarnation: k.n.inc, Seq: k.seq, Answered: k.granted.Load()}
	k.mu.Unlock()
	s := k.n.state.Load()
	b.Node, b.Sealed = k.n.state.Member(), s.Seal
	if !s.Machine.Group.IsZero() {
		b.Group, b.Epoch = s.Machine.Group, s.Machine.Epoch
	}
	switch s.Machine.State {
	case replica.Fenced, replica.Primary, replica.Draining:
		b.WantLease = s.Seal.Transition.IsZero() && k.n.resetting.Load() == nil
	case replica.Opening, replica.Closed:
		return
	}
	from := k.n.cfg.Clock.Now()
	// Only this goroutine extends the lease, so the promise holds until the answer comes.
	b.Unstretched = time.Duration(k.until.Load()) <= from+k.keeper.Lease()
	// Wait for half a lease at most. If one answer is lost, there is time for another heartbeat
	// before the lease is over.
	bctx, cancel := sched.WithTimeout(ctx, max(k.keeper.Lease()/2, 10*time.Millisecond),
		func() time.Duration { return k.n.cfg.Delays().Max() })
	g, err := k.keeper.Beat(bctx, b)
	cancel()
	if err != nil {
		k.n.counters.beatErrors.Add(1)
		return
	}
	if !b.WantLease || g.For <= 0 || g.Epoch != b.Epoch {
		return
	}
	until := from + g.For
	// Read the clock before taking the mutex: simulations stop a node where it reads its clock.
	left := until - k.n.cfg.Clock.Now()
	if left <= 0 {
		return
	}
	k.mu.Lock()
	if k.given {
		k.mu.Unlock()
		return
	}
	k.group, k.epoch = b.Group, g.Epoch
	k.until.Store(int64(until))
	k.over.Reset(left)
	// Post it under the mutex. So when the lease has been released, this event is either in the
	// driver's queue already, or is not posted at all.
	if s.Machine.State == replica.Fenced {
		k.n.drv.post(replica.Event{Kind: replica.LeaseGranted, Group: b.Group, Epoch: g.Epoch}, nil)
	}
	k.mu.Unlock()
	k.n.age.noteLease(k.n)
	k.granted.Store(b.Seq)
	k.renewed.Notify()
}

// renew waits until the lease is granted to a heartbeat that begins from now on. The node calls it
// when it is about to release the lease. A coordinator accepts the release only of a lease that it
// granted itself. If one has just taken over from another, it would ignore the release of the old
// lease, and everybody would have to wait until that lease is over.
//
// renew waits for half a lease at most, or for as long as one proposal may take, if that is less.
// Then it gives up and returns nil. If the reign ends meanwhile, it returns ErrFenced.
func (k *leaseHolder) renew(ctx context.Context, r *insync.Term) error {
	k.mu.Lock()
	after := k.seq
	k.mu.Unlock()
	ctx, cancel := k.n.cfg.WithTimeout(ctx, min(k.keeper.Lease()/2, k.n.cfg.ProposeTimeout))
	defer cancel()
	// A heartbeat may find no coordinator while another one takes over.
	again := time.NewTicker(k.n.cfg.RetryMin)
	defer again.Stop()
	for {
		renewed, moved := k.renewed.Wait(), k.n.state.Moved.Wait()
		if s := k.n.state.Load(); s.Machine.State != replica.Primary || s.Term != r {
			return fmt.Errorf("%w: this node is %v", kverr.ErrFenced, s.Machine.State)
		}
		if k.granted.Load() > after {
			return nil
		}
		k.kick()
		select {
		case <-renewed:
		case <-moved:
		case <-again.C:
		case <-ctx.Done():
			return nil
		}
	}
}

// leaseExpired tells the state machine that the lease is over, unless it was renewed meanwhile.
func (k *leaseHolder) leaseExpired() {
	now := k.n.cfg.Clock.Now()
	k.mu.Lock()
	until := k.until.Load()
	if until == 0 {
		k.mu.Unlock()
		return
	}
	if left := time.Duration(until) - now; left > 0 {
		k.over.Reset(left)
		k.mu.Unlock()
		return
	}
	k.until.Store(0)
	group, epoch := k.group, k.epoch
	k.mu.Unlock()
	k.n.drv.post(replica.Event{Kind: replica.LeaseLost, Group: group, Epoch: epoch}, errLeaseOver)
}

// release gives up the lease of the machine's reign. From its first line on, the node does not rely
// on the lease any more.
func (k *leaseHolder) release(m replica.Machine) {
	k.until.Store(0)
	k.mu.Lock()
	k.until.Store(0) // again: the answer to a heartbeat may have set it meanwhile
	k.given = true
	k.over.Stop()
	k.seq++
	b := cluster.Beat{
		Node: k.n.state.Member(), Incarnation: k.n.inc, Group: m.Group, Epoch: m.Epoch, Seq: k.seq,
		Answered: k.granted.Load(),
	}
	k.mu.Unlock()
	k.n.tasks.Go(func(ctx context.Context) {
		ctx, cancel := k.n.cfg.WithTimeout(ctx, k.keeper.Lease())
		defer cancel()
		// If the message is lost, the lease ends by itself.
		_ = k.keeper.Release(ctx, b)
	})
}

// goodbye reports that the node is closing and sends no more heartbeats.
func (k *leaseHolder) goodbye(ctx context.Context) {
	k.until.Store(0)
	ctx, cancel := k.n.cfg.WithTimeout(ctx, k.keeper.Lease())
	defer cancel()
	k.mu.Lock()
	k.seq++
	b := cluster.Beat{Node: k.n.state.Member(), Incarnation: k.n.inc, Seq: k.seq}
	k.mu.Unlock()
	_ = k.keeper.Release(ctx, b)
}

// hasLease reports whether a reign has a lease at this moment. That the lease is valid is not
// enough: it may be that of a later reign of this node.
func (n *Node) hasLease(r *insync.Term) bool { return n.lease.valid() && !r.Fenced.Load() }
