package pull

import (
	"context"
	"sync"

	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/config"
	"github.com/hessonite/kv/internal/node/wire"
	"github.com/hessonite/kv/transport"
)

// Open opens a stream to a peer, and sends its request.
func Open(
	ctx context.Context, cfg *config.Config, to transport.Peer, request []byte,
) (transport.Stream, error) {
	ctx, cancel := cfg.WithTimeout(ctx, cfg.ConnectTimeout)
	defer cancel()
	s, err := cfg.Transport.Dial(ctx, to, wire.ProtoWatch)
	if err != nil {
		return nil, err
	}
	if err := s.Send(ctx, transport.Frame{Body: request}); err != nil {
		s.Close()
		return nil, err
	}
	return s, nil
}

// Recv receives a frame. It gives up when no byte has arrived for LinkTimeout.
func Recv(ctx context.Context, cfg *config.Config, s transport.Stream) (transport.Frame, error) {
	arrived := func() int64 { return 0 }
	if c, ok := s.(transport.ArrivalCounter); ok {
		arrived = c.Arrived
	}
	for {
		before := arrived()
		silence, cancel := cfg.WhileSlow(ctx, cfg.LinkTimeout)
		f, err := s.Recv(silence)
		late := silence.Err() != nil && ctx.Err() == nil
		cancel()
		if err == nil || !late {
			return f, err
		}
		if arrived() == before {
			return f, kverr.ErrHangs
		}
	}
}

// Answer sends the answer to one request. ctx ends when the peer closes the stream.
type Answer func(ctx context.Context, s transport.Stream)

// Serve handles a stream that a peer has opened. accept decodes the request, and must not keep its
// bytes.
func Serve(
	ctx context.Context, cfg *config.Config, s transport.Stream,
	accept func(request []byte) (Answer, error),
) {
	var wg sync.WaitGroup
	defer wg.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	f, err := Recv(ctx, cfg, s)
	if err != nil {
		return
	}
	answer, err := accept(f.Body)
	f.Release()
	if err != nil {
		cfg.Logger.Warn("a peer sent a malformed request", "peer", s.Peer().ID, "error", err)
		return
	}
	wg.Go(func() {
		defer cancel()
		_, _ = s.Recv(ctx) // nothing more comes but the end of the stream
	})
	answer(ctx, s)
}
