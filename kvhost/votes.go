package kvhost

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus"
	"github.com/hessonite/kv/transport"
)

const voteTimeout = 5 * time.Second

// tendVotes moves the votes of hosts that are drained or gone, until the host closes.
func (h *Host) tendVotes() {
	for told := false; sleep(h.life, time.Second); {
		h.dropContacts(reportIdle)
		err := h.moveVotes()
		refused := errors.Is(err, cluster.ErrRefused) // other errors pass with the next election
		if refused && !told {
			h.cfg.Logger.Warn("a vote cannot move yet", "error", err)
		}
		told = refused
	}
}

func (h *Host) moveVotes() error {
	v := h.coord.View()
	leads := h.coord.Status().Leader == h.cfg.ID
	// A host without a log learns only by asking who the voters are by now.
	if v.Version == 0 || !leads && h.cfg.Dir != "" {
		return nil
	}
	ctx, cancel := context.WithTimeout(h.life, h.stretch(voteTimeout))
	defer cancel()
	voters, err := h.coord.Voters(ctx)
	if err != nil || !leads {
		return err
	}
	var leaving []string
	zones := map[string]int{} // votes that stay
	for _, p := range voters {
		if h.leaves(ctx, v, p) {
			leaving = append(leaving, p.ID)
		} else if zone := v.Hosts[p.ID].Zone; zone != "" {
			zones[zone]++
		}
	}
	// A host that was started with an old list must not take the votes of the others away.
	a := h.accord(v, voters)
	switch {
	case len(leaving) > 0:
		if !a.whole() && len(voters) > len(h.cfg.peers)+1 {
			return nil
		}
	case a.whole():
		if !slices.ContainsFunc(a.agree, h.cfg.listsPeer) {
			return nil // no peer of the new list is in this cluster, so the list may be a mistake
		}
		if a.changed { // otherwise an operator has added them
			leaving = h.surplus(v, voters)
		}
	default:
		return nil
	}
	able := h.ableToVote(v)
	standsIn := func(p consensus.Peer) bool { return !h.cfg.listsPeer(p.ID) }
	if !a.changed && len(leaving) == 0 && !slices.ContainsFunc(voters, standsIn) {
		// A peer that lacks a vote now was removed by an operator.
		able = slices.DeleteFunc(able,
			func(p consensus.Peer) bool { return indexOf(voters, p.ID) < 0 })
	}
	slices.SortStableFunc(able, func(a, b consensus.Peer) int {
		return zones[v.Hosts[a.ID].Zone] - zones[v.Hosts[b.ID].Zone]
	})
	return h.coord.MoveVotes(ctx, leaving, able)
}

// leaves reports whether a voter is to give up its vote.
func (h *Host) leaves(ctx context.Context, v cluster.View, p consensus.Peer) bool {
	info, listed := v.Hosts[p.ID]
	if !listed && indexOf(h.cfg.peers, p.ID) < 0 { // the planner does not ask it
		if _, err := h.ask(ctx, p.ID, p.Addr); errors.Is(err, transport.ErrNoHandler) {
			return false // it runs without this package
		}
	}
	return !v.Placement.Paused && (info.Draining || h.gone(p.ID) || h.hung(p.ID))
}

// surplus returns the hosts that vote and are no peers, if there are more votes than peers.
func (h *Host) surplus(v cluster.View, voters []consensus.Peer) (ids []string) {
	for _, p := range voters {
		_, isHost := v.Hosts[p.ID]
		if isHost && len(voters) > len(h.cfg.peers) && indexOf(h.cfg.peers, p.ID) < 0 {
			ids = append(ids, p.ID)
		}
	}
	return ids
}

// ableToVote returns the hosts that answer and are to stay.
func (h *Host) ableToVote(v cluster.View) (able []consensus.Peer) {
	for _, id := range slices.Sorted(maps.Keys(v.Hosts)) {
		if c := h.contact(id); mayVote(v.Hosts[id]) && c.answers() && !c.Unlisted && !h.hung(id) {
			able = append(able, consensus.Peer{ID: id, Addr: h.addrOf(id)})
		}
	}
	return able
}

func mayVote(info cluster.HostInfo) bool { return !info.Draining && info.Trouble == "" }

func indexOf(list []consensus.Peer, id string) int {
	return slices.IndexFunc(list, func(p consensus.Peer) bool { return p.ID == id })
}
