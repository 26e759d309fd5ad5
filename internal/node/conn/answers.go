package conn

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/hessonite/kv/internal/admit"
	"github.com/hessonite/kv/internal/codec"
	"github.com/hessonite/kv/transport"
)

// The answers of a stream have a window too, as its requests have (flow.go). Only the node that
// answers knows their size, so they wait there. Only large ones count, and only those wait.

// IsLarge reports whether an answer counts for the window of its stream.
func IsLarge(answer transport.Frame) bool { return answer.Len() > smallBytes }

// Answers is the window of a stream's answers, at the node that sends them.
type Answers struct {
	limiter *admit.Limiter
	sent    atomic.Uint64 // bytes of large answers
	// confirms is set by the caller's first receipt. Without receipts, no answer waits.
	confirms atomic.Bool
}

// NewAnswers returns the window of a new stream.
func NewAnswers() *Answers { return &Answers{limiter: admit.NewLimiter(linkRounds)} }

// TryAdmit is Admit without a wait.
func (a *Answers) TryAdmit(c admit.Claim) bool { return a.limiter.TryEnter(c) }

// Admit waits until a large answer may be sent, as Limiter.Enter does. After nil, Leave follows.
func (a *Answers) Admit(ctx context.Context, c admit.Claim, patience time.Duration) error {
	return a.limiter.Enter(ctx, c, patience)
}

// Leave follows Admit, and Sent if the answer was sent.
func (a *Answers) Leave(c admit.Claim) { a.limiter.Leave(c) }

// Sent counts a large answer that the stream will deliver.
func (a *Answers) Sent(bytes int) {
	total := a.sent.Add(uint64(bytes))
	if a.confirms.Load() {
		a.limiter.Add(total, bytes)
	}
}

// Received takes the caller's receipt for so many bytes in all.
func (a *Answers) Received(total uint64) {
	a.confirms.Store(true)
	a.limiter.Advance(total)
}

// noteAnswer counts an answer that has arrived.
func (c *Client) noteAnswer(f transport.Frame) {
	if !IsLarge(f) {
		return
	}
	c.received.Add(uint64(f.Len()))
	select {
	case c.unconfirmed <- struct{}{}:
	default:
	}
}

// confirm sends the receipts for answers, until ctx ends. The first one only says that others will
// follow. The goroutine that receives cannot send them: it must not wait for the other direction.
func (c *Client) confirm(ctx context.Context) {
	for {
		receipt := notice(ReceiptKind, c.received.Load())
		if c.out.Send(ctx, nil, receipt) {
			c.noteSent(receipt.Len())
		}
		select {
		case <-c.unconfirmed:
		case <-ctx.Done():
			return
		}
	}
}

// notice returns a request that has no answer, with a number in the place of its ID.
func notice(kind uint8, number uint64) transport.Frame {
	var e codec.Encoder
	e.U8(kind)
	e.U64(0) // no time-out
	e.U64(0) // no view
	e.U64(number)
	return transport.Frame{Head: e.B}
}
