package forward

import (
	"context"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/admit"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/conn"
	"github.com/hessonite/kv/transport"
)

// A large answer to a read waits while the link to the caller is behind. If it does not get its
// turn, a refusal goes in its place. So small answers, and those of writes, find the stream free.

// NoteSlot tells which slot a forwarded read is about. If not all answers can be sent, those of the
// slot that has the most are refused first.
func NoteSlot(ctx context.Context, slot cluster.Slot) {
	if s, ok := ctx.Value(admit.SeatKey{}).(*seat); ok {
		s.slot = slot
	}
}

// sendAtOnce sends an answer, unless that is large and has to wait. Only a read has such an answer
// at once, so a worker can carry it out again.
func (in *inbound) sendAtOnce(ctx context.Context, answer transport.Frame) bool {
	if conn.IsLarge(answer) {
		claim := admit.Claim{Bytes: answer.Len()}
		if !in.answers.TryAdmit(claim) {
			return false
		}
		defer in.answers.Leave(claim)
	}
	in.send(ctx, answer)
	return true
}

// sendInTurn sends the large answer to a read, or a refusal.
func (in *inbound) sendInTurn(s *seat, h requestHeader, answer transport.Frame) {
	claim := admit.Claim{Bytes: answer.Len(), Source: uint16(s.slot)}
	if !in.answers.TryAdmit(claim) {
		if err := in.awaitTurn(s, claim); err != nil {
			in.send(s, refusal(h, err))
			return
		}
	}
	defer in.answers.Leave(claim)
	in.send(s, answer)
}

func (in *inbound) awaitTurn(s *seat, claim admit.Claim) error {
	defer s.of.hold(claim.Bytes)()
	// Without a seat the answer keeps its worker. So the backlog holds further reads back, before
	// they take memory for their answers.
	ctx := s.Context
	if s.Take() {
		defer s.Leave()
		ctx = s
	}
	err := in.answers.Admit(ctx, claim, in.srv.state.RequestTimeout(false))
	if err == kverr.ErrOverloaded {
		return in.srv.state.Overload.Refuse(admit.Answers, string(in.from.peer.ID))
	}
	return err
}
