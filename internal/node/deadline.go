package node

import (
	"fmt"
	"time"

	"github.com/hessonite/kv/replica"
)

// touch records progress of the attempt, which postpones the deadline of its phase.
func (n *Node) touch() { n.link.progress.Store(time.Now().UnixNano()) }

// gained records that the attempt has come closer to its end. That also postpones the moment at
// which a joining node gives up (SyncPatience). A retry alone does not count.
func (n *Node) gained() {
	now := time.Now().UnixNano()
	n.link.progress.Store(now)
	n.link.bytesAt.Store(now)
}

func (n *Node) lastProgress() time.Time { return time.Unix(0, n.link.progress.Load()) }

func (n *Node) lastBytes() time.Time { return time.Unix(0, n.link.bytesAt.Load()) }

func errDeadline(m replica.Machine, limit time.Duration) error {
	if m.Phase != replica.NoPhase {
		return fmt.Errorf("no progress for %v in phase %v", limit, m.Phase)
	}
	return fmt.Errorf("still in state %v after %v", m.State, limit)
}
