package forward

import (
	"context"

	"github.com/hessonite/kv/internal/codec"
	"github.com/hessonite/kv/internal/node/state"
	"github.com/hessonite/kv/transport"
)

// A request that need not wait is carried out by the goroutine that reads its stream. That costs
// less than handing it to a worker, and the answers to requests that came together leave together.
// This goroutine must never wait for another node, because all requests of the peer would wait
// too. So in every other case, faults included, a worker takes the request.

// AtOnce tries to carry out a request without a wait, on a primary. It answers by calling q.Answer.
// If it does not, Handler.Answer gets the request, unless AtOnce has returned a Rest.
type AtOnce func(ctx context.Context, s *state.Ownership, d *codec.Decoder, q *Quick) Rest

// Rest answers a request that was carried out at once, and then had to wait after all.
type Rest func(context.Context, *codec.Encoder)

// QuickBytes is the largest value that is written at once, and the largest buffer that a handler
// should keep for its next request.
const QuickBytes = 64 << 10

// blockSize is how much memory is allocated at a time for short answers.
const blockSize = 4 << 10

// Quick holds the memory that the quick requests of one stream share.
type Quick struct {
	srv      *Server
	handlers [kinds]AtOnce
	id       uint64 // of the present request
	x        exchange
	block    []byte // what no answer has used yet
}

func (srv *Server) newQuick() *Quick {
	q := &Quick{srv: srv}
	for k, h := range srv.handlers {
		if h.AtOnce != nil {
			q.handlers[k] = h.AtOnce()
		}
	}
	return q
}

// Answer begins the answer, with space for size more bytes. Short answers share one allocation.
func (q *Quick) Answer(size int) *codec.Encoder {
	need := answerSize + size
	if need > blockSize/8 {
		q.x.e = newAnswer(q.id, size)
		return &q.x.e
	}
	if len(q.block) < need {
		q.block = make([]byte, blockSize)
	}
	q.x.e, q.block = codec.Encoder{B: q.block[:0:need]}, q.block[need:]
	q.x.e.U64(q.id)
	return &q.x.e
}

// try returns the answer to a request, or else the job that a worker has to do for it.
func (q *Quick) try(
	ctx context.Context, f transport.Frame, h requestHeader,
) (answer transport.Frame, j job, ok bool) {
	srv, j := q.srv, job{frame: f, head: h}
	s := srv.state.Serving.Load()
	if s == nil || h.kind >= kinds || q.handlers[h.kind] == nil ||
		srv.served.Refuses() || srv.state.Routes.Load().Version < h.view {
		return answer, j, false
	}
	q.id, q.x.d = h.id, codec.Decoder{B: f.Body}
	j.rest = q.handlers[h.kind](ctx, s, &q.x.d, q)
	if ok = q.x.e.B != nil; ok {
		answer = answerFrame(&q.x.e)
	}
	q.x = exchange{}
	return answer, j, ok
}
