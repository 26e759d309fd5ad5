package raftnode

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus/internal/serverid"
)

// While Raft runs, it answers every call: when it stops leading, it refuses what is not in its log.
// But a call that reaches its queue during shutdown is never answered. So all calls pass a gate,
// and Raft is shut down only when the gate is shut and all calls are answered.

type gate struct {
	mu      sync.Mutex
	closed  bool // no more calls are allowed
	paused  bool // none are allowed until Raft has restarted
	running sync.WaitGroup
}

// enter makes close wait for one call of running.Done. It returns false if the gate is shut.
func (g *gate) enter() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.closed || g.paused {
		return false
	}
	g.running.Add(1)
	return true
}

// close stops further calls, and waits until all running ones are answered.
func (g *gate) close() {
	g.mu.Lock()
	g.closed = true
	g.mu.Unlock()
	g.running.Wait()
}

// Pause waits until all calls to Raft are answered, and allows no others until resume is called.
// Close waits for that. It returns nil if Close has begun.
func (n *Node) Pause() (resume func()) {
	g := &n.calls
	g.mu.Lock()
	g.paused = true
	g.mu.Unlock()
	g.running.Wait()
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.closed {
		return nil
	}
	g.running.Add(1)
	return func() {
		g.mu.Lock()
		defer g.mu.Unlock()
		g.paused = false
		g.running.Done()
	}
}

// begin calls Raft. done is closed when Raft has answered.
func begin[F raft.Future](n *Node, call func() F) (f F, done <-chan struct{}, err error) {
	if !n.calls.enter() {
		return f, nil, raft.ErrRaftShutdown
	}
	f = call()
	answered := make(chan struct{})
	go func() {
		defer n.calls.running.Done()
		defer close(answered)
		_ = f.Error()
	}()
	return f, answered, nil
}

// await calls Raft and waits for the answer until ctx ends. Each error matches
// cluster.ErrUnavailable.
func (n *Node) await(ctx context.Context, call func() raft.Future) error {
	f, done, err := begin(n, call)
	if err == nil {
		select {
		case <-done:
			err = f.Error()
		case <-ctx.Done():
			err = ctx.Err()
		}
	}
	if err != nil {
		return fmt.Errorf("%w: %w", cluster.ErrUnavailable, err)
	}
	return nil
}

// ErrLeadershipLost means that an entry is in the log, and that the next leader may commit it.
var ErrLeadershipLost = raft.ErrLeadershipLost

// NotAppended reports whether an error of Apply proves that the entry did not get into the log.
func NotAppended(err error) bool {
	return errors.Is(err, raft.ErrNotLeader) || errors.Is(err, raft.ErrEnqueueTimeout) ||
		errors.Is(err, raft.ErrLeadershipTransferInProgress)
}

// Apply proposes an entry. result waits until the outcome is known, and returns what the state
// machine has returned. Call it at most once.
func (n *Node) Apply(entry []byte) (result func() (any, error), err error) {
	f, done, err := begin(n, func() raft.ApplyFuture {
		return n.raft().Apply(entry, n.env.Timeout())
	})
	if err != nil {
		return nil, err
	}
	return func() (any, error) {
		<-done
		if err := f.Error(); err != nil {
			return nil, err
		}
		return f.Response(), nil
	}, nil
}

func (n *Node) barrier() raft.Future { return n.raft().Barrier(n.env.Timeout()) }

// Barrier commits an entry without content, which only the present leader can. After that, this
// voter has applied all that was committed before. Here and in the calls that change the voters,
// each error matches cluster.ErrUnavailable.
func (n *Node) Barrier(ctx context.Context) error { return n.await(ctx, n.barrier) }

// Sync is Barrier, but waits until Raft answers, and returns Raft's own error.
func (n *Node) Sync() error {
	f, done, err := begin(n, n.barrier)
	if err != nil {
		return err
	}
	<-done
	return f.Error()
}

// Bootstrap writes the first list of voters. It returns false if this voter has state already.
func (n *Node) Bootstrap(ctx context.Context, servers []Server) (written bool, err error) {
	err = n.await(ctx, func() raft.Future {
		return n.raft().BootstrapCluster(configurationOf(servers))
	})
	if errors.Is(err, raft.ErrCantBootstrap) {
		return false, nil
	}
	return err == nil, err
}

// AddVoter adds a server with a vote, gives a listed one its vote, or changes its address.
func (n *Node) AddVoter(ctx context.Context, id serverid.ID, at serverid.Address) error {
	return n.await(ctx, func() raft.Future {
		return n.raft().AddVoter(raft.ServerID(id), raft.ServerAddress(at), 0, n.env.Timeout())
	})
}

// AddNonvoter adds a server that only gets the log.
func (n *Node) AddNonvoter(ctx context.Context, id serverid.ID, at serverid.Address) error {
	return n.await(ctx, func() raft.Future {
		return n.raft().AddNonvoter(raft.ServerID(id), raft.ServerAddress(at), 0, n.env.Timeout())
	})
}

// Demote takes a server's vote away.
func (n *Node) Demote(ctx context.Context, id serverid.ID) error {
	return n.await(ctx, func() raft.Future {
		return n.raft().DemoteVoter(raft.ServerID(id), 0, n.env.Timeout())
	})
}

// Remove removes a server.
func (n *Node) Remove(ctx context.Context, id serverid.ID) error {
	return n.await(ctx, func() raft.Future {
		return n.raft().RemoveServer(raft.ServerID(id), 0, n.env.Timeout())
	})
}

// RenewSnapshot takes a snapshot. The barrier lets it end later than the last one, even in an idle
// cluster. That wait is short, because the majority may need the voter that the caller holds up.
func (n *Node) RenewSnapshot() {
	step := func(limit time.Duration, call func() raft.Future) error {
		ctx, cancel := context.WithTimeout(n.env.Context, limit)
		defer cancel()
		return n.await(ctx, call)
	}
	err := errors.Join(step(n.config.Heartbeat, n.barrier),
		step(n.env.Timeout(), func() raft.Future { return n.raft().Snapshot() }))
	if err != nil {
		n.config.Logger.Debug("cannot take a later snapshot yet", "error", err)
	}
}
