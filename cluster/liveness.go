package cluster

import (
	"context"
	"time"
)

// LivenessReporter is an optional interface of coordinators that implement Keeper. It tells which
// members are gone. A primary uses it so that writers do not wait for a member that is dead or
// hangs.
type LivenessReporter interface {
	// Liveness returns, for each member of a group, how much longer it counts as alive if nothing
	// more is heard from it. Zero means that it is gone.
	Liveness(ctx context.Context, g GroupID) (map[MemberID]time.Duration, error)
}

var _ LivenessReporter = (*memory)(nil)

// Liveness implements LivenessReporter.
func (m *memory) Liveness(ctx context.Context, g GroupID) (map[MemberID]time.Duration, error) {
	if err := m.enter(ctx); err != nil {
		return nil, err
	}
	defer m.mu.Unlock()
	return m.ctl.Liveness(m.views.View(), g, m.clock.Now()), nil
}

// Liveness returns what LivenessReporter.Liveness specifies.
func (c *Controller) Liveness(v View, g GroupID, now time.Duration) map[MemberID]time.Duration {
	c.observe(v, now)
	out := map[MemberID]time.Duration{}
	for _, m := range v.Groups[g].Members {
		out[m.MemberID] = 0
		if r := c.nodes[m.Node]; r != nil && r.member == m.MemberID && !r.gone {
			out[m.MemberID] = max(0, r.last+c.patience(m.Node)-now)
		}
	}
	return out
}
