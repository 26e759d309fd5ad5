package backup

import (
	"context"
	"fmt"
	"time"

	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/config"
)

// pollEvery is how often a backup checks whether it may go on.
const pollEvery = 10 * time.Millisecond

// groupTimeout is how long a backup waits for its group. By then the group has overcome a delay,
// or has given up the member that causes it.
func groupTimeout(c *config.Config) time.Duration { return max(c.StallTimeout, 2*c.LagTimeout) }

// waitCurrent waits until this node is known to hold every write that was acknowledged before the
// call. The view cannot tell: a member that is cut off keeps one in which it is in sync, or leads.
// So a primary needs its lease, and a replica needs the answer of a primary that has the lease.
func (svc *Service) waitCurrent(ctx context.Context) error {
	if _, err := svc.slots(svc.state.Load()); err != nil {
		return err
	}
	wait, cancel := context.WithTimeout(ctx, groupTimeout(svc.cfg))
	defer cancel()
	for {
		term := svc.state.Load().Term
		if term != nil && svc.lease.HeldBy(term) ||
			term == nil && svc.link.WaitFresh(wait, 0) == nil {
			return nil
		}
		if svc.tasks.Sleep(wait, pollEvery) != nil {
			break
		}
	}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return &kverr.OpError{Op: "backup", Heals: true,
		Err:  fmt.Errorf("%w: no primary confirms that this copy is current", kverr.ErrRecovering),
		Hint: "back up another member; BackupStale accepts a copy that may be old"}
}
