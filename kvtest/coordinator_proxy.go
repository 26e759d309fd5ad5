package kvtest

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"sync"
	"time"

	"github.com/hessonite/kv/cluster"
)

// coordinatorProxy is one node's connection to the coordinator. When it is shut, it behaves as for
// a dead process. When it is cut, it behaves as for a node that is cut off, which keeps the view
// that it had.
type coordinatorProxy struct {
	c cluster.Coordinator

	mu     sync.Mutex
	dead   bool
	away   bool
	view   cluster.View  // the last one that was passed on
	change chan struct{} // closed when dead or away changes
}

func newCoordinatorProxy(c cluster.Coordinator) *coordinatorProxy {
	return &coordinatorProxy{c: c, view: c.View(), change: make(chan struct{})}
}

func (p *coordinatorProxy) set(f func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.closed() {
		p.view = p.c.View()
	}
	f()
	close(p.change)
	p.change = make(chan struct{})
}

func (p *coordinatorProxy) shut()        { p.set(func() { p.dead = true }) }
func (p *coordinatorProxy) cut(off bool) { p.set(func() { p.away = off }) }

func (p *coordinatorProxy) isShut() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.dead
}

// closed reports whether the proxy passes nothing on. The caller holds mu.
func (p *coordinatorProxy) closed() bool { return p.dead || p.away }

// through returns nil if the proxy is open. For a dead process it fails at once. For a node that is
// cut off it fails when ctx ends or the proxy changes.
func (p *coordinatorProxy) through(ctx context.Context) error {
	p.mu.Lock()
	dead := p.dead
	away := p.away
	change := p.change
	p.mu.Unlock()
	switch {
	case dead:
		return fmt.Errorf("%w: this process is dead", cluster.ErrUnavailable)
	case away:
		select {
		case <-ctx.Done():
		case <-change:
		}
		return fmt.Errorf("%w: nobody answers", cluster.ErrUnavailable)
	}
	return nil
}

func (p *coordinatorProxy) Propose(ctx context.Context, c cluster.Command) (cluster.View, error) {
	if err := p.through(ctx); err != nil {
		return cluster.View{}, err
	}
	return p.c.Propose(ctx, c)
}

func (p *coordinatorProxy) View() cluster.View {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed() {
		return p.view
	}
	return p.c.View()
}

func (p *coordinatorProxy) Watch(ctx context.Context) iter.Seq[cluster.View] {
	return func(yield func(cluster.View) bool) {
		for {
			p.mu.Lock()
			change, closed := p.change, p.closed()
			p.mu.Unlock()
			if closed {
				select {
				case <-change:
					continue
				case <-ctx.Done():
					return
				}
			}
			if !p.watch(ctx, change, yield) || ctx.Err() != nil {
				return
			}
			select {
			case <-change:
			default:
				return // the coordinator was closed
			}
		}
	}
}

// watch passes views on until the proxy changes. It returns false if the consumer has stopped.
func (p *coordinatorProxy) watch(
	ctx context.Context, change <-chan struct{}, yield func(cluster.View) bool,
) bool {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stop := make(chan struct{})
	defer close(stop)
	go func() {
		select {
		case <-change:
			cancel()
		case <-stop:
		}
	}()
	for v := range p.c.Watch(ctx) {
		if ctx.Err() != nil {
			return true
		}
		if !yield(v) {
			return false
		}
	}
	return true
}

func (p *coordinatorProxy) keeper() cluster.Keeper { return p.c.(cluster.Keeper) }

func (p *coordinatorProxy) Beat(ctx context.Context, b cluster.Beat) (cluster.Grant, error) {
	if err := p.through(ctx); err != nil {
		return cluster.Grant{}, err
	}
	return p.keeper().Beat(ctx, b)
}

func (p *coordinatorProxy) Release(ctx context.Context, b cluster.Beat) error {
	if err := p.through(ctx); err != nil {
		return err
	}
	return p.keeper().Release(ctx, b)
}

func (p *coordinatorProxy) Lease() time.Duration { return p.keeper().Lease() }

func (p *coordinatorProxy) WaitLeaseOver(ctx context.Context, g cluster.GroupID) error {
	if err := p.through(ctx); err != nil {
		return err
	}
	return p.c.(cluster.LeaseWaiter).WaitLeaseOver(ctx, g)
}

// Know implements cluster.Knower. If the coordinator does not, an operator sets its feature level.
func (p *coordinatorProxy) Know(
	ctx context.Context, node cluster.NodeID, inc cluster.Incarnation, level uint32,
) error {
	k, ok := p.c.(cluster.Knower)
	if !ok {
		return errors.ErrUnsupported
	}
	if err := p.through(ctx); err != nil {
		return err
	}
	return k.Know(ctx, node, inc, level)
}

// Liveness implements cluster.LivenessReporter, if the coordinator does.
func (p *coordinatorProxy) Liveness(
	ctx context.Context, g cluster.GroupID,
) (map[cluster.MemberID]time.Duration, error) {
	r, ok := p.c.(cluster.LivenessReporter)
	if !ok {
		return nil, errors.ErrUnsupported
	}
	if err := p.through(ctx); err != nil {
		return nil, err
	}
	return r.Liveness(ctx, g)
}

// Delays implements cluster.DelayReporter, with what the coordinator reports.
func (p *coordinatorProxy) Delays() cluster.Delays { return cluster.DelaysOf(p.c) }

// Close does nothing, because the coordinator belongs to the Cluster.
func (p *coordinatorProxy) Close() error { return nil }

var (
	_ cluster.Coordinator      = (*coordinatorProxy)(nil)
	_ cluster.Keeper           = (*coordinatorProxy)(nil)
	_ cluster.LeaseWaiter      = (*coordinatorProxy)(nil)
	_ cluster.Knower           = (*coordinatorProxy)(nil)
	_ cluster.LivenessReporter = (*coordinatorProxy)(nil)
	_ cluster.DelayReporter    = (*coordinatorProxy)(nil)
)
