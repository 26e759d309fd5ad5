package consensus

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus/internal/fanout"
	"github.com/hessonite/kv/cluster/consensus/internal/membership"
	"github.com/hessonite/kv/cluster/consensus/internal/wire"
	"github.com/hessonite/kv/internal/survey"
)

// Hosts tell each other which cluster they are in, so that two clusters of one name find each
// other. Each asks the hosts that it lists, and those of other clusters that it has heard of.
// Request and answer carry the same message, so a host also learns of a cluster that only calls it.
// membership.Rivals decides which cluster gives way.

// claimMessage is the body of AskClaim and of its answer, as JSON.
type claimMessage struct {
	membership.Claim
	Addr string // empty for an earlier release
	// List has the IDs of its Options.Peers in order, also if it has no vote.
	List []string
	// Servers are those of its log, for a host of another cluster to ask. So the leaders of both
	// clusters hear of each other, whichever hosts have met first.
	Servers []Peer `json:",omitempty"`
}

func decodeClaimMessage(b []byte) (claimMessage, error) {
	m, err := survey.Decode[claimMessage](b)
	if err != nil {
		return m, fmt.Errorf("%w: %w", ErrProtocol, err)
	}
	if max(len(m.Voters), len(m.Peers), len(m.List), len(m.Servers)) > maxPeers ||
		len(m.Addr) > cluster.MaxAddr {
		return claimMessage{}, fmt.Errorf("%w: a claim with too many hosts", ErrProtocol)
	}
	return m, nil
}

const (
	// claimsLast is how long the claim of a host counts that has fallen silent.
	claimsLast = 30 * time.Second
	maxClaims  = 1024
)

// unknownGeneration stands for that of a host of an earlier release, which only says that it
// belongs to another cluster.
func unknownGeneration() cluster.ID { return cluster.ID{0: 1} }

// claims holds what other hosts have last said about their clusters.
type claims struct {
	opened time.Time

	mu     sync.Mutex // never held across a wait
	last   map[Peer]heardClaim
	called bool // the first round is over
}

type heardClaim struct {
	claimMessage
	at time.Time
}

func (h *claims) note(from Peer, m claimMessage) {
	h.mu.Lock()
	defer h.mu.Unlock()
	old, known := h.last[from]
	if !known && len(h.last) >= maxClaims {
		return
	}
	// A cluster that elects a leader must not let another one serve for that moment.
	m.ID, m.Living = from.ID, m.Living || old.Living && old.Generation == m.Generation
	maps.DeleteFunc(h.last, func(p Peer, c heardClaim) bool { // the host has moved
		return p.ID == from.ID && time.Since(c.at) > claimsLast
	})
	h.last[from] = heardClaim{m, time.Now()}
}

func (h *claims) all() map[Peer]heardClaim {
	h.mu.Lock()
	defer h.mu.Unlock()
	return maps.Clone(h.last)
}

// endRound drops old claims, except those that keep says to keep.
func (h *claims) endRound(keep func(heardClaim) bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.called = true
	maps.DeleteFunc(h.last,
		func(_ Peer, c heardClaim) bool { return time.Since(c.at) > claimsLast && !keep(c) })
}

// seeksRivals reports whether this coordinator exchanges claims.
func (c *Coordinator) seeksRivals() bool { return c.opts.Readmit && c.store != nil && !c.opts.old }

// callRivals exchanges claims until the coordinator closes.
func (c *Coordinator) callRivals() {
	for ; c.ctx.Err() == nil && !c.stopped(); c.sleep(2 * c.opts.Timing.Heartbeat) {
		ours, list := c.generation(), c.known()
		for p, m := range c.claims.all() {
			if m.isForeign(ours) {
				list = union(union(list, []Peer{p}), m.Servers)
			}
		}
		fanout.All(list[:min(len(list), maxClaims)], c.exchangeClaims)
		// Silence may be a partition. So a host that has given way goes on only when the others say
		// that they have left their cluster, or when it is restarted.
		doubts := c.life().Standing == membership.Beside
		c.claims.endRound(func(m heardClaim) bool { return doubts && m.isForeign(ours) })
		c.review()
	}
}

func (m claimMessage) isForeign(ours cluster.ID) bool {
	return !ours.IsZero() && !m.Generation.IsZero() && m.Generation != ours
}

func (c *Coordinator) exchangeClaims(p Peer) error {
	if p.ID == c.opts.ID {
		return nil
	}
	ctx, cancel := context.WithTimeout(c.ctx, c.stepTimeout())
	defer cancel()
	l, err := c.link(ctx, p.transportPeer())
	if err != nil {
		return err
	}
	rep, _ := l.Ask(ctx, wire.Request{Kind: wire.AskClaim, Generation: c.generation()},
		survey.Encode(c.claimMessage()))
	var m claimMessage // an earlier release refuses the request
	switch {
	case rep.Err != nil:
		return rep.Err
	case rep.Code == wire.CodeOf(ErrOtherCluster):
		m.Generation = unknownGeneration()
	case rep.Code == wire.CodeOK:
		if m, err = decodeClaimMessage(rep.Body); err != nil {
			return err
		}
	}
	c.hearClaim(p, m)
	return nil
}

// answerClaim is the other side of exchangeClaims.
func (c *Coordinator) answerClaim(from cluster.NodeID, body []byte) ([]byte, error) {
	m, err := decodeClaimMessage(body)
	if err != nil {
		return nil, err
	}
	if string(from) != c.opts.ID {
		c.hearClaim(Peer{string(from), m.Addr}, m)
	}
	return survey.Encode(c.claimMessage()), nil
}

func (c *Coordinator) hearClaim(from Peer, m claimMessage) {
	if c.claims.note(from, m); m.isForeign(c.generation()) {
		c.review()
	}
}

// ownClaim returns what this host knows of its cluster from its own log.
func (c *Coordinator) ownClaim() membership.Claim {
	m := membership.Claim{ID: c.opts.ID, Generation: c.generation()}
	for _, p := range c.opts.Peers {
		m.Peers = append(m.Peers, p.ID)
	}
	slices.Sort(m.Peers)
	if c.life().Seat == membership.Voting {
		for _, s := range c.raft().Servers() {
			if s.Votes {
				m.Voters = append(m.Voters, s.ID.Node())
			}
		}
		m.Living = c.inTouch() || len(m.Voters) == 1
	}
	return m
}

func (c *Coordinator) claimMessage() claimMessage {
	c.review()
	m := claimMessage{Claim: c.ownClaim(), Addr: c.opts.Transport.Addr()}
	if m.List, m.Servers = m.Peers, c.configuration(); len(m.Voters) == 0 {
		m.Peers = nil
	}
	return m
}

// foreignHosts returns the hosts that have last said that they belong to another cluster.
func (c *Coordinator) foreignHosts() (list []Peer) {
	ours := c.generation()
	for p, m := range c.claims.all() {
		if m.isForeign(ours) {
			list = append(list, p)
		}
	}
	return list
}
