//go:build heavy

package forward_test

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv/internal/codec"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/conn"
	"github.com/hessonite/kv/internal/node/forward"
	"github.com/hessonite/kv/internal/node/wire"
	"github.com/hessonite/kv/internal/testing/testnode"
	"github.com/hessonite/kv/transport"
)

// scriptedStream delivers what a test asks, and keeps the outcomes by the IDs of their requests.
type scriptedStream struct {
	slowStream
	requests chan transport.Frame
	outcomes sync.Map
}

func (s *scriptedStream) ask(kind forward.Kind, id int, timeout time.Duration) {
	var e codec.Encoder
	e.U8(uint8(kind))
	e.U64(uint64(timeout))
	e.U64(0) // view
	e.U64(atFloor | uint64(id))
	s.requests <- transport.Frame{Head: e.B}
}

func (s *scriptedStream) Recv(ctx context.Context) (transport.Frame, error) {
	select {
	case f := <-s.requests:
		return f, nil
	case <-ctx.Done():
		return transport.Frame{}, ctx.Err()
	}
}

func (s *scriptedStream) Send(_ context.Context, f transport.Frame) error {
	head, body := codec.Decoder{B: f.Head}, codec.Decoder{B: f.Body}
	var err error
	if !body.Bool() {
		err = wire.ReadError(&body)
	}
	s.outcomes.Store(int(head.U64()&^atFloor), err)
	return nil
}

// Scans take a second each, and keep all their workers busy. A write passes them. Of the scans that
// queue, only the one whose caller still has ample time is carried out.
func TestBacklogDropsWhatNobodyWaitsFor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := testnode.Bare(nil)
		defer n.Tasks.Cancel()
		n.Config.Patience = time.Minute
		var scans atomic.Int32
		var left atomic.Int64 // of the last request with a deadline
		answer := func(ctx context.Context, k forward.Kind, _ *codec.Decoder, e *codec.Encoder) error {
			if end, ok := ctx.Deadline(); ok {
				left.Store(int64(time.Until(end)))
			}
			if k == forward.Scan {
				scans.Add(1)
				time.Sleep(time.Second)
			}
			forward.PutOutcome(e, nil)
			return nil
		}
		n.Peers.Register(forward.Handler{Answer: answer}, forward.Scan)
		n.Peers.Register(forward.Handler{Answer: answer, Reads: func([]byte) bool { return false }},
			forward.Write)
		s := &scriptedStream{requests: make(chan transport.Frame)}
		go n.Peers.Handle(s)
		for i := range forward.MaxServed {
			s.ask(forward.Scan, 100+i, 0)
		}
		const expired, late, cancelled, ample, write = 1, 2, 3, 4, 5
		s.ask(forward.Scan, expired, time.Second/2)
		s.ask(forward.Scan, late, 3*time.Second/2)
		s.ask(forward.Scan, cancelled, 0)
		s.ask(forward.Scan, ample, 4*time.Second)
		s.ask(conn.CancelKind, cancelled, 0)
		s.ask(forward.Write, write, 0)
		synctest.Wait()
		if _, answered := s.outcomes.Load(write); !answered {
			t.Error("a write waits behind scans")
		}
		time.Sleep(3 * time.Second)
		outcome, _ := s.outcomes.Load(late)
		if err, _ := outcome.(error); !errors.Is(err, kverr.ErrOverloaded) {
			t.Errorf("a scan that had waited for most of its time got %v", outcome)
		}
		if got := scans.Load(); got != forward.MaxServed+1 || forward.Served(n.Peers) != 0 {
			t.Errorf("got %d scans, and %d requests left; want %d and none", got,
				forward.Served(n.Peers), forward.MaxServed+1)
		}
		if got := time.Duration(left.Load()); got > 3100*time.Millisecond {
			t.Errorf("a scan with 4s got %v after a second in the backlog", got)
		}
	})
}
