package node

import (
	"fmt"

	"github.com/hessonite/kv/internal/codec"
	"github.com/hessonite/kv/internal/node/wire"
	"github.com/hessonite/kv/replica"
	"github.com/hessonite/kv/transport"
)

// answerHello tells a node that has not proposed anything yet whether its offer would be accepted.
func (n *Node) answerHello(d *codec.Decoder, stream transport.Stream) {
	st := wire.ReadStamp(d)
	if d.End() != nil {
		return
	}
	s := n.state.Load()
	back := wire.Stamp{Group: st.Group, Epoch: s.Machine.Epoch, From: n.inc, To: st.From,
		Attempt: st.Attempt}
	if s.Machine.State != replica.Primary || s.Machine.Group != st.Group {
		n.send(stream, (&wire.Refusal{Stamp: back, Code: wire.RefuseNotPrimary,
			Text: fmt.Sprintf("node %q is %v", n.cfg.ID, s.Machine.State)}).Encode())
		return
	}
	n.send(stream, wire.StampOnly(wire.KindWelcome, back))
}
