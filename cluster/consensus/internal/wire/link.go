package wire

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hessonite/kv/transport"
)

// Protocol is the protocol for requests to a leader, and for watching views.
const Protocol transport.Protocol = "coordinate"

// Reply is the answer of another coordinator, or the error that ended the connection.
type Reply struct {
	Code Code
	Body []byte
	Err  error
}

// Link is a connection to another coordinator. Requests are numbered, and answers may come in any
// order.
type Link struct {
	s       transport.Stream
	arrived *arrivals
	out     chan transport.Frame
	gone    chan struct{}             // closed when the stream has ended; err is set by then
	timeout func() time.Duration      // how long the other end may be silent while it is asked
	heard   atomic.Pointer[time.Time] // when the other end was last heard

	mu      sync.Mutex
	next    uint64
	pending map[uint64]chan Reply
	err     error
}

// NewLink returns a Link over s. The caller calls Run. The requests name the feature level that
// this program knows. timeout is how long the other end may be silent while it is asked.
func NewLink(s transport.Stream, knows uint32, timeout func() time.Duration) *Link {
	l := &Link{s: s, arrived: newArrivals(s), out: make(chan transport.Frame),
		gone: make(chan struct{}), timeout: timeout, pending: map[uint64]chan Reply{},
		next: uint64(knows) << levelShift}
	l.hear()
	return l
}

func (l *Link) hear() {
	now := time.Now()
	l.heard.Store(&now)
}

// Run sends requests and delivers answers until the stream ends.
func (l *Link) Run(ctx context.Context) {
	ctx, cancel := context.WithCancel(ctx)
	stop := context.AfterFunc(ctx, func() { _ = l.s.Close() })
	defer stop()
	sender := make(chan struct{})
	go func() {
		defer close(sender)
		SendAll(ctx, l.s, l.out)
	}()
	var err error
	for {
		var f transport.Frame
		if f, err = l.s.Recv(ctx); err != nil {
			break
		}
		l.hear()
		var id uint64
		var c Code
		if id, c, err = DecodeAnswer(f.Head); err != nil {
			break
		}
		l.mu.Lock()
		ch := l.pending[id]
		delete(l.pending, id)
		l.mu.Unlock()
		if ch != nil {
			ch <- Reply{Code: c, Body: f.Body}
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
		ch <- Reply{Err: err}
	}
	l.pending = nil
}

// SendAll sends frames until the stream or ctx ends.
func SendAll(ctx context.Context, s transport.Stream, out <-chan transport.Frame) {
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

// Broken reports whether the stream has ended.
func (l *Link) Broken() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.err != nil
}

// DefaultTimeout is how long a leader works on a request that has no deadline.
const DefaultTimeout = 10 * time.Second

// TimeLeft returns how much time a request has.
func TimeLeft(ctx context.Context, otherwise time.Duration) time.Duration {
	if dl, ok := ctx.Deadline(); ok {
		return max(time.Until(dl), time.Millisecond)
	}
	return otherwise
}

// Ask sends a request and waits for its answer. sent is false if certainly no byte of it has
// arrived.
func (l *Link) Ask(ctx context.Context, r Request, body []byte) (rep Reply, sent bool) {
	ch := make(chan Reply, 1)
	l.mu.Lock()
	if l.err != nil {
		defer l.mu.Unlock()
		return Reply{Err: l.err}, false
	}
	l.next++
	r.ID = l.next
	l.pending[r.ID] = ch
	l.mu.Unlock()
	r.Timeout = TimeLeft(ctx, max(DefaultTimeout, 2*l.timeout()))
	select {
	case l.out <- transport.Frame{Head: r.Head(), Body: body}:
	case <-l.gone:
		return Reply{Err: l.err}, false
	case <-ctx.Done():
		l.forget(r.ID)
		return Reply{Err: ctx.Err()}, false
	}
	return l.await(ctx, r.ID, ch), true
}

// await waits for an answer. Meanwhile it asks the other end for signs of life. A peer that hangs
// counts as dead, and await then ends the link.
func (l *Link) await(ctx context.Context, id uint64, ch <-chan Reply) Reply {
	began := time.Now()
	tick := time.NewTicker(l.timeout() / pingsPerTimeout)
	defer tick.Stop()
	var ping chan<- transport.Frame // nil: no ping is due
	for {
		select {
		case rep := <-ch:
			return rep
		case <-ctx.Done():
			l.forget(id)
			return Reply{Err: ctx.Err()}
		case ping <- pingFrame():
			ping = nil
		case <-tick.C:
			ping = l.out
			if l.arrived.more() {
				l.hear()
			}
			if min(time.Since(began), time.Since(*l.heard.Load())) >= l.timeout() {
				_ = l.s.Close() // this ends the request with an error, and all others
			}
		}
	}
}

// pingsPerTimeout is how many times a silent peer is asked for a sign of life before it counts as
// dead.
const pingsPerTimeout = 4

// pingFrame returns a request that coordinators of every release answer at once, whether they lead
// or not. Nobody waits for the answer, which only serves as a sign of life.
func pingFrame() transport.Frame {
	return transport.Frame{Head: Request{Kind: AskVoters, Timeout: time.Second}.Head()}
}

func (l *Link) forget(id uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.pending, id)
}
