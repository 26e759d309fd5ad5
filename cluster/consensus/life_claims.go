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
// other. Each asks the hosts that it lists, and those of the clusters that its own has met. Request
// and answer carry the same message, so a host also learns of a cluster that only calls it.

// claimMessage is the body of AskClaim and of its answer, as JSON.
type claimMessage struct {
	membership.Claim
	Addr   string // empty if it has refused the request
	HasLog bool   `json:",omitempty"`
	View   uint64 // the version of its view
	// List has the IDs of its Options.Peers in order, also if it has no vote.
	List []string
	// Known are the voters that it knows, for a host of another cluster to ask. So the leaders of
	// both clusters hear of each other, whichever hosts have met first.
	Known []Peer
	// ListsYou is set in a request if the sender lists the receiver. It cannot name the generation
	// that it finds there before the answer, and a host that starts may not have one yet.
	ListsYou bool `json:",omitempty"`
}

func decodeClaimMessage(b []byte) (claimMessage, error) {
	m, err := survey.Decode[claimMessage](b)
	if err != nil {
		return m, fmt.Errorf("%w: %w", ErrProtocol, err)
	}
	if max(len(m.Voters), len(m.Peers), len(m.List), len(m.Known)) > maxPeers ||
		len(m.Addr) > cluster.MaxAddr {
		return claimMessage{}, fmt.Errorf("%w: a claim with too many hosts", ErrProtocol)
	}
	return m, nil
}

func (m claimMessage) isForeign(ours cluster.ID) bool {
	return !ours.IsZero() && !m.Generation.IsZero() && m.Generation != ours
}

// heardBy returns the claim, with what the receiver knows about itself.
func (m claimMessage) heardBy(own membership.Claim) membership.Claim {
	complete := func(list []membership.Entry) []membership.Entry {
		if i := slices.Index(list, membership.Entry{ID: own.ID}); i >= 0 && m.ListsYou {
			list = slices.Clone(list)
			list[i].Found = own.Generation
		}
		return list
	}
	m.Voters, m.Peers = complete(m.Voters), complete(m.Peers)
	return m.Claim
}

const (
	// claimsLast is how long the claim of a host counts that has fallen silent.
	claimsLast = 30 * time.Second
	maxClaims  = 1024
)

// unknownGeneration stands for that of a host that exchanges no claims, and only says that it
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
	// found is the generation that answers at this address, if this host has dialled it. A caller
	// that names the address proves nothing: another cluster may use the same names.
	found   cluster.ID
	dialled bool
}

// note stores the claim of a host. answered is false if that host has called this one.
func (h *claims) note(from Peer, m claimMessage, answered bool, ours cluster.ID) {
	h.mu.Lock()
	defer h.mu.Unlock()
	old, known := h.last[from]
	if !known && len(h.last) >= maxClaims {
		return
	}
	// A cluster that elects a leader must not let another one serve for that moment.
	m.ID, m.Living = from.ID, m.Living || old.Living && old.Generation == m.Generation
	now := heardClaim{m, time.Now(), old.found, old.dialled || answered}
	if answered || old.dialled && old.found.IsZero() || !m.isForeign(ours) {
		now.found = m.Generation
	}
	maps.DeleteFunc(h.last, func(p Peer, c heardClaim) bool { // the host has moved
		return p.ID == from.ID && c.Generation == m.Generation && time.Since(c.at) > claimsLast
	})
	h.last[from] = now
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
func (c *Coordinator) seeksRivals() bool { return c.opts.Readmit && c.store != nil }

// callRivals exchanges claims until the coordinator closes.
func (c *Coordinator) callRivals() {
	for ; c.ctx.Err() == nil && !c.stopped(); c.sleep(2 * c.opts.Timing.Heartbeat) {
		// An entry with this host's own ID is this host, at an address that it has or once had.
		list := slices.DeleteFunc(slices.Clone(c.possibleVoters()),
			func(p Peer) bool { return p.ID == c.opts.ID })
		met, _ := c.judge()
		for p, m := range c.claims.all() {
			if slices.Contains(met, m.Generation) {
				list = union(union(list, []Peer{p}), m.Known)
			}
		}
		fanout.All(list[:min(len(list), maxClaims)], c.callHost)
		c.checkViews()
		// Silence may be a partition. So a host that has given way goes on only when the others say
		// that they have left their cluster, or when it is restarted.
		doubts, ours := c.life().Standing == membership.Beside, c.generation()
		c.claims.endRound(func(m heardClaim) bool { return doubts && m.isForeign(ours) })
		c.review()
	}
}

// possibleVoters returns the voters that this host knows. Without a log, it may have got its view
// from another host without one, so it adds those that its cluster's hosts know.
func (c *Coordinator) possibleVoters() []Peer {
	list, ours := c.known(), c.generation()
	if ours.IsZero() || c.hasState() {
		return list
	}
	for _, m := range c.claims.all() {
		if m.Generation == ours {
			list = union(list, m.Known)
		}
	}
	return list
}

// callHost exchanges claims with a host. If that one has left the cluster in which it was found
// before, the request was out of date. It gets another at once, because it may be about to serve.
func (c *Coordinator) callHost(p Peer) error {
	before := c.claims.all()[p].found
	err := c.exchangeClaims(p)
	if err == nil && !before.IsZero() && c.claims.all()[p].found != before {
		return c.exchangeClaims(p)
	}
	return err
}

func (c *Coordinator) exchangeClaims(p Peer) error {
	if p == (Peer{c.opts.ID, c.opts.Transport.Addr()}) {
		return nil
	}
	ctx, cancel := context.WithTimeout(c.ctx, c.stepTimeout())
	defer cancel()
	l, err := c.link(ctx, p.transportPeer())
	if err != nil {
		return err
	}
	own := c.claimMessage()
	own.ListsYou = slices.Contains(own.Known, p)
	rep, _ := l.Ask(ctx, wire.Request{Kind: wire.AskClaim, Generation: own.Generation},
		survey.Encode(own))
	var m claimMessage // a coordinator that seeks no rivals refuses the request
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
	c.hearClaim(p, m, true)
	return nil
}

// answerClaim is the other side of exchangeClaims.
func (c *Coordinator) answerClaim(from cluster.NodeID, body []byte) ([]byte, error) {
	m, err := decodeClaimMessage(body)
	if err != nil {
		return nil, err
	}
	c.hearClaim(Peer{string(from), m.Addr}, m, false)
	return survey.Encode(c.claimMessage()), nil
}

func (c *Coordinator) hearClaim(from Peer, m claimMessage, answered bool) {
	ours := c.generation()
	c.claims.note(from, m, answered, ours)
	if m.isForeign(ours) {
		c.review()
	}
}

// ownClaim returns what this host knows of its cluster from its own log and its own calls.
func (c *Coordinator) ownClaim(heard map[Peer]heardClaim) membership.Claim {
	m := membership.Claim{ID: c.opts.ID, Generation: c.generation()}
	for _, p := range c.opts.Peers {
		m.Peers = append(m.Peers, membership.Entry{ID: p.ID, Found: heard[p].found})
	}
	if c.life().Seat != membership.Voting {
		return m
	}
	for _, s := range c.raft().Servers() {
		e := membership.Entry{ID: s.ID.Node()}
		for _, at := range c.addresses(s.Address.Peer()) { // as Raft looks for it
			if e.Found.IsZero() && e.ID != c.opts.ID {
				e.Found = heard[Peer{e.ID, at.Addr}].found
			}
		}
		if s.Votes {
			m.Voters = append(m.Voters, e)
		}
	}
	m.Living = c.inTouch() || len(m.Voters) == 1
	return m
}

func (c *Coordinator) claimMessage() claimMessage {
	c.review()
	known, view := c.known(), c.View().Version
	m := claimMessage{View: view, Claim: c.ownClaim(c.claims.all()),
		Addr: c.opts.Transport.Addr(), HasLog: c.hasState(), List: c.peerIDs(),
		Known: known[:min(len(known), maxPeers)]}
	if len(m.Voters) == 0 {
		m.Peers = nil
	}
	if g := c.heard.Load(); g != nil && *g != m.Generation {
		m.View = 0 // it may be of a cluster that this host watched before it was added to this one
	}
	return m
}

// peerIDs returns the IDs of Options.Peers, in order.
func (c *Coordinator) peerIDs() (ids []string) {
	for _, p := range c.opts.Peers {
		ids = append(ids, p.ID)
	}
	slices.Sort(ids)
	return ids
}
