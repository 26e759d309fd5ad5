package node

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/transport"
)

// maxServed is how many forwarded requests of one peer are carried out at the same time. Further
// ones wait in the peer's stream.
const maxServed = 256

// serveRequests handles a stream of forwarded requests.
func (n *Node) serveRequests(stream transport.Stream) {
	ctx, cancel := context.WithCancel(n.ctx)
	out := newSender(stream, n.served.end)
	var wg sync.WaitGroup
	wg.Go(func() {
		out.run(ctx)
		cancel() // the stream is broken: no other answer would arrive
	})
	w := workers{jobs: make(chan transport.Frame), run: func(f transport.Frame) {
		answer, err := n.answerRequest(ctx, f)
		f.Release()
		if err != nil {
			n.log.Warn("a peer sent a malformed request", "peer", stream.Peer().ID, "error", err)
			stream.Close()
			n.served.end()
			return
		}
		if !out.send(ctx, nil, answer) {
			n.served.end()
		}
	}}
	var buf []byte
	for {
		f, err := stream.Recv(ctx)
		if err != nil {
			break
		}
		n.served.begin()
		if answer, ok := n.answerAtOnce(ctx, f, &buf); ok {
			f.Release()
			if !out.send(ctx, nil, answer) {
				n.served.end()
			}
			continue
		}
		if !w.give(ctx, &wg, f) {
			n.served.end()
		}
	}
	cancel()
	wg.Wait()
	for range len(out.queue) {
		n.served.end()
	}
}

// workers carries out the requests of one stream. Some of its goroutines stay and take further
// requests, because a new goroutine has to grow its stack first.
type workers struct {
	jobs chan transport.Frame // unbuffered: a frame is sent only to a worker that waits
	run  func(transport.Frame)
	n    atomic.Int32
	// idle counts the workers that wait for a request. The goroutine that gives one of them a
	// request decrements it, so the worker counts as busy from then on.
	idle atomic.Int32
}

// idleWorkers is how many workers stay and wait for further requests of a stream.
const idleWorkers = 32

// give hands a request to a worker. It returns false if ctx has ended.
func (w *workers) give(ctx context.Context, wg *sync.WaitGroup, f transport.Frame) bool {
	select {
	case w.jobs <- f:
		w.idle.Add(-1)
		return true
	default:
	}
	if w.n.Load() < maxServed { // only the caller of give increments it
		w.n.Add(1)
		wg.Go(func() {
			defer w.n.Add(-1)
			w.work(ctx, f)
		})
		return true
	}
	select {
	case w.jobs <- f:
		w.idle.Add(-1)
		return true
	case <-ctx.Done():
		return false
	}
}

func (w *workers) work(ctx context.Context, f transport.Frame) {
	for {
		w.run(f)
		if w.idle.Add(1) > idleWorkers { // enough others are idle
			w.idle.Add(-1)
			return
		}
		select {
		case f = <-w.jobs:
		case <-ctx.Done():
			return
		}
	}
}

// inflight counts the requests of other nodes that are being carried out or answered.
type inflight struct {
	refuse atomic.Bool // answer new requests with ErrClosed, so that they go to another node
	begun  atomic.Uint64
	n      atomic.Int64
	idle   event
}

func (s *inflight) begin() {
	s.n.Add(1)
	s.begun.Add(1)
}

func (s *inflight) end() {
	if s.n.Add(-1) == 0 {
		s.idle.notify()
	}
}

// drain also waits for requests that were on their way when it began. It stops when none has
// arrived for drainQuiet. It also stops drainLimit after the node was idle for the first time,
// because a peer may send requests without end, and each is refused.
const (
	drainQuiet = 50 * time.Millisecond
	drainLimit = 500 * time.Millisecond
)

// drain refuses new requests, and waits until the others have been answered. A peer that has not
// yet heard of the new primary still sends requests. These are answered too, with the refusal: if a
// connection ends before a write is answered, the outcome of the write is unknown.
func (s *inflight) drain(ctx context.Context) {
	s.refuse.Store(true)
	var until time.Time // zero: the node was not idle yet
	for {
		idle, begun := s.idle.wait(), s.begun.Load()
		if s.n.Load() > 0 {
			select {
			case <-idle:
			case <-ctx.Done():
				return
			}
			continue
		}
		if until.IsZero() {
			until = time.Now().Add(drainLimit)
		}
		quiet := time.NewTimer(drainQuiet)
		select {
		case <-quiet.C:
		case <-ctx.Done():
			quiet.Stop()
			return
		}
		if s.begun.Load() == begun || time.Now().After(until) {
			return
		}
	}
}

// answerRequest carries out a forwarded request and returns the answer. It returns an error if the
// request is malformed.
func (n *Node) answerRequest(ctx context.Context, f transport.Frame) (transport.Frame, error) {
	h := decoder{b: f.Head}
	kind, timeout, version, id := requestKind(h.u8()), time.Duration(h.u64()), h.u64(), h.u64()
	if err := h.end(); err != nil {
		return transport.Frame{}, err
	}
	if timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, timeout)
		defer cancel()
	}
	n.catchUp(ctx, version)
	e := encoder{b: make([]byte, 0, answerRoom)}
	e.u64(id)
	d := decoder{b: f.Body}
	var err error
	switch {
	case n.served.refuse.Load():
		e.outcome(ErrClosed)
		if kind == reqWrite {
			e.version(cluster.Version{})
		}
	case kind == reqGet:
		err = n.answerGet(ctx, &d, &e)
	case kind == reqWrite:
		err = n.answerWrite(ctx, &d, &e)
	case kind == reqScan || kind == reqSelect:
		err = n.answerScan(ctx, kind, &d, &e)
	case kind == reqSplit:
		err = n.answerSplit(ctx, &d, &e)
	case kind == reqGetMany:
		err = n.answerGetMany(ctx, &d, &e)
	default:
		err = fmt.Errorf("%w: request of kind %d", errWire, kind)
	}
	return transport.Frame{Head: e.b[:8:8], Body: e.b[8:]}, err
}

// reuseValue is the largest value buffer that is kept for the next value.
const reuseValue = 64 << 10

// answerAtOnce answers a read that does not have to wait. This node must serve the slot from
// memory, and the read must not ask for Linearizable or AtLeast. The goroutine that reads the
// stream answers such a read itself, which costs less than handing it to a worker. In all other
// cases, faults included, answerAtOnce returns false, and a worker takes the request. buf is for
// the value.
func (n *Node) answerAtOnce(ctx context.Context, f transport.Frame, buf *[]byte) (transport.Frame, bool) {
	h, d := decoder{b: f.Head}, decoder{b: f.Body}
	kind, _, version, id := requestKind(h.u8()), h.u64(), h.u64(), h.u64()
	if kind != reqGet || n.disk != nil || n.served.refuse.Load() || n.routes.Load().version < version {
		return transport.Frame{}, false
	}
	o, key := d.readOptions(), d.bytes()
	if h.end() != nil || d.end() != nil || checkKey(key) != nil || o.Linearizable || !o.AtLeast.IsZero() {
		return transport.Frame{}, false
	}
	slot, s := cluster.KeySlot(key), n.serving.Load()
	if s == nil || !s.slots.has(slot) {
		return transport.Frame{}, false
	}
	it, err := n.getHere(ctx, s, slot, key, *buf, o)
	if err != nil && err != ErrNotFound {
		return transport.Frame{}, false
	}
	if err == nil && cap(it.Value) <= reuseValue {
		*buf = it.Value[:0]
	}
	e := encoder{b: make([]byte, 0, answerRoom+len(it.Value)+answerRoom)}
	e.u64(id)
	if e.outcome(err) {
		it.Key = nil
		e.item(&it)
	}
	return transport.Frame{Head: e.b[:8:8], Body: e.b[8:]}, true
}

// answerRoom is enough for the head and most bodies of an answer.
const answerRoom = 64

// catchUp waits until this node knows the view by which the sender chose it, but no longer than a
// lease. Without that wait it might send the request back.
func (n *Node) catchUp(ctx context.Context, version uint64) {
	if n.routes.Load().version >= version {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, n.lease.keeper.Lease())
	defer cancel()
	_ = n.waitRoutes(ctx, version)
}

func (e *encoder) outcome(err error) bool {
	e.bool(err == nil)
	if err != nil {
		e.error(err)
	}
	return err == nil
}

func (n *Node) answerGet(ctx context.Context, d *decoder, e *encoder) error {
	o := d.readOptions()
	key := d.bytes()
	if err := d.end(); err != nil {
		return err
	}
	it, err := n.Get(ctx, key, nil, o)
	if e.outcome(err) {
		it.Key = nil
		e.b = slices.Grow(e.b, len(it.Value)+answerRoom)
		e.item(&it)
	}
	return nil
}
