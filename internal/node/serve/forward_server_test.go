package serve

import (
	"context"
	"errors"
	"io"
	"testing"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/codec"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/request"
	"github.com/hessonite/kv/internal/node/routing"
	"github.com/hessonite/kv/internal/node/wire"
	"github.com/hessonite/kv/internal/testing/synctest"
	"github.com/hessonite/kv/internal/wait"
	"github.com/hessonite/kv/transport"
)

// slowStream is of a peer that asks without end and does not take the answers.
type slowStream struct {
	frame transport.Frame
	gone  chan struct{}
	asked int
}

func (s *slowStream) Recv(ctx context.Context) (transport.Frame, error) {
	select {
	case <-s.gone:
		return transport.Frame{}, io.ErrUnexpectedEOF
	case <-ctx.Done():
		return transport.Frame{}, ctx.Err()
	default:
		s.asked++
		return s.frame, nil
	}
}

func (s *slowStream) Send(context.Context, transport.Frame) error {
	<-s.gone
	return io.ErrClosedPipe
}

func (s *slowStream) Peer() transport.Peer { return transport.Peer{ID: "peer"} }
func (s *slowStream) CloseWrite() error    { return nil }
func (s *slowStream) Close() error         { return nil }

// A peer that goes away while as many of its requests as are carried out at a time wait to be
// answered holds nothing up: what was begun for it ends, and is not waited for by who hands over.
func TestRequestsOfAPeerThatIsGone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := bareNode()
		defer n.tasks.Cancel()
		n.state.Routes.Store(&routing.Routes{})
		n.served.Drain(t.Context()) // so that an answer needs no more than this
		var e codec.Encoder
		e.U8(uint8(reqGet))
		e.U64(0) // no time-out
		e.U64(0) // view
		e.U64(1) // request
		s := &slowStream{frame: transport.Frame{Head: e.B}, gone: make(chan struct{})}
		done := make(chan struct{})
		go func() {
			n.Handle(s)
			close(done)
		}()
		synctest.Wait()
		if s.asked <= maxServed {
			t.Fatalf("%d requests were taken in", s.asked)
		}
		close(s.gone)
		synctest.Wait()
		select {
		case <-done:
		default:
			t.Error("still serving a peer that is gone")
		}
		if left := n.served.Count(); left != 0 {
			t.Errorf("%d requests are still being carried out", left)
		}
	})
}

// An answer to a write that does not decode leaves the outcome open, also if it was to be an error.
func TestMalformedAnswerToAWrite(t *testing.T) {
	for _, b := range [][]byte{{1}, {1, 2, 3}, {0}, {0, 99}, {0, wire.ErrPlain, 1}} {
		a := answered{Decoder: codec.Decoder{B: b}, came: true}
		var err error
		if !a.Bool() {
			err = wire.ReadError(&a.Decoder)
		}
		if v, err := a.written(err, nil); !errors.Is(err, kverr.ErrUnconfirmed) || !v.IsZero() {
			t.Errorf("%v: %v, %v", b, v, err)
		}
	}
}

func frame(head, body []byte) transport.Frame { return transport.Frame{Head: head, Body: body} }

func TestRequestsOutOfRange(t *testing.T) {
	n := bareNode()
	head := func(k requestKind) []byte {
		return encoded(func(e *codec.Encoder) { e.U8(uint8(k)); e.U64(0); e.U64(0); e.U64(7) })
	}
	scan := func(slot, last, limit uint16) []byte {
		return encoded(func(e *codec.Encoder) {
			request.PutReadOptions(e, request.ReadOptions{})
			e.Bytes(nil)
			e.U16(slot)
			e.U16(last)
			e.Bytes(nil)
			e.U16(limit)
		})
	}
	for name, f := range map[string]transport.Frame{
		"kind":          frame(head(99), nil),
		"empty head":    frame(nil, nil),
		"empty body":    frame(head(reqGet), nil),
		"slot":          frame(head(reqScan), scan(cluster.NumSlots, cluster.NumSlots-1, 1)),
		"last slot":     frame(head(reqScan), scan(0, cluster.NumSlots, 1)),
		"no limit":      frame(head(reqScan), scan(0, 1, 0)),
		"limit too big": frame(head(reqScan), scan(0, 1, pageItems+1)),
	} {
		_, err := n.answerRequest(wait.NewTimeouts(t.Context()), job{frame: f})
		if !errors.Is(err, codec.ErrMalformed) {
			t.Errorf("%s: %v", name, err)
		}
	}
	if _, err := n.answerRequest(wait.NewTimeouts(t.Context()),
		job{frame: frame(head(reqScan), scan(0, 1, pageItems))}); err != nil {
		t.Errorf("a request in range: %v", err)
	}
}
