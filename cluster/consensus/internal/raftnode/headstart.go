package raftnode

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/hessonite/kv/cluster/consensus/internal/raftnode/raftstore"
	"github.com/hessonite/kv/cluster/consensus/internal/serverid"
)

// GiveHeadStart prepares a follower for AskToLead. A voter refuses its vote to a candidate whose
// log is shorter than its own. If the successor lacks an entry that the others have, it loses, and
// there is no leader until a time-out. So for a moment the leader sends new entries only to the
// successor, and waits until that has stored all that the others were sent. Of three voters, the
// leader and the successor are a majority, so leases are renewed meanwhile.
//
// GiveHeadStart also returns if the successor does not catch up in time. The head start then lasts
// at least as long again, which covers the election. It ends by itself.
func (n *Node) GiveHeadStart(to serverid.ID) {
	// The request under way has to be answered first, and then the one with the missing entries.
	patience := n.env.Stretch(n.config.Heartbeat/4) + 2*n.RoundTrip(to)
	ctx, cancel := context.WithTimeout(n.env.Context, patience)
	defer cancel()
	sent := n.sender.headStart.begin(to, 2*patience)
	for {
		confirmed := n.sender.confirmed.Wait()
		if n.HasStored(to, sent) {
			return
		}
		select {
		case <-confirmed:
		case <-ctx.Done():
			return
		}
	}
}

var errHeadStart = errors.New("new entries go to the leader's successor first")

// headStart decides which of a leader's entries may be sent to which follower.
type headStart struct {
	mu    sync.Mutex
	sent  raftstore.Position // the last entry that any follower was sent outside a head start
	to    serverid.ID
	until time.Time
}

// begin keeps later entries from all followers but one. It returns the last that they may have.
func (h *headStart) begin(to serverid.ID, length time.Duration) raftstore.Position {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.to, h.until = to, time.Now().Add(length)
	return h.sent
}

// admit returns an error if a follower must not get the log up to end yet.
func (h *headStart) admit(id serverid.ID, end raftstore.Position) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	switch {
	case end.Compare(h.sent) <= 0:
	case end.Term > h.sent.Term: // this voter leads again, so the hand-over is past
		h.sent, h.until = end, time.Time{}
	case !time.Now().Before(h.until):
		h.sent = end
	case id != h.to:
		return errHeadStart
	}
	return nil
}
