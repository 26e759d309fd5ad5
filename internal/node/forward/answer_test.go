//go:build heavy

package forward_test

import (
	"context"
	"io"
	"testing"
	"testing/synctest"

	"github.com/hessonite/kv/internal/codec"
	"github.com/hessonite/kv/internal/feature"
	"github.com/hessonite/kv/internal/node/forward"
	"github.com/hessonite/kv/internal/node/routing"
	"github.com/hessonite/kv/internal/testing/testnode"
	"github.com/hessonite/kv/transport"
)

// atFloor is the part of a request's ID that names the feature level of its sender.
const atFloor = uint64(feature.Floor) << 56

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
		n := testnode.Bare(nil)
		defer n.Tasks.Cancel()
		n.State.Routes.Store(&routing.Routes{})
		n.Peers.Drain(t.Context()) // so that an answer needs no more than this
		var e codec.Encoder
		e.U8(uint8(forward.Get))
		e.U64(0)           // no time-out
		e.U64(0)           // view
		e.U64(atFloor | 1) // request
		s := &slowStream{frame: transport.Frame{Head: e.B}, gone: make(chan struct{})}
		done := make(chan struct{})
		go func() {
			n.Peers.Handle(s)
			close(done)
		}()
		synctest.Wait()
		if s.asked <= forward.MaxServed {
			t.Fatalf("%d requests were taken in", s.asked)
		}
		close(s.gone)
		synctest.Wait()
		select {
		case <-done:
		default:
			t.Error("still serving a peer that is gone")
		}
		if left := forward.Served(n.Peers); left != 0 {
			t.Errorf("%d requests are still being carried out", left)
		}
	})
}
