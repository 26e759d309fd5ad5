package consensus

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus/internal/serverid"
	"github.com/hessonite/kv/cluster/consensus/internal/wire"
	"github.com/hessonite/kv/internal/feature"
	"github.com/hessonite/kv/internal/wait"
	"github.com/hessonite/kv/transport"
)

// openLink returns the connection to a peer, or nil if there is none.
func (c *Coordinator) openLink(to transport.Peer) *wire.Link {
	c.linksMu.Lock()
	l := c.links[to]
	c.linksMu.Unlock()
	if l == nil || l.Broken() {
		return nil
	}
	return l
}

// link returns the connection to a peer. It dials if there is none.
func (c *Coordinator) link(ctx context.Context, to transport.Peer) (*wire.Link, error) {
	if l := c.openLink(to); l != nil {
		return l, nil
	}
	s, err := c.dial(ctx, to)
	if err != nil {
		return nil, err
	}
	l := wire.NewLink(s, c.opts.level, c.silenceTimeout)
	c.linksMu.Lock()
	defer c.linksMu.Unlock()
	if old := c.links[to]; old != nil && !old.Broken() {
		_ = s.Close()
		return old, nil
	}
	if c.ctx.Err() != nil {
		_ = s.Close()
		return nil, cluster.ErrClosed
	}
	c.links[to] = l
	c.wg.Go(func() { l.Run(c.ctx) })
	return l, nil
}

// askPause is the pause before the next try while the leader is not known.
const askPause = 20 * time.Millisecond

// pauseAfter returns the pause in a search that began at the given time. It grows if the search
// takes longer than any election, because each try may cost a dial and the lookup of a name.
func (c *Coordinator) pauseAfter(began time.Time) time.Duration {
	if time.Since(began) < 2*c.stepTimeout() {
		return askPause
	}
	return max(askPause, c.opts.Timing.Heartbeat/4)
}

// ask returns the answer of the leader. If this coordinator leads, here computes it; otherwise ask
// sends the request to the leader. ask looks for the leader until ctx ends. It never sends a
// request again that may have arrived.
func (c *Coordinator) ask(ctx context.Context, k wire.Kind, body []byte,
	here func(*leadership) ([]byte, error)) ([]byte, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	var last error
	began := time.Now()
	for try := c.turn.Load(); ; try++ {
		if err := c.ctx.Err(); err != nil {
			return nil, cluster.ErrClosed
		}
		if err := cmp.Or(c.halted(), c.onlyVoterLost()); err != nil {
			return nil, unavailable(err)
		}
		if err := c.belowFloor(); err != nil {
			return nil, err
		}
		if l := c.leads(); l != nil {
			b, err := here(l)
			if !errors.Is(err, errNotLeader) {
				return b, err
			}
		} else if k == wire.AskPropose && c.opts.Readmit && c.generation().IsZero() {
			// The answer is a view. That of a cluster which this host does not end up in would hide
			// the views of its own for good.
			if err := c.Refusal(); errors.Is(err, cluster.ErrInvalid) {
				return nil, err
			}
		} else if k == wire.AskPropose && c.level() < feature.Floor {
			if err := c.Explain(); errors.Is(err, cluster.ErrInvalid) {
				return nil, err
			}
		} else if to, ok := c.target(try); ok {
			b, final, err := c.askPeer(ctx, to, k, body)
			if final {
				return b, err
			}
			last = err
			if err := c.Explain(); errors.Is(err, cluster.ErrInvalid) {
				return nil, err
			}
		}
		if ctx.Err() != nil {
			return nil, c.unanswered(ctx.Err(), last)
		}
		if err := wait.SleepOrWake(ctx, c.pauseAfter(began), c.ctx.Done()); err != nil {
			return nil, c.unanswered(err, last)
		}
	}
}

// askPeer asks one peer. final is true if the request was carried out, or may have been.
func (c *Coordinator) askPeer(ctx context.Context, to transport.Peer, k wire.Kind,
	body []byte) (b []byte, final bool, err error) {
	if c.raft() != nil {
		var stop func()
		ctx, stop = c.whileLeads(ctx, to.ID)
		defer stop()
	}
	dctx, cancel := context.WithTimeout(ctx, c.silenceTimeout())
	l, err := c.link(dctx, to)
	cancel()
	if err != nil {
		c.forgetLeader(to)
		return nil, false, fmt.Errorf("node %q: %w", to.ID, err)
	}
	rep, sent := l.Ask(ctx, wire.Request{Kind: k, Generation: c.generation()}, body)
	switch {
	case rep.Err != nil && !sent:
		c.forgetLeader(to)
		return nil, false, rep.Err
	case rep.Err != nil:
		c.forgetLeader(to)
		return nil, true, unavailable(fmt.Errorf("the answer of node %q is missing: %w", to.ID,
			rep.Err))
	case rep.Code == wire.CodeNotLeader:
		c.hint(to, string(rep.Body))
		return nil, false, fmt.Errorf("node %q does not lead", to.ID)
	// Here nothing was carried out, and the right voters may still answer.
	case rep.Code == wire.CodeOf(ErrOtherCluster) && k != wire.AskAdd:
		c.forgetLeader(to)
		return nil, false, wire.ErrorOf(rep.Code, string(rep.Body))
	case rep.Code == wire.CodeOf(cluster.ErrAlive) && k == wire.AskPropose &&
		c.mayOutwait(ctx, to, body):
		return nil, true, unavailable(fmt.Errorf("the leader has a longer Lease: %s", rep.Body))
	case rep.Code != wire.CodeOK:
		return nil, true, wire.ErrorOf(rep.Code, string(rep.Body))
	}
	// One that asked the leader first gets no hint.
	if c.raft() == nil || c.isStandbyOrUnlisted() || c.stalls() || c.hasYielded() {
		c.leader.CompareAndSwap(nil, &to)
		c.served.Notify()
	}
	return rep.Body, true, nil
}

// whileLeads returns a context that ends soon after another node is elected. A former leader that
// lives has answered by then. The wait for one that is gone or starved could take many leases.
func (c *Coordinator) whileLeads(ctx context.Context, id cluster.NodeID) (context.Context, func()) {
	ctx, cancel := context.WithCancel(ctx)
	elected := c.elected.Wait()
	var watching sync.WaitGroup
	watching.Go(func() {
		defer cancel()
		for {
			select {
			case <-elected:
			case <-ctx.Done():
				return
			}
			elected = c.elected.Wait()
			if _, leader := c.raft().Leader(); leader != "" && leader.Node() != string(id) {
				_ = wait.Sleep(ctx, c.opts.Timing.Heartbeat/10)
				return
			}
		}
	})
	return ctx, func() { cancel(); watching.Wait() }
}

// target returns the peer to ask: the leader if it is known, otherwise one voter after the other.
func (c *Coordinator) target(try uint64) (transport.Peer, bool) {
	if c.raft() != nil && !c.stalls() { // otherwise Raft may have missed an election
		if a, id := c.raft().Leader(); a != "" && id.Node() != c.opts.ID {
			return a.Peer(), true
		}
	}
	if p := c.leader.Load(); p != nil {
		return *p, true
	}
	var others []transport.Peer
	for _, p := range c.known() {
		if p.ID != c.opts.ID {
			others = append(others, transport.Peer{ID: cluster.NodeID(p.ID), Addr: p.Addr})
		}
	}
	if len(others) == 0 {
		return transport.Peer{}, false
	}
	// A voter's probes notice when a host that hangs is back, so its requests need not try.
	if c.raft() != nil && c.opts.Readmit && !c.isStandbyOrUnlisted() {
		answers := c.probes.latest()
		up := slices.DeleteFunc(slices.Clone(others), func(p transport.Peer) bool {
			v, probed := answers[Peer{string(p.ID), p.Addr}]
			return !probed || v.err != nil
		})
		if len(up) > 0 && c.diskFault() == nil {
			others = up
		}
	}
	return others[try%uint64(len(others))], true
}

// known returns the voters, with every address that this coordinator has heard of: from its
// options, from a leader, at the seeds, and from its own log if it is a voter. The options may list
// only the first voters, which may be long gone.
func (c *Coordinator) known() []Peer {
	all := *c.voters.Load()
	if c.raft() == nil {
		return all
	}
	return union(c.configuration(), all)
}

// addresses returns the addresses where a voter may be: p, and each address that this coordinator
// was told. This matters after all voters have moved, because then no leader exists that could be
// told the new addresses.
func (c *Coordinator) addresses(p transport.Peer) []transport.Peer {
	all := []transport.Peer{p}
	for _, q := range *c.voters.Load() {
		if q.ID == string(p.ID) && q.Addr != p.Addr {
			all = append(all, transport.Peer{ID: p.ID, Addr: q.Addr})
		}
	}
	return all
}

// learn stores the list of voters that a leader sent. It keeps the order of the options, which
// spreads the watching coordinators of a large cluster over the voters.
func (c *Coordinator) learn(list []Peer) {
	c.seedsMu.Lock()
	defer c.seedsMu.Unlock()
	all := union(union(c.opts.Peers, list), c.seeds)
	c.voters.Store(&all)
}

func union(a, b []Peer) []Peer {
	all := slices.Clip(a)
	for _, p := range b {
		if !slices.Contains(a, p) {
			all = append(all, p)
		}
	}
	return all
}

// hint stores which node leads, as told by a voter that does not lead.
func (c *Coordinator) hint(from transport.Peer, leader string) {
	if leader == "" {
		c.forgetLeader(from)
		return
	}
	p := serverid.Address(leader).Peer()
	if string(p.ID) != c.opts.ID {
		c.leader.Store(&p)
	}
}

// forgetLeader drops the hint that named a peer, and makes the next request start with another one.
// Otherwise a peer that answers nobody would hold up each request until its time is over.
func (c *Coordinator) forgetLeader(p transport.Peer) {
	c.turn.Add(1)
	if now := c.leader.Load(); now != nil && *now == p {
		c.leader.CompareAndSwap(now, nil)
	}
}
