package txn

import (
	"context"
	"errors"
	"slices"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/admit"
	"github.com/hessonite/kv/internal/codec"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/forward"
	"github.com/hessonite/kv/internal/node/replog"
	"github.com/hessonite/kv/internal/node/request"
	"github.com/hessonite/kv/internal/node/state"
	"github.com/hessonite/kv/internal/node/write"
)

// send brings a message to the primary of a slot, on this node or another one, and returns the
// answer. It waits for a primary as other requests do.
func (svc *Service) send(ctx context.Context, slot cluster.Slot, m *message) (answer, error) {
	return svc.deliver(ctx, slot, m, 0)
}

// deliver is send for a message that was forwarded so often.
func (svc *Service) deliver(
	ctx context.Context, slot cluster.Slot, m *message, hops uint8,
) (answer, error) {
	for p := svc.Peers.NewRetry(hops); ; {
		a, err := svc.try(ctx, &p, slot, m, hops)
		if err == nil {
			return a, nil
		}
		if again, err := p.Again(ctx, err); !again {
			return answer{}, err
		}
	}
}

func (svc *Service) try(
	ctx context.Context, p *forward.Retry, slot cluster.Slot, m *message, hops uint8,
) (answer, error) {
	for ctx.Err() == nil {
		s := svc.State.Serving.Load()
		if s == nil || !s.Slots.Has(slot) {
			return svc.forward(ctx, p, slot, m, hops)
		}
		a, err := svc.answerHere(ctx, s, m)
		switch {
		case err == kverr.ErrLookAgain:
		case errors.Is(err, replog.ErrGateClosed) && (!s.Write || *s.Writable != *s.Slots):
			_ = svc.State.WaitServing(ctx, s) // a hand-over or a split holds writes
		default:
			return a, err
		}
	}
	return answer{}, ctx.Err()
}

// answerHere is answer for a message that stays as it is, because it may be sent again.
func (svc *Service) answerHere(
	ctx context.Context, s *state.Ownership, m *message,
) (answer, error) {
	own := *m
	if m.kind == msgRead || m.kind == msgPage { // these need no copy on the heap
		return svc.answerRead(ctx, s, &own)
	}
	a, err := svc.answer(ctx, s, new(own))
	if err == nil && m.ofQuery {
		a.version = svc.logEnd(s)
	}
	return a, err
}

// forward sends a message to another node. Operations that may have arrived are never sent again:
// a late copy would be applied twice. A commit without them is sent again only by a caller that
// knows of it. For both, the error of a lost answer matches ErrUnconfirmed.
func (svc *Service) forward(
	ctx context.Context, p *forward.Retry, slot cluster.Slot, m *message, hops uint8,
) (a answer, err error) {
	p.Away()
	if err := p.Connect(ctx, slot, hops); err != nil {
		return a, err
	}
	t, err := svc.Peers.Target(slot, hops, false)
	if err != nil {
		return a, err
	}
	kind, claim := forward.Message, admit.Claim{}
	if m.kind == msgPrepare || m.kind == msgCommit {
		kind = forward.MessageOnce
	}
	if kind == forward.MessageOnce && len(m.ops) > 0 {
		claim = write.ClaimOf(m.ops, request.WriteOptions{Run: &m.run, Ends: m.kind == msgCommit})
		claim.Early = m.kind == msgPrepare
	}
	// The answer is not released: the items are parts of its frame.
	encode := func() *codec.Encoder { return m.request(slot, hops) }
	d, err := svc.Peers.CallWrite(ctx, t, kind, claim, encode)
	if err != nil && d.Err == nil {
		return a, err
	}
	if err == nil {
		a, err = decodeAnswer(d.B)
	}
	if err == nil && a.moved && !a.served.Has(slot) {
		err = codec.ErrMalformed
	}
	if err != nil && kind == forward.MessageOnce { // such an answer may have said anything
		err = kverr.Both(kverr.ErrUnconfirmed, err)
	}
	return a, err
}

// request encodes a message for another node. hops is how often it was forwarded before.
func (m *message) request(slot cluster.Slot, hops uint8) *codec.Encoder {
	e := forward.NewRequest(m.size())
	e.U8(hops + 1)
	e.U16(uint16(slot))
	m.put(e)
	return e
}

// isRead reports whether a forwarded message reads data. Its kind follows the hops and the slot.
func isRead(body []byte) bool {
	reads := []kind{msgRead, msgPage, msgCount, msgAdopt, msgLockAhead, msgAwait}
	return len(body) > 3 && slices.Contains(reads, kind(body[3]))
}

// answerForwarded answers a message of another node.
func (svc *Service) answerForwarded(
	ctx context.Context, _ forward.Kind, d *codec.Decoder, e *codec.Encoder,
) error {
	hops, slot := d.U8(), cluster.Slot(d.U16())
	body := d.Take(len(d.B))
	if slot >= cluster.NumSlots || hops == 0 {
		d.Fail("slot or hops out of range")
	}
	if err := d.End(); err != nil {
		return err
	}
	forward.NoteSlot(ctx, slot)
	var a answer
	m, err := decodeMessage(body)
	if err == nil && (svc.isHere(slot) || !svc.answerAsKeeper(m)) {
		a, err = svc.deliver(ctx, slot, m, hops)
	}
	if forward.PutOutcome(e, err) {
		a.put(e)
	}
	return nil
}

// Answer carries out an encoded message, as if another node had sent it to this primary. It is for
// tests that deliver messages late, or make them up.
func (svc *Service) Answer(ctx context.Context, body []byte) ([]byte, error) {
	m, err := decodeMessage(body)
	if err != nil {
		return nil, err
	}
	a, err := svc.answer(ctx, svc.State.Serving.Load(), m)
	var e codec.Encoder
	a.put(&e)
	return e.B, err
}
