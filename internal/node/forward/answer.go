package forward

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/codec"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/conflict"
	"github.com/hessonite/kv/internal/node/conn"
	"github.com/hessonite/kv/internal/node/wire"
	"github.com/hessonite/kv/internal/trace"
	"github.com/hessonite/kv/internal/wait"
	"github.com/hessonite/kv/transport"
)

// Handle handles a stream of forwarded requests.
func (srv *Server) Handle(stream transport.Stream) {
	w := newWorkers()
	ctx, cancel := context.WithCancel(conflict.WithSeats(srv.tasks.Context(), w))
	out := conn.NewSender(stream, srv.served.End)
	var wg sync.WaitGroup
	wg.Go(func() {
		out.Run(ctx)
		cancel() // the stream is broken: no other answer would arrive
	})
	timeouts := wait.NewTimeouts(ctx)
	w.run = func(j job, x *exchange) {
		answer, err := srv.answerRequest(timeouts, j, x)
		j.frame.Release()
		if err != nil {
			srv.log.Warn("a peer sent a malformed request", "peer", stream.Peer().ID, "error", err)
			stream.Close()
			srv.served.End()
			return
		}
		if !out.Send(ctx, nil, answer) {
			srv.served.End()
		}
	}
	quick, from := srv.newQuick(), &caller{srv: srv, peer: stream.Peer()}
	defer from.leave()
	for {
		f, err := stream.Recv(ctx)
		if err != nil {
			break
		}
		srv.served.Begin()
		var j job
		answer, ok := from.refuse(ctx, f)
		if !ok {
			answer, j, ok = quick.try(ctx, f)
		}
		if ok {
			f.Release()
			if !out.Send(ctx, nil, answer) {
				srv.served.End()
			}
			continue
		}
		if !w.give(ctx, &wg, j) {
			srv.served.End()
		}
	}
	cancel()
	close(w.jobs)
	wg.Wait()
	for range out.Unsent() {
		srv.served.End()
	}
}

// requestHeader is the header of a request.
type requestHeader struct {
	kind    Kind
	timeout time.Duration // 0: none
	view    uint64        // the version by which the sender chose this node
	id      uint64
	traced  bool
}

func decodeRequestHead(b []byte) (requestHeader, error) {
	d := codec.Decoder{B: b}
	h := requestHeader{Kind(d.U8()), time.Duration(d.U64()), d.U64(), d.U64(), false}
	h.kind, h.traced = h.kind&^traced, h.kind&traced != 0
	return h, d.End()
}

// Answer carries out one request as Handle does, and returns the answer. It returns an error if the
// request is malformed.
func (srv *Server) Answer(ctx context.Context, request transport.Frame) (transport.Frame, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	answer, j, ok := srv.newQuick().try(ctx, request)
	if ok {
		return answer, nil
	}
	return srv.answerRequest(wait.NewTimeouts(ctx), j, new(exchange))
}

// exchange is the memory that a goroutine uses for one request after the other.
type exchange struct {
	d codec.Decoder
	e codec.Encoder
}

// answerRequest does a job, and returns the answer. It returns an error if the request is
// malformed.
func (srv *Server) answerRequest(
	timeouts *wait.Timeouts, j job, x *exchange,
) (transport.Frame, error) {
	h, err := decodeRequestHead(j.frame.Head)
	if err != nil {
		return transport.Frame{}, err
	}
	ctx, release := timeouts.After(h.timeout)
	defer release()
	var waits *trace.Waits
	if h.traced {
		waits = new(trace.Waits)
		ctx = trace.With(ctx, waits)
	}
	srv.state.CatchUp(ctx, h.view)
	*x = exchange{codec.Decoder{B: j.frame.Body}, newAnswer(h.id, 0)}
	defer func() { *x = exchange{} }() // an idle worker must not keep a large request alive
	switch {
	case j.rest != nil:
		j.rest(ctx, &x.e)
	case srv.served.Refuses():
		return refusal(h, kverr.ErrClosed), nil
	case h.kind >= kinds || srv.handlers[h.kind].Answer == nil:
		err = fmt.Errorf("%w: request of kind %d", codec.ErrMalformed, h.kind)
	default:
		err = srv.handlers[h.kind].Answer(ctx, h.kind, &x.d, &x.e)
	}
	answer := answerFrame(&x.e)
	if h.traced {
		head := codec.Encoder{B: answer.Head}
		waits.Put(&head)
		answer.Head = head.B
	}
	return answer, err
}

// refusal returns the answer to a request that no handler has seen.
func refusal(h requestHeader, err error) transport.Frame {
	e := newAnswer(h.id, 0)
	if PutOutcome(&e, err); h.kind == Write { // its answer always has a version
		wire.PutVersion(&e, cluster.Version{})
	}
	return answerFrame(&e)
}

// answerSize is enough for the header and most bodies of an answer.
const answerSize = 64

// newAnswer begins the answer to a request, with space for size more bytes.
func newAnswer(id uint64, size int) codec.Encoder {
	e := codec.Encoder{B: make([]byte, 0, answerSize+size)}
	e.U64(id)
	return e
}

// answerFrame returns what newAnswer has begun, as a frame.
func answerFrame(e *codec.Encoder) transport.Frame {
	return transport.Frame{Head: e.B[:8:8], Body: e.B[8:]}
}

// PutOutcome begins the body of an answer. It reports whether err is nil.
func PutOutcome(e *codec.Encoder, err error) bool {
	e.Bool(err == nil)
	if err != nil {
		wire.PutError(e, err)
	}
	return err == nil
}
