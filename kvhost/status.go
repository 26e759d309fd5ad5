package kvhost

import (
	"maps"
	"slices"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/kvbalance"
)

// Status tells what the cluster is doing about the places of its copies, as one host sees it. A
// host without Dir does not plan: it knows only Placement, Nodes, and Moves by whole copies.
type Status struct {
	Placement cluster.Placement
	Nodes     []kv.Status  // of this host
	Hosts     []HostStatus // all that take copies, ordered by ID
	Moves     []Move       // under way in the whole cluster
	Err       error        // why steps of this host have failed in the last round; they are tried again
	// Upgrade says what the feature level waits for, or when it will rise. It is empty at the
	// highest level, and unless the host is a peer with Options.RaiseLevelAfter.
	Upgrade string
}

// HostStatus describes a host by the view and by its last report.
type HostStatus struct {
	cluster.HostInfo
	SilentSince  time.Time // zero while it answers
	Leads, Holds int64     // bytes of the groups that it leads, and that it has in sync
	Room         int64     // bytes that a further copy may have
	// Ailment is the worst of its members, as Sick in kv.Status has them, or cluster.Well. A host
	// that is silent is at least cluster.Unreachable.
	Ailment cluster.Ailment
	// Declines says that one of its members has lately given up leading, or asks to be replaced.
	Declines bool
}

// Move is a move or a split that is under way.
type Move struct {
	Group cluster.GroupID
	cluster.Move
	Percent float64 // how much of the copying is done, from 0 to 100
}

// Status returns what is in progress, why, and how far it is. It asks no other host, so stats of
// those are about a second old. The caller must not change the moves.
func (h *Host) Status() Status {
	v := h.coord.View()
	s := Status{Placement: v.Placement, Moves: h.moves(v), Err: kvbalance.LastRound(h).Err,
		Upgrade: h.upgradeState()}
	for _, n := range h.Nodes() {
		s.Nodes = append(s.Nodes, n.Status())
	}
	if h.cfg.Dir != "" {
		for _, id := range slices.Sorted(maps.Keys(v.Hosts)) {
			host := h.hostStatus(v, id)
			host.Ailment = ailmentOf(host, s.Nodes)
			s.Hosts = append(s.Hosts, host)
		}
	}
	return s
}

func (h *Host) hostStatus(v cluster.View, id string) HostStatus {
	c := h.contact(id)
	s := HostStatus{HostInfo: v.Hosts[id], SilentSince: c.silent, Room: c.Room}
	for _, g := range v.Groups {
		here := func(m cluster.Member) bool { return m.Node.Host() == id }
		if !slices.ContainsFunc(g.Members, here) {
			continue // the last report of a silent host may still list the group
		}
		s.Declines = s.Declines || slices.ContainsFunc(g.Members,
			func(m cluster.Member) bool { return here(m) && m.Health.Declines })
		for shard := range g.Slots.Shards() {
			s.Holds += c.Sizes[shard]
			if g.Primary.Node.Host() == id {
				s.Leads += c.Sizes[shard]
			}
		}
	}
	return s
}

// ailmentOf returns the worst that these nodes know of a host.
func ailmentOf(host HostStatus, nodes []kv.Status) (worst cluster.Ailment) {
	if !host.SilentSince.IsZero() {
		worst = cluster.Unreachable
	}
	for _, n := range nodes {
		for _, m := range n.Sick {
			if cluster.NodeID(m.ID).Host() == host.ID {
				worst = worst.Worse(m.Ailment)
			}
		}
	}
	return worst
}

func (h *Host) moves(v cluster.View) (moves []Move) {
	for _, id := range v.GroupIDs() {
		g := v.Groups[id]
		if g.Move.IsZero() {
			continue
		}
		var sum float64
		for _, to := range g.Move.To {
			if m, _ := g.Member(to); m.InSync {
				sum += 100
			} else {
				sum += h.contact(to.Host()).Copying[to]
			}
		}
		moves = append(moves, Move{id, g.Move, sum / float64(len(g.Move.To))})
	}
	return moves
}

// logProgress logs long moves of the groups that this host leads, and copies of theirs that have no
// place. The planner logs the steps.
func (h *Host) logProgress() {
	for told := map[cluster.GroupID]bool{}; sleep(h.life, 10*time.Second); {
		v, stranded := h.coord.View(), map[cluster.GroupID]bool{}
		leads := func(g cluster.GroupID) bool { return v.Groups[g].Primary.Node.Host() == h.cfg.ID }
		for _, m := range h.moves(v) {
			if leads(m.Group) {
				h.cfg.Logger.Info("a move is under way", "group", m.Group.String(), "to", m.To,
					"percent", int(m.Percent), "reason", m.Reason)
			}
		}
		for _, s := range kvbalance.LastRound(h).Steps {
			if !s.Stranded || !leads(s.Group) {
				continue
			}
			stranded[s.Group] = true
			if !told[s.Group] {
				h.cfg.Logger.Warn("a copy has no place",
					"group", s.Group.String(), "reason", s.Reason)
			}
		}
		told = stranded
	}
}
