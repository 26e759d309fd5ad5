package cluster

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"sync"
	"time"

	"github.com/hessonite/kv/internal/clock"
	"github.com/hessonite/kv/internal/clock/sched"
	"github.com/hessonite/kv/internal/feature"
)

// NewMemory returns a coordinator that lives in this process and serves nodes of the same process.
// It is for tests, and for programs that want replicas but not several machines. It implements
// Keeper, so leases and failover work as with any other coordinator. Its decisions are lost when it
// is closed. In a testing/synctest bubble it runs in virtual time.
//
// If the options are not valid (Options.Validate), every Propose, Beat and Release returns an error
// that says so.
//
// It forgets its groups when the process ends. So if its nodes have a Dir, each restart needs
// AssignSlots with Adopt on the node with the latest data, and Reset on the others.
func NewMemory(opts ...Option) Coordinator {
	o := memoryOptions{}
	for _, set := range opts {
		set(&o)
	}
	if o.clock == nil {
		o.clock = clock.New()
	}
	if o.view.Version == 0 {
		o.view.Level = MaxLevel // a new cluster, and all of it runs in this process
	}
	o.view.Level = max(o.view.Level, feature.Floor)
	m := &memory{clock: o.clock, invalid: errors.Join(o.Validate(), o.view.Check()), kick: make(chan struct{}, 1), done: make(chan struct{})}
	m.meter = sched.NewMeter()
	m.ctl = NewController(o.Options, o.view, m.clock.Now())
	// Leases keep their length: a coordinator that takes over (WithView) would not know of another.
	m.ctl.UseDelays(func(NodeID) time.Duration { return m.meter.Delay() })
	m.views.view = o.view
	m.owned.Go(m.run)
	return m
}

type memoryOptions struct {
	Options
	clock clock.Clock
	view  View
}

// WithView makes NewMemory start with the view of a coordinator that no longer exists. The new
// coordinator waits until every lease that the old one may have granted is over. A feature level
// below 8 is raised to that.
func WithView(v View) Option { return func(o *memoryOptions) { o.view = v } }

// memory is a coordinator that decides under one lock. Nothing blocks while the lock is held.
type memory struct {
	clock   clock.Clock
	invalid error // of the options
	meter   *sched.Meter

	mu     sync.Mutex
	ctl    *Controller
	closed bool

	views Publisher // written with mu held
	kick  chan struct{}
	done  chan struct{}
	owned sync.WaitGroup
}

var (
	_ Coordinator = (*memory)(nil)
	_ Keeper      = (*memory)(nil)
	_ Knower      = (*memory)(nil)
)

// enter takes the lock for a call, which the caller unlocks. If it returns an error, the lock was
// not taken.
func (m *memory) enter(ctx context.Context) error {
	if m.invalid != nil {
		return fmt.Errorf("options of the coordinator: %w", m.invalid)
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	m.mu.Lock()
	if m.closed {
		m.mu.Unlock()
		return ErrClosed
	}
	return nil
}

func (m *memory) Propose(ctx context.Context, c Command) (View, error) {
	if err := m.enter(ctx); err != nil {
		return View{}, err
	}
	defer m.mu.Unlock()
	if err := m.decide(c); err != nil {
		return View{}, err
	}
	return m.views.View(), nil
}

// decide applies a command and publishes the view. The caller holds mu.
func (m *memory) decide(c Command) error {
	v := m.views.View()
	next, err := v.Apply(c)
	if err != nil || next.Version == v.Version {
		return err
	}
	if err := m.ctl.Permit(v, next, c, m.clock.Now()); err != nil {
		return err
	}
	m.views.Publish(next)
	m.look()
	return nil
}

// look wakes run, so that the controller looks at the view soon.
func (m *memory) look() {
	select {
	case m.kick <- struct{}{}:
	default:
	}
}

func (m *memory) Beat(ctx context.Context, b Beat) (Grant, error) {
	if err := m.enter(ctx); err != nil {
		return Grant{}, err
	}
	defer m.mu.Unlock()
	m.meter.Probe(time.Now())
	g, err := m.ctl.Beat(m.views.View(), b, m.clock.Now())
	m.look()
	return g, err
}

func (m *memory) Release(ctx context.Context, b Beat) error {
	if err := m.enter(ctx); err != nil {
		return err
	}
	defer m.mu.Unlock()
	err := m.ctl.Release(m.views.View(), b, m.clock.Now())
	m.look()
	return err
}

func (m *memory) Know(ctx context.Context, node NodeID, inc Incarnation, level uint32) error {
	if err := m.enter(ctx); err != nil {
		return err
	}
	defer m.mu.Unlock()
	return m.ctl.Know(m.views.View(), node, inc, level, m.clock.Now())
}

func (m *memory) Lease() time.Duration { return m.ctl.Lease() }

// Delays implements DelayReporter. All nodes share this process.
func (m *memory) Delays() Delays { return Delays{Own: m.meter.Delay()} }

func (m *memory) View() View { return m.views.View() }

func (m *memory) Watch(ctx context.Context) iter.Seq[View] { return m.views.Watch(ctx) }

func (m *memory) Close() error {
	m.mu.Lock()
	if !m.closed {
		m.closed = true
		close(m.done)
		m.views.Close()
	}
	m.mu.Unlock()
	m.owned.Wait()
	m.meter.Wait()
	return nil
}

// run calls step whenever something has happened or is due.
func (m *memory) run() {
	timer := time.NewTimer(time.Hour)
	defer timer.Stop()
	m.look()
	for {
		select {
		case <-m.done:
			return
		case <-m.kick:
		case <-timer.C:
		}
		if pause, ok := m.step(); ok {
			timer.Reset(pause)
		} else {
			timer.Stop()
		}
	}
}

// step lets the controller look once and decides what it proposes. It returns how long run can
// wait, or false if run has to wait only for events.
func (m *memory) step() (time.Duration, bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.closed || m.invalid != nil {
		return 0, false
	}
	now := m.clock.Now()
	cmds, next := m.ctl.Step(m.views.View(), now)
	for _, c := range cmds {
		// A refusal means that the view or the heartbeats have changed since. The next look decides
		// anew. A command that is decided wakes run.
		if err := m.decide(c); errors.Is(err, ErrAlive) {
			next = min(next, now+m.ctl.Lease()/4)
		}
	}
	if next == Never {
		return 0, false
	}
	return max(next-now, time.Millisecond), true
}
