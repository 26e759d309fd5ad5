package kvhost

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus"
	"github.com/hessonite/kv/internal/hook"
	"github.com/hessonite/kv/internal/wait"
)

// These times are not stretched, because supervisors wait for a fixed time.
const (
	handOverTimeout = 10 * time.Second
	// loopsGrace is how long the hand-over waits for the host's loops, which may wait for the disk.
	// loopsTimeout is when Close gives them up. Both count from its call.
	loopsGrace   = 2 * time.Second
	loopsTimeout = 20 * time.Second
	// hangUpTimeout is for the transport, if handlers may wait for the disk.
	hangUpTimeout = time.Second
)

const signOffTimeout = 2 * time.Second

// Close stops the host, in this order:
//
//  1. The servers of [Serve] finish their requests, for at most 10 s. Behind a load balancer, they
//     first go on serving for 6.5 s while /readyz fails.
//  2. The other parts end, for at most 10 s. A worker of a queue gets its Grace on top. Then
//     the sockets in Options.Dir go, and requests of kvctl there get a second to finish.
//  3. The functions that Node().Go has started end, for at most 10 s.
//  4. The primaries hand over, for at most 10 s.
//  5. The nodes, the coordinator and the host's own transport close.
//
// Close takes no context, because that of a signal has ended by now. Other requests that are under
// way through this host fail, so stop a server of your own first. No part may call Close.
//
// It is no error if no other host takes over, as when all stop together: the data is on the disk.
// Close is idempotent. When it returns, nothing of the host is running.
//
// One exception is your code, if it ignores its context. The other is a disk that hangs. Close then
// returns within 30 s after step 2, unless the process is starved too, with an error that matches
// kv.ErrStorage and kv.ErrDisk. The leases are released and the host's own transport is closed.
// Options.Dir stays locked, and some goroutines stay, until the disk answers or the process ends.
// Close does wait for a disk that is only slow.
func (h *Host) Close() error {
	h.closing.Do(func() {
		h.closeErr = h.shutdown()
		if h.afterClose != nil {
			h.afterClose()
		}
	})
	return h.closeErr
}

func (h *Host) shutdown() error {
	// If all hosts stop together, the others may be gone before the parts of this one have ended.
	for _, n := range h.Nodes() {
		hook.NodeOf(n).ExpectShutdown()
	}
	h.stopParts()
	h.closeSockets()
	hook.EndTasks(context.Background(), h.node)
	began := time.Now()
	ctx, cancel := context.WithTimeout(context.Background(), handOverTimeout)
	defer cancel()
	h.end()
	loops := wait.Start(func() error { h.loops.Wait(); return nil })
	loops.Ends(loopsGrace)
	last := h.node.Status()
	var watcher sync.WaitGroup
	watcher.Go(func() {
		h.waitLeaderless(ctx)
		cancel()
	})
	handErr := h.shutNodesDown(ctx)
	cancel()
	watcher.Wait()
	err := inParallel(h.Nodes(), (*kv.Node).Close) // repeats the outcome of closing alone
	if handErr != nil && err == nil {
		// That is ordinary when all hosts stop. Otherwise the next primary warns of the failover.
		h.cfg.Logger.Info("no other host took over", "error", handErr)
	}
	err = errors.Join(err, h.closeLateNodes(loops, max(loopsTimeout-time.Since(began), 0)))
	h.signOff(last)
	h.leaveView()
	if stuck := h.coord.Close(); errors.Is(stuck, consensus.ErrDisk) {
		err = errors.Join(err, fmt.Errorf("%w: %w", kv.ErrStorage, alias{stuck, kv.ErrDisk}))
	} else {
		err = errors.Join(err, stuck)
	}
	if errors.Is(err, kv.ErrDisk) {
		return errors.Join(err, h.hangUp())
	}
	return errors.Join(err, h.closeTransport())
}

// closeLateNodes waits for the host's loops, and closes a node that they have opened meanwhile.
func (h *Host) closeLateNodes(loops *wait.Job, limit time.Duration) error {
	closeAll := func() error {
		_ = loops.Err()
		return inParallel(h.Nodes(), (*kv.Node).Close)
	}
	if loops.Ends(limit) {
		_ = closeAll() // the others have told their errors, and such a node holds nothing yet
		return nil
	}
	return wait.Start(closeAll).GiveUp(fmt.Errorf("%w: %w: the disk of %s does not answer; the "+
		"directory stays locked until it does, or the process ends",
		kv.ErrStorage, kv.ErrDisk, h.cfg.Dir))
}

// hangUp is closeTransport for a host whose handlers may wait for the disk. Closing a transport
// ends its connections first, and only then waits for them.
func (h *Host) hangUp() error {
	job := wait.Start(func() error {
		steps := []func() error{h.closeTransport}
		if h.ownsTransport {
			steps = append(steps, h.transport.Close)
		}
		return inParallel(steps, func(step func() error) error { return step() })
	})
	if !job.Ends(hangUpTimeout) {
		return nil
	}
	return job.Err()
}

// shutNodesDown hands all groups over at once. Before a split, a primary may have a replica on its
// own host. That one closes first, so that it does not take over.
func (h *Host) shutNodesDown(ctx context.Context) error {
	var siblings, rest []*kv.Node
	for _, n := range h.Nodes() {
		if s := n.Status(); s.Primary != s.ID && cluster.NodeID(s.Primary).Host() == h.cfg.ID {
			siblings = append(siblings, n)
		} else {
			rest = append(rest, n)
		}
	}
	shut := func(n *kv.Node) error { return n.Shutdown(ctx) }
	return errors.Join(inParallel(siblings, shut), inParallel(rest, shut))
}

// waitLeaderless returns when ctx ends, or the voters have had no leader for longer than an
// election takes. Then the other hosts have stopped too, and no hand-over can be decided.
func (h *Host) waitLeaderless(ctx context.Context) {
	election := 2 * h.coord.Lease()
	for led := time.Now(); time.Since(led) < h.stretch(election) && sleep(ctx, readyPoll); {
		if h.coord.Status().Leader != "" {
			led = time.Now()
		}
	}
}

// signOff removes a host without data from the view. Such hosts often have a new name at each
// start.
func (h *Host) signOff(s kv.Status) {
	v := h.coord.View()
	me := v.Nodes[cluster.NodeID(s.ID)]
	_, member := v.GroupOf(me.ID)
	if _, holds := v.Hosts[s.ID]; holds || member || h.cfg.isPeer ||
		me.Incarnation != s.Incarnation {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), h.stretch(signOffTimeout))
	defer cancel()
	if _, err := h.coord.Propose(ctx, cluster.Forget{Node: me.MemberID()}); err != nil {
		h.cfg.Logger.Info("this host stays in the view", "error", err)
	}
}
