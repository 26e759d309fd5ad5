package raftnode

import (
	"context"
	"sync"
	"time"

	"github.com/hessonite/kv/cluster/consensus/internal/raftnode/raftstore"
	"github.com/hessonite/kv/cluster/consensus/internal/serverid"
	"github.com/hessonite/kv/internal/wait"
)

// GiveHeadStart prepares a follower for AskToLead. A voter refuses its vote to a candidate whose
// log is shorter than its own. If the successor lacks an entry that the others have, it loses, and
// there is no leader until a time-out. So for a moment the leader sends new entries only to the
// successor, and waits until that has stored all that the others were sent.
//
// GiveHeadStart also returns if the successor does not catch up in time. The head start then lasts
// as long again, to leave time for the election, and ends by itself. Nothing is committed without
// the successor meanwhile. So a head start never exceeds two heartbeat time-outs, however starved
// the voters are, and a term has only one. After that one, GiveHeadStart waits for the successor
// without holding entries back from the others.
//
// GiveHeadStart returns false at once if the head start of another call still lasts.
func (n *Node) GiveHeadStart(to serverid.ID) bool {
	// The request under way has to be answered first, and then the one with the missing entries.
	patience := min(n.config.Heartbeat/4+2*n.RoundTrip(to), n.config.Heartbeat)
	sent, ok := n.sender.headStart.begin(to, 2*patience)
	if !ok {
		return false
	}
	ctx, cancel := context.WithTimeout(n.env.Context, patience)
	defer cancel()
	for {
		confirmed := n.sender.confirmed.Wait()
		if n.HasStored(to, sent) {
			return true
		}
		select {
		case <-confirmed:
		case <-ctx.Done():
			return true
		}
	}
}

// headStart decides when a leader's entries may be sent to which follower.
type headStart struct {
	mu    sync.Mutex
	sent  raftstore.Position // the last entry that any follower was sent outside a head start
	to    serverid.ID
	until time.Time // zero if the term of sent has had no head start
}

// begin keeps the entries after sent from all followers but one, unless this term has had a head
// start. ok is false while that earlier head start lasts.
func (h *headStart) begin(to serverid.ID, length time.Duration) (sent raftstore.Position, ok bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	ok = time.Until(h.until) <= 0
	if h.until.IsZero() {
		h.to, h.until = to, time.Now().Add(length)
	}
	return h.sent, ok
}

// await waits until a follower may get the log up to end, or until ctx ends.
func (h *headStart) await(ctx context.Context, id serverid.ID, end raftstore.Position) error {
	for left := h.admit(id, end); left > 0; left = h.admit(id, end) {
		if err := wait.Sleep(ctx, left); err != nil {
			return err
		}
	}
	return nil
}

// admit returns how long a follower has yet to wait for the log up to end.
func (h *headStart) admit(id serverid.ID, end raftstore.Position) time.Duration {
	h.mu.Lock()
	defer h.mu.Unlock()
	switch left := time.Until(h.until); {
	case end.Compare(h.sent) <= 0:
	case end.Term > h.sent.Term:
		h.sent, h.until = end, time.Time{}
	case left <= 0:
		h.sent = end
	case id != h.to:
		return left
	}
	return 0
}
