package consensus

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/hessonite/kv/cluster/consensus/internal/fanout"
	"github.com/hessonite/kv/transport"
)

// This file finds out which releases the voters run, by a survey that all answer from v0.3 on.

// release is what a voter has told about its program and its cluster. Releases before v0.7 tell
// neither, so both are 0 for them.
type release struct {
	knows uint32 // the highest feature level that it knows
	level uint32 // the cluster's, as far as it has heard
}

// A voter has releaseTimeout to tell its release, before it counts as silent. A far one also gets
// the time for releaseTrips round trips, which is ample for a dial with TLS and a request.
const (
	releaseTimeout = time.Second
	releaseTrips   = 12
)

// longestTrip returns the longest round trip to a voter that this one has measured as the leader.
func (c *Coordinator) longestTrip() (longest time.Duration) {
	if c.raft() == nil {
		return 0
	}
	for _, s := range c.raft().Servers() {
		longest = max(longest, c.raft().RoundTrip(s.ID))
	}
	return longest
}

// askReleases returns the answers of the other voters of this cluster, by their IDs.
func (c *Coordinator) askReleases(ctx context.Context, voters []Peer) map[string]release {
	ctx, cancel := context.WithTimeout(ctx, c.stretch(releaseTimeout)+releaseTrips*c.longestTrip())
	defer cancel()
	voters = slices.DeleteFunc(slices.Clone(voters), func(p Peer) bool { return p.ID == c.opts.ID })
	answers := map[string]release{}
	for i, r := range fanout.All(voters, func(p Peer) *release { return c.askRelease(ctx, p) }) {
		if r != nil {
			answers[voters[i].ID] = *r
		}
	}
	return answers
}

// askRelease returns nil for a voter that is silent, or of another cluster.
func (c *Coordinator) askRelease(ctx context.Context, p Peer) *release {
	state, err := c.askState(ctx, p.transportPeer())
	if errors.Is(err, transport.ErrVersion) { // v0.1 or v0.2, which can tell no more
		return &release{}
	}
	ours := c.generation()
	if err != nil || (!ours.IsZero() && !state.Generation.IsZero() && state.Generation != ours) {
		return nil
	}
	return &release{knows: state.Knows, level: state.Level}
}
