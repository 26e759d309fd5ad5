package serve

import (
	"context"
	"errors"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/codec"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/replog"
)

// Message is a request of package txn for the primary of a slot. Env.Answer understands its body.
type Message struct {
	Slot cluster.Slot
	Body []byte
	// Once means that the message is not sent again if it may have arrived. The error matches
	// ErrUnconfirmed then.
	Once bool

	hops uint8
}

// Send brings a message to its primary, on this node or another one, and returns the answer. It
// waits for a primary as other requests do. The cluster must have feature.Transactions.
func (srv *Server) Send(ctx context.Context, m Message) ([]byte, error) {
	for p := srv.newRequestRetry(m.hops); ; {
		answer, err := srv.sendOnce(ctx, &p, m)
		if err == nil {
			return answer, nil
		}
		if again, err := p.again(ctx, err); !again {
			return nil, err
		}
	}
}

func (srv *Server) sendOnce(ctx context.Context, p *requestRetry, m Message) ([]byte, error) {
	for ctx.Err() == nil {
		s := srv.state.Serving.Load()
		if s == nil || !s.Slots.Has(m.Slot) {
			return srv.forwardMessage(ctx, p, m)
		}
		answer, err := srv.env.Answer(ctx, s, m)
		switch {
		case err == kverr.ErrLookAgain:
		case errors.Is(err, replog.ErrGateClosed) && (!s.Write || *s.Writable != *s.Slots):
			_ = srv.waitServing(ctx, s) // a hand-over or a split holds writes
		default:
			return answer, err
		}
	}
	return nil, ctx.Err()
}

func (srv *Server) forwardMessage(ctx context.Context, p *requestRetry, m Message) ([]byte, error) {
	p.away()
	if err := p.connect(ctx, m.Slot, m.hops); err != nil {
		return nil, err
	}
	t, err := srv.forwardTo(m.Slot, m.hops, false)
	if err != nil {
		return nil, err
	}
	kind, e := reqMessage, newRequest(len(m.Body))
	if m.Once {
		kind = reqOnce
	}
	e.U8(m.hops + 1)
	e.U16(uint16(m.Slot))
	e.B = append(e.B, m.Body...)
	d, err := srv.call(ctx, t, kind, e) // not released: the answer is a part of its frame
	if m.Once && d.Err != nil {
		// An answer that does not decode may have said anything.
		err = kverr.Both(kverr.ErrUnconfirmed, err)
	}
	return d.B, err
}

func (srv *Server) answerMessage(
	ctx context.Context, kind requestKind, d *codec.Decoder, e *codec.Encoder,
) error {
	m := Message{hops: d.U8(), Slot: cluster.Slot(d.U16()), Once: kind == reqOnce}
	if m.Body = d.Take(len(d.B)); m.Slot >= cluster.NumSlots || m.hops == 0 {
		d.Fail("slot or hops out of range")
	}
	if err := d.End(); err != nil {
		return err
	}
	if answer, err := srv.Send(ctx, m); putOutcome(e, err) {
		e.B = append(e.B, answer...)
	}
	return nil
}
