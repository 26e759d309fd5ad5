package consensus

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/transport"
)

// protoAsk is the protocol for requests to a leader, and for watching views.
const protoAsk transport.Protocol = "coordinate"

// reply is the answer of another coordinator, or the error that ended the connection.
type reply struct {
	code code
	body []byte
	err  error
}

// link is a connection to another coordinator. Requests are numbered, and answers may come in any
// order.
type link struct {
	s       transport.Stream
	arrived *arrivals
	out     chan transport.Frame
	gone    chan struct{}             // closed when the stream has ended; err is set by then
	quiet   func() time.Duration      // how long the other end may be silent while it is asked
	heard   atomic.Pointer[time.Time] // when the other end was last heard

	mu      sync.Mutex
	next    uint64
	pending map[uint64]chan reply
	err     error
}

func newLink(s transport.Stream, quiet func() time.Duration) *link {
	l := &link{s: s, arrived: newArrivals(s), out: make(chan transport.Frame), gone: make(chan struct{}), quiet: quiet,
		pending: map[uint64]chan reply{}}
	l.hear()
	return l
}

func (l *link) hear() {
	now := time.Now()
	l.heard.Store(&now)
}

// run sends requests and delivers answers until the stream ends.
func (l *link) run(ctx context.Context) {
	ctx, cancel := context.WithCancel(ctx)
	stop := context.AfterFunc(ctx, func() { _ = l.s.Close() })
	defer stop()
	sender := make(chan struct{})
	go func() {
		defer close(sender)
		sendAll(ctx, l.s, l.out)
	}()
	var err error
	for {
		var f transport.Frame
		if f, err = l.s.Recv(ctx); err != nil {
			break
		}
		l.hear()
		var id uint64
		var c code
		if id, c, err = decodeAnswer(f.Head); err != nil {
			break
		}
		l.mu.Lock()
		ch := l.pending[id]
		delete(l.pending, id)
		l.mu.Unlock()
		if ch != nil {
			ch <- reply{code: c, body: f.Body}
		}
	}
	cancel()
	<-sender
	_ = l.s.Close()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.err = err
	close(l.gone)
	for _, ch := range l.pending {
		ch <- reply{err: err}
	}
	l.pending = nil
}

// sendAll sends frames until the stream or ctx ends.
func sendAll(ctx context.Context, s transport.Stream, out <-chan transport.Frame) {
	for {
		select {
		case f := <-out:
			if s.Send(ctx, f) != nil {
				_ = s.Close()
				return
			}
		case <-ctx.Done():
			return
		}
	}
}

func (l *link) broken() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.err != nil
}

// askTimeout is how long a leader works on a request that has no deadline.
const askTimeout = 10 * time.Second

// left returns how much time a request has.
func left(ctx context.Context, otherwise time.Duration) time.Duration {
	if dl, ok := ctx.Deadline(); ok {
		return max(time.Until(dl), time.Millisecond)
	}
	return otherwise
}

// ask sends a request and waits for its answer. sent is false if certainly no byte of it has
// arrived.
func (l *link) ask(ctx context.Context, r request, body []byte) (rep reply, sent bool) {
	ch := make(chan reply, 1)
	l.mu.Lock()
	if l.err != nil {
		defer l.mu.Unlock()
		return reply{err: l.err}, false
	}
	l.next++
	r.id = l.next
	l.pending[r.id] = ch
	l.mu.Unlock()
	r.left = left(ctx, max(askTimeout, 2*l.quiet()))
	select {
	case l.out <- transport.Frame{Head: r.head(), Body: body}:
	case <-l.gone:
		return reply{err: l.err}, false
	case <-ctx.Done():
		l.forget(r.id)
		return reply{err: ctx.Err()}, false
	}
	return l.await(ctx, r.id, ch), true
}

// await waits for an answer. Meanwhile it asks the other end for signs of life. A peer that hangs
// counts as dead, and await then ends the link.
func (l *link) await(ctx context.Context, id uint64, ch <-chan reply) reply {
	began := time.Now()
	look := time.NewTicker(l.quiet() / quietLooks)
	defer look.Stop()
	var ping chan<- transport.Frame // nil: no ping is due
	for {
		select {
		case rep := <-ch:
			return rep
		case <-ctx.Done():
			l.forget(id)
			return reply{err: ctx.Err()}
		case ping <- pingFrame():
			ping = nil
		case <-look.C:
			ping = l.out
			if l.arrived.more() {
				l.hear()
			}
			if min(time.Since(began), time.Since(*l.heard.Load())) >= l.quiet() {
				_ = l.s.Close() // this ends the request with an error, and all others
			}
		}
	}
}

// quietLooks is how many times a silent peer is asked for a sign of life before it counts as dead.
const quietLooks = 4

// pingFrame returns a request that coordinators of every release answer at once, whether they lead
// or not. Nobody waits for the answer, which only serves as a sign of life.
func pingFrame() transport.Frame {
	return transport.Frame{Head: request{kind: askVoters, left: time.Second}.head()}
}

func (l *link) forget(id uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.pending, id)
}

// link returns the connection to a peer. It dials if there is none.
func (c *Coordinator) link(ctx context.Context, to transport.Peer) (*link, error) {
	c.linksMu.Lock()
	l := c.links[to]
	c.linksMu.Unlock()
	if l != nil && !l.broken() {
		return l, nil
	}
	s, err := c.dial(ctx, to)
	if err != nil {
		return nil, err
	}
	l = newLink(s, c.quiet)
	c.linksMu.Lock()
	defer c.linksMu.Unlock()
	if old := c.links[to]; old != nil && !old.broken() {
		_ = s.Close()
		return old, nil
	}
	if c.ctx.Err() != nil {
		_ = s.Close()
		return nil, cluster.ErrClosed
	}
	c.links[to] = l
	c.wg.Go(func() { l.run(c.ctx) })
	return l, nil
}

// askPause is the pause before the next try while the leader is not known.
const askPause = 20 * time.Millisecond

// pauseAfter returns the pause in a search that began at the given time. It grows if the search
// takes longer than any election, because each try may cost a dial and the lookup of a name.
func (c *Coordinator) pauseAfter(began time.Time) time.Duration {
	if time.Since(began) < 2*c.patience() {
		return askPause
	}
	return max(askPause, c.opts.Timing.Heartbeat/4)
}

// ask returns the answer of the leader. If this coordinator leads, here computes it; otherwise ask
// sends the request to the leader. ask looks for the leader until ctx ends. It never sends a
// request again that may have arrived.
func (c *Coordinator) ask(ctx context.Context, k kind, body []byte, here func(*leadership) ([]byte, error)) ([]byte, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	var last error
	began := time.Now()
	for try := c.turn.Load(); ; try++ {
		if err := c.ctx.Err(); err != nil {
			return nil, cluster.ErrClosed
		}
		if err := cmp.Or(c.fsm.halted(), c.onlyVoterLost()); err != nil {
			return nil, unavailable(err)
		}
		if l := c.leads(); l != nil {
			b, err := here(l)
			if !errors.Is(err, errNotLeader) {
				return b, err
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
		t := time.NewTimer(c.pauseAfter(began))
		select {
		case <-t.C:
		case <-ctx.Done():
			t.Stop()
			return nil, c.unanswered(ctx.Err(), last)
		case <-c.ctx.Done():
			t.Stop()
			return nil, cluster.ErrClosed
		}
	}
}

// askPeer asks one peer. final is true if the request was carried out, or may have been.
func (c *Coordinator) askPeer(ctx context.Context, to transport.Peer, k kind, body []byte) (b []byte, final bool, err error) {
	dctx, cancel := context.WithTimeout(ctx, c.quiet())
	l, err := c.link(dctx, to)
	cancel()
	if err != nil {
		c.forgetLeader(to)
		return nil, false, fmt.Errorf("node %q: %w", to.ID, err)
	}
	rep, sent := l.ask(ctx, request{kind: k, generation: c.generation()}, body)
	switch {
	case rep.err != nil && !sent:
		c.forgetLeader(to)
		return nil, false, rep.err
	case rep.err != nil:
		c.forgetLeader(to)
		return nil, true, unavailable(fmt.Errorf("the answer of node %q is missing: %w", to.ID, rep.err))
	case rep.code == codeNotLeader:
		c.hint(to, string(rep.body))
		return nil, false, fmt.Errorf("node %q does not lead", to.ID)
	// Here nothing was carried out, and the right voters may still answer.
	case rep.code == codeOf(ErrOtherCluster) && k != askAdd:
		c.forgetLeader(to)
		return nil, false, errorOf(rep.code, string(rep.body))
	case rep.code != codeOK:
		return nil, true, errorOf(rep.code, string(rep.body))
	}
	if c.raft() == nil || c.aside() { // one that asked the leader first gets no hint
		c.leader.CompareAndSwap(nil, &to)
	}
	return rep.body, true, nil
}

// target returns the peer to ask: the leader if it is known, otherwise one voter after the other.
func (c *Coordinator) target(try uint64) (transport.Peer, bool) {
	if c.raft() != nil {
		if a, id := c.raft().LeaderWithID(); a != "" && nodeOf(id) != c.opts.ID {
			return peerAt(a), true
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
	// A voter's visits notice when a host that hangs is back, so its requests need not try.
	if c.raft() != nil && c.opts.Readmit && !c.aside() {
		answers := c.visits.latest()
		up := slices.DeleteFunc(slices.Clone(others), func(p transport.Peer) bool {
			v, visited := answers[Peer{string(p.ID), p.Addr}]
			return !visited || v.err != nil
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
	if list, err := c.configuration(); err == nil {
		all = union(list, all)
	}
	return all
}

// places returns the addresses where a voter may be: p, and each address that this coordinator was
// told. This matters after all voters have moved, because then no leader exists that could be told
// the new addresses.
func (c *Coordinator) places(p transport.Peer) []transport.Peer {
	all := []transport.Peer{p}
	for _, q := range *c.voters.Load() {
		if q.ID == string(p.ID) && q.Addr != p.Addr {
			all = append(all, transport.Peer{ID: p.ID, Addr: q.Addr})
		}
	}
	return all
}

// learn stores the list of voters that a leader sent. It keeps the order of the options, which
// spreads the watching coordinators over the voters.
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
	p := peerAt(raft.ServerAddress(leader))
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
