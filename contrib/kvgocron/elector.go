package kvgocron

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/go-co-op/gocron/v2"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/contrib/internal/adapt"
	"github.com/hessonite/kv/kvlock"
)

// ErrNotLeader means that another host leads, or none at the moment.
var ErrNotLeader = errors.New("kvgocron: this host does not lead")

// interregnum is how long nobody leads between two leaders. Without it, a successor whose timer
// fires a little later would repeat the last run. A lock that is lost leaves the same gap.
const interregnum = lockTTL / 10

// Elector implements gocron.Elector. Its methods are safe for concurrent use.
type Elector struct {
	node  *kv.Node
	name  string
	lock  atomic.Pointer[kvlock.Lock] // the last one that this host got
	stop  context.CancelFunc
	tried chan struct{} // closed after the first try for the lock
	done  chan struct{} // closed when the elector has left the election
	err   error         // why it has left, if not by Close; read it after done
}

var _ gocron.Elector = (*Elector)(nil)

// NewElector enters the election among all electors of a cluster that have the same name. Call
// Close after the scheduler's Shutdown, and before the node is closed.
func NewElector(n *kv.Node, name string) *Elector {
	ctx, stop := context.WithCancel(context.Background())
	e := &Elector{
		node: n, name: adapt.Prefix("gocron", name) + "leader",
		stop: stop, tried: make(chan struct{}), done: make(chan struct{}),
	}
	go func() {
		defer close(e.done)
		err := e.campaign(ctx)
		if ctx.Err() == nil {
			e.err = err
		}
	}()
	return e
}

// campaign leads whenever it can, until ctx ends or no lock can be had any more.
func (e *Elector) campaign(ctx context.Context) error {
	l, err := tryLock(ctx, e.node, e.name)
	e.lock.Store(l)
	close(e.tried)
	for {
		if err == nil {
			e.lead(ctx, l)
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if l, err = kvlock.Acquire(ctx, e.node, e.name, lockTTL); err != nil {
			return err
		}
		e.lock.Store(l)
	}
}

// lead keeps a lock until it is lost or ctx ends.
func (e *Elector) lead(ctx context.Context, l *kvlock.Lock) {
	select {
	case <-l.Context().Done():
	case <-ctx.Done():
	}
	_ = l.ReleaseAt(ctx, e.node.Now().Add(interregnum)) // after an error the lock expires
}

// IsLeader returns nil while this host leads, and otherwise an error that matches ErrNotLeader. It
// sends no request. It waits only for the elector's first try, for 30 seconds at most, so that a
// job that is due at the start has a leader.
func (e *Elector) IsLeader(ctx context.Context) error {
	select {
	case <-e.tried:
	case <-ctx.Done():
		return fmt.Errorf("%w: %w", ErrNotLeader, ctx.Err())
	}
	if l := e.lock.Load(); l != nil && l.Context().Err() == nil {
		return nil
	}
	return ErrNotLeader
}

// Close leaves the election. If this host has led, another one takes over a second later. The error
// says why the elector had left before, for instance because its node was closed.
func (e *Elector) Close() error {
	e.stop()
	<-e.done
	return e.err
}
