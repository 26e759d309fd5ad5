package conn

import (
	"context"
	"errors"
	"time"

	"github.com/hessonite/kv/internal/admit"
	"github.com/hessonite/kv/internal/codec"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/transport"
)

// A stream delivers in order, and queues megabytes. On a narrow link, every request would wait
// behind these, and arrive after its caller has given up. So the receiver tells how far it has
// come, and writes wait before they are sent. Other requests are small, and do not wait.

const (
	// blockBytes is how many bytes of requests one receipt stands for.
	blockBytes = 8 << 10
	// receiptID is the ID in the head of a receipt. No request has it. The body is the number of
	// whole blocks that have arrived.
	receiptID = 0
	// linkRounds is how many round trips of bytes keep a link busy.
	linkRounds = 2

	// A primary keeps a write in memory until it answers. So a connection has at most maxUnanswered
	// bytes of writes above smallBytes under way. The primary bounds the number of small ones.
	maxUnanswered = 16 << 20
	smallBytes    = 4 << 10

	// These are the first bytes of requests that have no answer. Package forward has the other
	// kinds. CancelKind cancels the request with its ID. ReceiptKind has, in the place of an ID,
	// how many bytes of large answers have arrived.
	CancelKind  = 0x7f
	ReceiptKind = 0x7e
)

// Receipts counts what a stream has received.
type Receipts struct{ bytes uint64 }

// Note counts a request, and returns a receipt if one is due.
func (r *Receipts) Note(f transport.Frame) (receipt transport.Frame, due bool) {
	before := r.bytes / blockBytes
	if r.bytes += uint64(f.Len()); r.bytes/blockBytes == before {
		return receipt, false
	}
	e := codec.Encoder{B: make([]byte, 0, 16)}
	e.U64(receiptID)
	e.U64(r.bytes / blockBytes)
	return transport.Frame{Head: e.B[:8:8], Body: e.B[8:]}, true
}

// noteSent counts a request that the stream will deliver.
func (c *Client) noteSent(bytes int) {
	total := c.sent.Add(uint64(bytes))
	blocks := total/blockBytes - (total-uint64(bytes))/blockBytes
	if blocks > 0 {
		c.unreceived.Add(total/blockBytes, int(blocks*blockBytes))
	}
}

// Admit waits until a write may be sent. After nil, the caller calls Sent when it has sent the
// write or failed to, and Answered when it no longer waits for the answer.
func (c *Client) Admit(ctx context.Context, w admit.Claim) error {
	if w.Bytes > smallBytes {
		if err := c.enter(ctx, c.unanswered, w); err != nil {
			return err
		}
	}
	err := c.enter(ctx, c.unreceived, w)
	if err != nil {
		c.Answered(w)
	}
	return err
}

func (c *Client) enter(ctx context.Context, g *admit.Limiter, w admit.Claim) error {
	if g.TryEnter(w) {
		return nil
	}
	c.unadmitted.Add(1)
	defer c.unadmitted.Add(-1)
	c.wakeWatch() // the peer may hang
	err := g.Enter(ctx, w, c.state.RequestTimeout(false))
	if errors.Is(err, kverr.ErrOverloaded) {
		return c.state.Overload.Refuse(admit.Link, string(c.to.Node))
	}
	return err
}

// Sent follows Admit.
func (c *Client) Sent(w admit.Claim) { c.unreceived.Leave(w) }

// Answered follows Admit.
func (c *Client) Answered(w admit.Claim) {
	if w.Bytes > smallBytes {
		c.unanswered.Leave(w)
	}
}

// NoteQuit tells that the caller of a write has cancelled it, that long after it called Admit.
func (c *Client) NoteQuit(w admit.Claim, after time.Duration) {
	c.unanswered.NoteQuit(w, after)
	c.unreceived.NoteQuit(w, after)
}

// cancel tells the peer that nobody waits for a request any more, if that takes no wait.
func (c *Client) cancel(id uint64) {
	if f := notice(CancelKind, id); c.out.offer(f) {
		c.noteSent(f.Len())
	}
}
