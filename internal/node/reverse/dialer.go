package reverse

import (
	"context"
	"sync"
	"time"

	"github.com/hessonite/kv/internal/wait"
	"github.com/hessonite/kv/transport"
)

const (
	prefix = "reverse-"
	// keepFor is how long a replica keeps a stream that it has no use for.
	keepFor = 2 * time.Second
)

// Dialer is the primary's end, for one protocol. It is safe for concurrent use.
type Dialer struct {
	Transport transport.Transport
	Tasks     *wait.Tasks
	Protocol  transport.Protocol
	Serve     func(transport.Stream) // the protocol's usual handler

	waiting sync.Map // has the peers to which a stream is open and not taken, or is being opened
}

// Open opens a stream to a replica, unless one already waits there. It returns at once.
func (d *Dialer) Open(to transport.Peer) {
	if _, waits := d.waiting.LoadOrStore(to, true); waits {
		return
	}
	d.Tasks.Go(func(ctx context.Context) {
		s := d.openUntilTaken(ctx, to)
		d.waiting.Delete(to)
		if s == nil {
			return
		}
		defer s.Close()
		defer context.AfterFunc(ctx, func() { s.Close() })()
		d.Open(to) // a checkpoint needs several streams at once
		d.Serve(s)
	})
}

// openUntilTaken returns a stream that the replica has taken, or nil.
func (d *Dialer) openUntilTaken(ctx context.Context, to transport.Peer) transport.Stream {
	ctx, cancel := context.WithTimeout(ctx, transport.DefaultHandshakeTimeout+keepFor)
	defer cancel()
	s, err := d.Transport.Dial(ctx, to, prefix+d.Protocol)
	if err != nil {
		_ = wait.Sleep(ctx, keepFor/4) // the caller asks again and again
		return nil
	}
	f, err := s.Recv(ctx)
	f.Release()
	if err != nil {
		s.Close()
		return nil
	}
	return s
}
