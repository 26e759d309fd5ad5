package reverse

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/wait"
	"github.com/hessonite/kv/transport"
)

// nextWithin is how soon a primary's next stream arrives, as long as it opens any.
const nextWithin = keepFor + 500*time.Millisecond

// Inbox is the replica's end, for one protocol. It is safe for concurrent use.
type Inbox struct {
	// Began gets a token when a primary begins to open streams. A replica that pauses between two
	// dials should then go on.
	Began chan struct{}

	protocol transport.Protocol
	waiting  chan *arrival
	last     atomic.Pointer[arrival]
}

// arrival is a stream that a primary has opened.
type arrival struct {
	stream transport.Stream
	at     time.Time
	done   context.CancelFunc // lets the handler return, which closes the stream
}

// NewInbox returns an Inbox for the streams that replace those of a protocol.
func NewInbox(p transport.Protocol) *Inbox {
	return &Inbox{Began: make(chan struct{}, 1), protocol: p, waiting: make(chan *arrival)}
}

// Listen accepts streams. The caller ends ctx before it calls remove.
func (in *Inbox) Listen(ctx context.Context, t transport.Transport) (remove func()) {
	return t.Handle(prefix+in.protocol, func(s transport.Stream) {
		ctx, done := context.WithCancel(ctx)
		defer done()
		first := in.expected(s.Peer().ID) <= 0
		a := &arrival{s, time.Now(), done}
		in.last.Store(a)
		if first {
			select {
			case in.Began <- struct{}{}:
			default:
			}
		}
		select {
		case in.waiting <- a:
			<-ctx.Done()
		case <-time.After(keepFor):
		case <-ctx.Done():
		}
	})
}

// expected returns for how long a stream from a node is still worth waiting for.
func (in *Inbox) expected(from cluster.NodeID) time.Duration {
	if a := in.last.Load(); a != nil && a.stream.Peer().ID == from {
		return nextWithin - time.Since(a.at)
	}
	return 0
}

// Open returns a stream to a primary: one that it dials, or one that the primary has opened,
// whichever comes first. ctx limits the call. The stream may close when life ends.
func (in *Inbox) Open(
	ctx, life context.Context, t transport.Transport, primary transport.Peer,
) (transport.Stream, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var taken transport.Stream
	var taker sync.WaitGroup
	taker.Go(func() { taken = in.take(ctx, life, primary.ID); cancel() })
	dialled, err := t.Dial(ctx, primary, in.protocol)
	for err != nil && ctx.Err() == nil && in.expected(primary.ID) > 0 {
		_ = wait.Sleep(ctx, in.expected(primary.ID))
	}
	cancel()
	taker.Wait()
	if taken == nil {
		return dialled, err
	}
	if err == nil {
		dialled.Close()
	}
	return taken, nil
}

// take returns the next stream from a node, or nil when ctx ends.
func (in *Inbox) take(ctx, life context.Context, from cluster.NodeID) transport.Stream {
	for {
		select {
		case a := <-in.waiting:
			if s := a.stream; s.Peer().ID == from && s.Send(ctx, transport.Frame{}) == nil {
				context.AfterFunc(life, a.done)
				return s
			}
			a.done()
		case <-ctx.Done():
			return nil
		}
	}
}
