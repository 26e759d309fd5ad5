package lease

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/clock"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/config"
	"github.com/hessonite/kv/internal/node/insync"
	"github.com/hessonite/kv/internal/node/state"
	"github.com/hessonite/kv/internal/wait"
	"github.com/hessonite/kv/replica"
)

// ErrOver is the cause of a lease that has run out.
var ErrOver = errors.New("the lease was not renewed in time")

// Env is what a Holder needs of its node.
type Env struct {
	Config *config.Config
	State  *state.Shared
	Tasks  *wait.Tasks
	// Post gives the state machine an event. It must not wait.
	Post func(replica.Event, error)
	// Resetting reports whether a reset was ordered. The node wants no lease then.
	Resetting func() bool
	// Resigning reports whether this primary asks to be replaced, and the view does not say so yet.
	// It sends no heartbeat then. Over a bad link, heartbeats might get through and keep it in its
	// role, while its request does not.
	Resigning func() bool
	// Granted is called after each grant.
	Granted func()
}

// Holder sends heartbeats. While the view names this node as primary, they also ask for the
// lease. Holder tells the state machine when the lease begins and ends. The lease counts from
// just before the node asked for it.
type Holder struct {
	env  Env
	cfg  *config.Config
	wake chan struct{}

	until atomic.Int64         // end of the lease on the node's clock, in ns; 0: no lease
	now   func() time.Duration // the same clock, read at less cost (see Holds)

	mu    sync.Mutex
	epoch cluster.Epoch // of the lease
	group cluster.GroupID
	over  *time.Timer // calls expired when the lease is over
	// given means that the lease was released since the last heartbeat began. A grant in the answer
	// to that heartbeat does not count.
	given bool
	seq   uint64 // of the last heartbeat or release

	Renewed wait.Event    // a lease was granted
	granted atomic.Uint64 // Seq of the heartbeat that got it

	SendEarly atomic.Bool // as the last grant has said
	renewals  renewals
	logEnd    cluster.LSN // when the last lease that was granted was asked for; only Run uses it
	// length is that of the last lease that was granted. It is below the node's own Options.Lease
	// while a rolling restart changes that. Only Run uses it.
	length time.Duration
}

// New returns a holder without a lease. It sends no heartbeat before Run.
func New(env Env) *Holder {
	k := &Holder{
		env: env, cfg: env.Config, wake: make(chan struct{}, 1),
		now: clock.Recent(env.Config.Clock),
	}
	// The end of the lease has a timer of its own. In Run's loop, a heartbeat without an answer
	// would delay it.
	k.over = time.AfterFunc(time.Hour, k.expired)
	k.over.Stop()
	return k
}

// Kick asks for a heartbeat now.
func (k *Holder) Kick() {
	select {
	case k.wake <- struct{}{}:
	default:
	}
}

// Valid reports whether the node has the lease at this moment. Check it after the answer to a
// request is known, and before the answer is given.
func (k *Holder) Valid() bool {
	u := k.until.Load()
	return u != 0 && int64(k.cfg.Clock.Now()) < u
}

// Holds is Valid at a fraction of the cost, for ordinary reads. It may notice up to clock.RecentFor
// late that the machine was suspended.
func (k *Holder) Holds() bool {
	u := k.until.Load()
	return u != 0 && int64(k.now()) < u
}

// Run sends three heartbeats in each lease, until ctx ends.
func (k *Holder) Run(ctx context.Context) error {
	defer k.over.Stop()
	timer := time.NewTimer(k.cfg.Lease() / 3)
	defer timer.Stop()
	k.Kick() // the first heartbeat is sent at once
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-timer.C:
		case <-k.wake:
		}
		// The lease counts from the question, so a slow answer must not put off the next one.
		began := time.Now()
		k.beat(ctx)
		every := min(k.cfg.Lease(), cmp.Or(k.length, k.cfg.Lease())) / 3
		timer.Reset(max(every-time.Since(began), every/8))
	}
}

// beat sends one heartbeat and handles the answer.
func (k *Holder) beat(ctx context.Context) {
	if k.env.Resigning() {
		return
	}
	// Take the number before reading the state. A release from here on has a higher number, and
	// then the grant in this heartbeat's answer does not count.
	k.mu.Lock()
	k.given = false
	k.seq++
	b := cluster.Beat{Incarnation: k.cfg.Incarnation, Seq: k.seq, Answered: k.granted.Load()}
	k.mu.Unlock()
	s := k.env.State.Load()
	b.Node, b.Sealed = k.env.State.Member(), s.Seal
	if !s.Machine.Group.IsZero() {
		b.Group, b.Epoch = s.Machine.Group, s.Machine.Epoch
	}
	b.Transition = k.cfg.Coordinator.View().Groups[b.Group].Transition.ID
	switch s.Machine.State {
	case replica.Fenced, replica.Primary, replica.Draining:
		b.WantLease = s.Seal.Transition.IsZero() && !k.env.Resetting()
	case replica.Opening, replica.Closed:
		return
	}
	var logEnd cluster.LSN
	if b.WantLease && s.Term != nil {
		logEnd = s.Term.Log.Last()
		b.Idle = s.Machine.State == replica.Primary && logEnd == k.logEnd
	}
	from := k.cfg.Clock.Now()
	// Only this goroutine extends the lease, so the promise holds until the answer comes. A leader
	// of v0.6 takes it to mean Options.Lease, which may be the shorter of the two.
	b.Unstretched = time.Duration(k.until.Load()) <= from+min(k.cfg.Lease(), cluster.MaxUnstretched)
	g, err := k.ask(ctx, b)
	if err != nil {
		return
	}
	if !b.WantLease || g.For <= 0 || g.Epoch != b.Epoch {
		return
	}
	k.logEnd, k.length = logEnd, g.For
	until := from + g.For
	// Read the clock before taking the mutex: simulations stop a node where it reads its clock.
	left := until - k.cfg.Clock.Now()
	if left <= 0 {
		return
	}
	k.mu.Lock()
	if k.given {
		k.mu.Unlock()
		return
	}
	k.group, k.epoch = b.Group, g.Epoch
	k.SendEarly.Store(g.SendEarly)
	k.until.Store(int64(until))
	k.over.Reset(left)
	// Post it under the mutex. So when the lease has been released, this event is either in the
	// driver's queue already, or is not posted at all.
	if s.Machine.State == replica.Fenced {
		k.env.Post(replica.Event{Kind: replica.LeaseGranted, Group: b.Group, Epoch: g.Epoch}, nil)
	}
	k.mu.Unlock()
	k.env.Granted()
	k.granted.Store(b.Seq)
	k.Renewed.Notify()
}

// Renew waits until the lease is granted to a heartbeat that begins from now on. The node calls it
// when it is about to release the lease. A coordinator accepts the release only of a lease that it
// granted itself. If one has just taken over from another, it would ignore the release of the old
// lease, and everybody would have to wait until that lease is over.
//
// Renew waits for half a lease at most, or for as long as one proposal may take, if that is less.
// Then it gives up and returns nil. If the term ends meanwhile, it returns ErrFenced.
func (k *Holder) Renew(ctx context.Context, r *insync.Term) error {
	k.mu.Lock()
	after := k.seq
	k.mu.Unlock()
	ctx, cancel := k.cfg.WithTimeout(ctx, min(k.cfg.Lease()/2, k.cfg.ProposeTimeout))
	defer cancel()
	// A heartbeat may find no coordinator while another one takes over.
	again := time.NewTicker(k.cfg.RetryMin)
	defer again.Stop()
	for {
		renewed, moved := k.Renewed.Wait(), k.env.State.Moved.Wait()
		if s := k.env.State.Load(); s.Machine.State != replica.Primary || s.Term != r {
			return fmt.Errorf("%w: this node is %v", kverr.ErrFenced, s.Machine.State)
		}
		if k.granted.Load() > after {
			return nil
		}
		k.Kick()
		select {
		case <-renewed:
		case <-moved:
		case <-again.C:
		case <-ctx.Done():
			return nil
		}
	}
}

// expired tells the state machine that the lease is over, unless it was renewed meanwhile.
func (k *Holder) expired() {
	now := k.cfg.Clock.Now()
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
	k.env.Post(replica.Event{Kind: replica.LeaseLost, Group: group, Epoch: epoch}, ErrOver)
}

// Release gives up the lease of the machine's term. From its first line on, the node does not rely
// on the lease any more.
func (k *Holder) Release(m replica.Machine) {
	k.until.Store(0)
	k.mu.Lock()
	k.until.Store(0) // again: the answer to a heartbeat may have set it meanwhile
	k.given = true
	k.over.Stop()
	k.seq++
	b := cluster.Beat{
		Node: k.env.State.Member(), Incarnation: k.cfg.Incarnation, Group: m.Group, Epoch: m.Epoch,
		Seq: k.seq, Answered: k.granted.Load(),
	}
	k.mu.Unlock()
	k.env.Tasks.Go(func(ctx context.Context) {
		ctx, cancel := k.cfg.WithTimeout(ctx, k.cfg.Lease())
		defer cancel()
		// If the message is lost, the lease ends by itself.
		_ = k.cfg.Keeper.Release(ctx, b)
	})
}

// Goodbye reports that the node is closing and sends no more heartbeats.
func (k *Holder) Goodbye(ctx context.Context) {
	k.until.Store(0)
	ctx, cancel := k.cfg.WithTimeout(ctx, k.cfg.Lease())
	defer cancel()
	k.mu.Lock()
	k.seq++
	b := cluster.Beat{Node: k.env.State.Member(), Incarnation: k.cfg.Incarnation, Seq: k.seq}
	k.mu.Unlock()
	_ = k.cfg.Keeper.Release(ctx, b)
}

// HeldBy reports whether a term has a lease at this moment. That the lease is valid is not
// enough: it may be that of a later term of this node.
func (k *Holder) HeldBy(r *insync.Term) bool { return k.Valid() && !r.Fenced.Load() }

// Confirm waits until an answer that depends on the record at lsn may be given. Every member in
// sync must have the record, and the lease must be valid after that.
func (k *Holder) Confirm(ctx context.Context, r *insync.Term, lsn cluster.LSN) error {
	if err := r.Wait(ctx, lsn); err != nil {
		if errors.Is(err, kverr.ErrFenced) {
			return kverr.ErrFenced
		}
		return err
	}
	switch {
	case r.Fenced.Load():
		return kverr.ErrFenced
	case !k.Valid():
		return kverr.ErrLapsed
	}
	return nil
}
