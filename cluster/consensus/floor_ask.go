package consensus

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/hessonite/kv/cluster/consensus/internal/fanout"
	"github.com/hessonite/kv/cluster/consensus/internal/wire"
	"github.com/hessonite/kv/transport"
)

// This file finds out which releases the voters run, by requests that all answer from v0.3 on.

// release is what a voter has told about its program and its cluster.
type release struct {
	earlier bool   // it runs v0.6 or older
	knows   uint32 // the highest feature level that it knows
	told    bool   // knows is set; an earlier release tells it only when it introduces itself
	// level is the cluster's. That of an earlier release is asked only if it leads, because any
	// other may be far behind.
	level uint32
	leads bool
	young bool // see probeAnswer
}

// A voter has releaseTimeout to tell its release, before it counts as silent. A far one also gets
// the time for releaseTrips round trips, which two dials and three requests take.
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
	s, err := c.opts.Transport.Dial(ctx, p.transportPeer(), wire.Protocol)
	if errors.Is(err, transport.ErrVersion) { // v0.1 or v0.2, which can tell no more
		return &release{earlier: true, told: true}
	}
	if err != nil {
		return nil
	}
	defer s.Close()
	state, err := c.askState(ctx, p.transportPeer())
	ours := c.generation()
	switch {
	case err != nil, !ours.IsZero() && !state.Generation.IsZero() && state.Generation != ours:
		return nil
	case state.Knows != 0:
		return &release{knows: state.Knows, told: true, level: state.Level}
	}
	r := &release{earlier: true}
	if knows, told := c.older.levelOf(p.ID); told {
		r.knows, r.told = knows, true
	}
	if c.askEarlier(ctx, s, r) != nil {
		return nil
	}
	return r
}

// askEarlier completes the answer of a voter of an earlier release.
func (c *Coordinator) askEarlier(ctx context.Context, s transport.Stream, r *release) error {
	ask := func(k wire.Kind, body []byte) (answer []byte, ok bool, err error) {
		head := wire.Request{Kind: k, Timeout: releaseTimeout, Generation: c.generation()}.Head()
		if err := s.Send(ctx, transport.Frame{Head: head, Body: body}); err != nil {
			return nil, false, err
		}
		f, err := s.Recv(ctx)
		if err != nil {
			return nil, false, err
		}
		_, code, err := wire.DecodeAnswer(f.Head)
		if code == wire.CodeOf(ErrOtherCluster) {
			err = ErrOtherCluster
		}
		return f.Body, code == wire.CodeOK, err
	}
	body, ok, err := ask(wire.AskProbe, introduction{id: c.opts.ID, level: c.opts.level}.encode())
	if err != nil {
		return err
	}
	if probed, err := decodeProbeAnswer(body); ok && err == nil {
		r.young = probed.young
	}
	if _, leads, err := ask(wire.AskVoters, nil); err != nil || !leads {
		return err
	}
	body, ok, err = ask(wire.AskWatch, nil)
	if err != nil || !ok {
		return err
	}
	_, v, err := decodeSnapshot(body)
	r.leads, r.level = true, v.Level
	return err
}
