package node

import (
	"fmt"
	"time"

	"github.com/hessonite/kv/replica"
)

func errDeadline(m replica.Machine, limit time.Duration) error {
	if m.Phase != replica.NoPhase {
		return fmt.Errorf("no progress for %v in phase %v", limit, m.Phase)
	}
	return fmt.Errorf("still in state %v after %v", m.State, limit)
}
