//go:build heavy

package mux

import (
	"context"
	"testing"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/transport"
	"github.com/hessonite/kv/transport/transporttest"
)

// second is the second node of a host, under the host's name, by which the suite knows it.
type second struct{ port }

func (s second) Dial(
	ctx context.Context, to transport.Peer, p transport.Protocol,
) (transport.Stream, error) {
	if to.ID != "" {
		to.ID = Name(to.ID, 2)
	}
	st, err := s.port.Dial(ctx, to, p)
	if err != nil {
		return nil, err
	}
	return byHost{st.(able)}, nil
}

func (s second) Handle(p transport.Protocol, h func(transport.Stream)) func() {
	accept := func(st transport.Stream) { h(byHost{st.(able)}) }
	own, first := s.port.Handle(p, accept), s.Node(1).Handle(p, accept)
	return func() { own(); first() }
}

type able interface {
	transport.TrySender
	transport.ArrivalCounter
}

type byHost struct{ able }

func (s byHost) Peer() transport.Peer {
	p := s.able.Peer()
	p.ID, _ = Parse(p.ID)
	return p
}

func TestConformance(t *testing.T) {
	testkit.RealTime(t)
	transporttest.Run(t, func(testing.TB) transporttest.Open {
		return func(id cluster.NodeID) (transport.Transport, error) {
			tcp, err := transport.ListenTCP("127.0.0.1:0", transport.TCPOptions{NodeID: id})
			return second{port{New(tcp, id), 2}}, err
		}
	})
}
