package wire

import (
	"context"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/codec"
	"github.com/hessonite/kv/transport"
)

// Greeter asks other nodes whether they are alive.
type Greeter struct {
	Transport transport.Transport
	From      cluster.Incarnation
}

// IsThere reports whether a node is alive. It sends a hello, and any answer will do. A process that
// hangs does not answer, although its host accepts the connection.
func (h Greeter) IsThere(ctx context.Context, to transport.Peer) bool {
	_, err := h.Greet(ctx, to, cluster.GroupID{})
	return err == nil
}

// IsStill reports whether a node is alive and still the process that announced itself. A new
// process under the same ID may have lost what the view says about it.
func (h Greeter) IsStill(ctx context.Context, info cluster.NodeInfo) bool {
	head, err := h.Greet(ctx, transport.Peer{ID: info.ID, Addr: info.Addr}, cluster.GroupID{})
	if err != nil {
		return false
	}
	d := codec.Decoder{B: head}
	_, st := d.U8(), ReadStamp(&d)
	return d.Err == nil && st.From == info.Incarnation
}

// Greet sends a hello, and returns the head of the answer.
func (h Greeter) Greet(ctx context.Context, to transport.Peer, g cluster.GroupID) ([]byte, error) {
	s, err := h.Transport.Dial(ctx, to, ProtoReplicate)
	if err != nil {
		return nil, err
	}
	defer s.Close()
	hello := StampOnly(KindHello, Stamp{Group: g, From: h.From})
	if err := s.Send(ctx, transport.Frame{Head: hello}); err != nil {
		return nil, err
	}
	f, err := s.Recv(ctx)
	return f.Head, err
}
