package serve

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/codec"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/conflict"
	"github.com/hessonite/kv/internal/node/conn"
	"github.com/hessonite/kv/internal/node/request"
	"github.com/hessonite/kv/internal/node/wire"
	"github.com/hessonite/kv/internal/wait"
	"github.com/hessonite/kv/transport"
)

// maxServed is how many forwarded requests of one peer are carried out at the same time. Further
// ones wait in the peer's stream.
const maxServed = 256

// Handle handles a stream of forwarded requests.
func (srv *Server) Handle(stream transport.Stream) {
	ctx, cancel := context.WithCancel(conflict.LimitWaiters(srv.tasks.Context(), maxServed/2))
	out := conn.NewSender(stream, srv.served.End)
	var wg sync.WaitGroup
	wg.Go(func() {
		out.Run(ctx)
		cancel() // the stream is broken: no other answer would arrive
	})
	timeouts := wait.NewTimeouts(ctx)
	w := workers{jobs: make(chan job), run: func(j job) {
		answer, err := srv.answerRequest(timeouts, j)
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
	}}
	quick, from := &atOnce{srv: srv}, &caller{srv: srv, peer: stream.Peer()}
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

// job is a request for a worker.
type job struct {
	frame    transport.Frame
	appended *appended // if set, the request must not be carried out again, only answered
}

// workers carries out the requests of one stream. Some of its goroutines stay and take further
// requests, because a new goroutine has to grow its stack first.
type workers struct {
	jobs chan job // unbuffered: a job is sent only to a worker that waits
	run  func(job)
	n    atomic.Int32
	// idle counts the workers that wait for a request. The goroutine that gives one of them a
	// request decrements it, so the worker counts as busy from then on.
	idle atomic.Int32
}

// idleWorkers is how many workers stay and wait for further requests of a stream.
const idleWorkers = 32

// give hands a request to a worker. It returns false if ctx has ended.
func (w *workers) give(ctx context.Context, wg *sync.WaitGroup, j job) bool {
	select {
	case w.jobs <- j:
		w.idle.Add(-1)
		return true
	default:
	}
	if w.n.Load() < maxServed { // only the caller of give increments it
		w.n.Add(1)
		wg.Go(func() {
			defer w.n.Add(-1)
			w.work(j)
		})
		return true
	}
	select {
	case w.jobs <- j:
		w.idle.Add(-1)
		return true
	case <-ctx.Done():
		return false
	}
}

// work carries out j and further requests, until jobs is closed or enough other workers are idle.
func (w *workers) work(j job) {
	for open := true; open; j, open = <-w.jobs {
		w.run(j)
		if w.idle.Add(1) > idleWorkers {
			w.idle.Add(-1)
			return
		}
	}
}

// requestHeader is the header of a request.
type requestHeader struct {
	kind    requestKind
	timeout time.Duration // 0: none
	view    uint64        // the version by which the sender chose this node
	id      uint64
}

func decodeRequestHead(b []byte) (requestHeader, error) {
	d := codec.Decoder{B: b}
	h := requestHeader{requestKind(d.U8()), time.Duration(d.U64()), d.U64(), d.U64()}
	return h, d.End()
}

// answerRequest carries out a forwarded request and returns the answer. It returns an error if the
// request is malformed.
func (srv *Server) answerRequest(timeouts *wait.Timeouts, j job) (transport.Frame, error) {
	h, err := decodeRequestHead(j.frame.Head)
	if err != nil {
		return transport.Frame{}, err
	}
	ctx, release := timeouts.After(h.timeout)
	defer release()
	srv.state.CatchUp(ctx, h.view)
	e, d := newAnswer(h.id, 0), codec.Decoder{B: j.frame.Body}
	switch kind, w := h.kind, j.appended; {
	case w != nil:
		v, err := srv.concludeWrite(ctx, w.term, w.lsn, w.o, w.err)
		putOutcome(&e, err)
		wire.PutVersion(&e, v)
	case srv.served.Refuses():
		putOutcome(&e, kverr.ErrClosed)
		if kind == reqWrite {
			wire.PutVersion(&e, cluster.Version{})
		}
	case kind == reqGet:
		err = srv.answerGet(ctx, &d, &e)
	case kind == reqWrite:
		err = srv.answerWrite(ctx, &d, &e)
	case kind == reqScan || kind == reqSelect || kind == reqSorted:
		err = srv.answerScan(ctx, kind, &d, &e)
	case kind == reqSplit:
		err = srv.answerSplit(ctx, &d, &e)
	case kind == reqGetMany:
		err = srv.answerGetMany(ctx, &d, &e)
	case kind == reqMessage || kind == reqOnce:
		err = srv.answerMessage(ctx, kind, &d, &e)
	default:
		err = fmt.Errorf("%w: request of kind %d", codec.ErrMalformed, kind)
	}
	return answerFrame(&e), err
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

func putOutcome(e *codec.Encoder, err error) bool {
	e.Bool(err == nil)
	if err != nil {
		wire.PutError(e, err)
	}
	return err == nil
}

func (srv *Server) answerGet(ctx context.Context, d *codec.Decoder, e *codec.Encoder) error {
	o := request.ReadReadOptions(d)
	key := d.Bytes()
	if err := d.End(); err != nil {
		return err
	}
	it, err := srv.Get(ctx, key, nil, o)
	if putOutcome(e, err) {
		it.Key = nil
		e.B = slices.Grow(e.B, len(it.Value)+answerSize)
		request.PutItem(e, &it)
	}
	return nil
}
