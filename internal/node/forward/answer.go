package forward

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/admit"
	"github.com/hessonite/kv/internal/codec"
	"github.com/hessonite/kv/internal/feature"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/conn"
	"github.com/hessonite/kv/internal/node/wire"
	"github.com/hessonite/kv/internal/trace"
	"github.com/hessonite/kv/internal/wait"
	"github.com/hessonite/kv/transport"
)

// Handle handles a stream of forwarded requests.
func (srv *Server) Handle(stream transport.Stream) {
	ctx, cancel := context.WithCancel(srv.tasks.Context())
	in := &inbound{srv: srv, stream: stream, out: conn.NewSender(stream, srv.served.End),
		timeouts: wait.NewTimeouts(ctx), quick: srv.newQuick(), answers: conn.NewAnswers(),
		from: caller{srv: srv, peer: stream.Peer()}}
	defer in.from.leave()
	var wg sync.WaitGroup
	in.reads, in.others = newWorkers(&wg, in.run), newWorkers(&wg, in.run)
	wg.Go(func() {
		in.out.Run(ctx)
		cancel() // the stream is broken: no other answer would arrive
	})
	for ctx.Err() == nil {
		f, err := stream.Recv(ctx)
		if err != nil || !in.take(ctx, f) {
			break
		}
	}
	cancel()
	dropped := in.reads.stop() + in.others.stop()
	wg.Wait()
	for range dropped + in.out.Unsent() {
		srv.served.End()
	}
}

// inbound is a stream of forwarded requests.
type inbound struct {
	srv      *Server
	stream   transport.Stream
	out      *conn.Sender
	answers  *conn.Answers
	timeouts *wait.Timeouts
	// Reads have workers of their own, so that slow scans hold up no lease and no commit.
	reads, others *workers

	// These belong to the goroutine that receives.
	quick    *Quick
	from     caller
	receipts conn.Receipts
}

// take answers a request, or gives it to the workers. It returns false if the request is malformed.
func (in *inbound) take(ctx context.Context, f transport.Frame) bool {
	srv := in.srv
	h, err := decodeRequestHead(f.Head)
	if err != nil {
		in.reject(err)
		return false
	}
	// A program below the floor may know no receipts, and has to be able to read its refusal.
	knowsReceipts := h.kind == conn.ReceiptKind || conn.SenderLevel(h.id) >= feature.Floor
	if receipt, due := in.receipts.Note(f); due && knowsReceipts {
		srv.served.Begin()
		in.send(ctx, receipt)
	}
	switch h.kind {
	case conn.ReceiptKind:
		in.answers.Received(h.id)
		f.Release()
		return true
	case conn.CancelKind:
		in.reads.cancel(h.id)
		in.others.cancel(h.id)
		f.Release()
		return true
	}
	srv.served.Begin()
	var j job
	answer, ok := in.from.refuse(ctx, h)
	if !ok {
		answer, j, ok = in.quick.try(ctx, f, h)
	}
	switch {
	case ok && in.sendAtOnce(ctx, answer):
		f.Release()
	case h.kind < kinds && srv.handlers[h.kind].reads(f.Body):
		in.reads.give(ctx, j)
	default:
		in.others.give(ctx, j)
	}
	return true
}

// send sends a frame that served has counted, unless ctx ends first.
func (in *inbound) send(ctx context.Context, f transport.Frame) {
	var sent bool
	size := f.Len()
	if conn.IsLarge(f) { // the queue must not drop it: its receipt is awaited
		sent = in.out.Send(ctx, nil, f)
		if sent {
			in.answers.Sent(size)
		}
	} else {
		sent = in.out.SendInTime(ctx, f)
	}
	if !sent {
		in.srv.served.End()
	}
}

func (in *inbound) reject(malformed error) {
	in.srv.log.Warn("a peer sent a malformed request", "peer", in.from.peer.ID, "error", malformed)
	in.stream.Close()
}

// run is what a worker does with a job.
func (in *inbound) run(w *workers, j job, x *exchange) {
	defer j.frame.Release()
	left, useless := in.timeLeft(j)
	ctx, release := in.timeouts.After(left)
	defer release()
	if useless != nil {
		in.send(ctx, refusal(j.head, useless))
		return
	}
	s := &seat{Context: ctx, of: w, id: j.head.id}
	switch answer, err := in.srv.answerRequest(s, j, x); {
	case err != nil:
		in.reject(err)
		in.srv.served.End()
	case w == in.reads && conn.IsLarge(answer):
		in.sendInTurn(s, j.head, answer)
	default:
		in.send(ctx, answer)
	}
}

// timeLeft returns the time-out of a job, which counts from its arrival. It returns an error if the
// job should not be begun any more. One that has spent half of its time in the backlog is turned
// away, or the workers would get only requests that are about to expire.
func (in *inbound) timeLeft(j job) (time.Duration, error) {
	if j.since.IsZero() {
		return j.head.timeout, nil
	}
	waited := time.Since(j.since)
	left := time.Duration(0)
	ample := in.srv.state.RequestTimeout(false)
	if j.head.timeout > 0 {
		left, ample = max(j.head.timeout-waited, 1), j.head.timeout/2
	}
	if j.rest != nil { // it has happened
		return left, nil
	}
	select {
	case <-j.cancelled:
		return left, context.Canceled
	default:
	}
	if waited > ample {
		return left, in.srv.state.Overload.Refuse(admit.Requests, string(in.from.peer.ID))
	}
	return left, nil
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
	h, err := decodeRequestHead(request.Head)
	if err != nil {
		return transport.Frame{}, err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	answer, j, ok := srv.newQuick().try(ctx, request, h)
	if ok {
		return answer, nil
	}
	ctx, release := wait.NewTimeouts(ctx).After(h.timeout)
	defer release()
	return srv.answerRequest(ctx, j, new(exchange))
}

// exchange is the memory that a goroutine uses for one request after the other.
type exchange struct {
	d codec.Decoder
	e codec.Encoder
}

// answerRequest does a job, and returns the answer. It returns an error if the request is
// malformed.
func (srv *Server) answerRequest(
	ctx context.Context, j job, x *exchange,
) (_ transport.Frame, err error) {
	h := j.head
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
	PutOutcome(&e, err)
	if h.kind == Write { // its answer always has a version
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
