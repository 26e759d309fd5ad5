package node

import (
	"context"
	"fmt"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/codec"
	"github.com/hessonite/kv/replica"
	"github.com/hessonite/kv/transport"
)

// isThere reports whether a node is alive. It sends a hello, and any answer will do. A process that
// hangs does not answer, although its host accepts the connection.
func (n *Node) isThere(ctx context.Context, to transport.Peer) bool {
	_, err := n.greet(ctx, to, cluster.GroupID{})
	return err == nil
}

// isStill reports whether a node is alive and still the process that announced itself. A new process
// under the same ID may have lost what the view says about it.
func (n *Node) isStill(ctx context.Context, info cluster.NodeInfo) bool {
	head, err := n.greet(ctx, transport.Peer{ID: info.ID, Addr: info.Addr}, cluster.GroupID{})
	if err != nil {
		return false
	}
	d := codec.Decoder{B: head}
	_, st := d.U8(), readStamp(&d)
	return d.Err == nil && st.From == info.Incarnation
}

// greet sends a hello, and returns the head of the answer.
func (n *Node) greet(ctx context.Context, to transport.Peer, g cluster.GroupID) ([]byte, error) {
	s, err := n.cfg.Transport.Dial(ctx, to, protoReplicate)
	if err != nil {
		return nil, err
	}
	defer s.Close()
	if err := s.Send(ctx, transport.Frame{Head: stampOnly(msgHello, stamp{Group: g, From: n.inc})}); err != nil {
		return nil, err
	}
	f, err := s.Recv(ctx)
	return f.Head, err
}

// answerHello tells a node that has not proposed anything yet whether its offer would be accepted.
func (n *Node) answerHello(d *codec.Decoder, stream transport.Stream) {
	st := readStamp(d)
	if d.End() != nil {
		return
	}
	s := n.state.Load()
	back := stamp{Group: st.Group, Epoch: s.machine.Epoch, From: n.inc, To: st.From,
		Attempt: st.Attempt}
	if s.machine.State != replica.Primary || s.machine.Group != st.Group {
		n.send(stream, (&refusal{stamp: back, Code: refuseNotPrimary,
			Text: fmt.Sprintf("node %q is %v", n.cfg.ID, s.machine.State)}).encode())
		return
	}
	n.send(stream, stampOnly(msgWelcome, back))
}
