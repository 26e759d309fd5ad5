package consensus

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus/internal/fanout"
	"github.com/hessonite/kv/cluster/consensus/internal/wire"
	"github.com/hessonite/kv/internal/wait"
)

// Only a voter with state can tell that the majority is lost, because only the log says who the
// voters are. Voters without state ask it.

// tally sorts the voters in this voter's log by what they have last said.
type tally struct {
	voters  int
	kept    []string // they have state of this cluster
	lost    []string // they answer with another disk, have no state, or were put back
	foreign []string // they belong to another generation
	silent  []string
}

func (c *Coordinator) tally() (t tally) {
	answers, ours := c.probes.latest(), c.fsm.current()
	t.kept = []string{c.opts.ID}
	for _, v := range c.raft().Servers() {
		if !v.Votes {
			continue
		}
		t.voters++
		id, disk := v.ID.Split()
		s, answered := answerOf(answers, id)
		switch {
		case id == c.opts.ID && c.wasPutBack() && v.ID != c.serverID(), s.putBack && s.disk != disk:
			t.lost = append(t.lost, id)
		case id == c.opts.ID:
		case !answered:
			t.silent = append(t.silent, id)
		case s.generation == ours:
			t.kept = append(t.kept, id)
			if !disk.IsZero() && s.disk != disk { // it has a log, but the vote is another disk's
				t.lost = append(t.lost, id)
			}
		case s.disk != cmp.Or(disk, c.firstDisk(id)), !s.disk.IsZero() && s.bootstraps && !s.blank,
			s.generation.IsZero() && c.saysNoLog(id):
			t.lost = append(t.lost, id)
		}
		if !s.generation.IsZero() && s.generation != ours {
			t.foreign = append(t.foreign, id)
		}
	}
	if c.wasPutBack() && len(t.kept) > 1 { // the others have more
		t.kept = t.kept[1:]
	}
	slices.Sort(t.kept)
	return t
}

// saysNoLog reports whether a voter has lately said that it has no log. Its probe does not tell
// that once it has watched a cluster, but it too can take part only if a leader admits it.
func (c *Coordinator) saysNoLog(id string) bool {
	for _, m := range c.claims.all() {
		if m.ID == id && m.Addr != "" && !m.HasLog && time.Since(m.at) < 2*c.stepTimeout() {
			return true
		}
	}
	return false
}

// blocks reports whether the voters other than these are no majority.
func (t tally) blocks(ids []string) bool { return len(ids) > 0 && t.voters-len(ids) <= t.voters/2 }

// loss returns why the voters in this voter's log can form no majority even if all hosts run, or
// nil.
func (c *Coordinator) loss() error {
	if c.store == nil || c.fsm.current().IsZero() || c.inTouch() || c.life().Seat.Unlisted() {
		return nil
	}
	t := c.tally()
	// A disk of this cluster that is in another generation now may have been recovered.
	moved := slices.ContainsFunc(t.foreign, func(id string) bool {
		return !slices.Contains(t.lost, id)
	})
	switch {
	case moved && (t.blocks(t.foreign) || t.blocks(t.lost)):
		return fmt.Errorf("%w: voters %q were recovered, or have bootstrapped a cluster, "+
			"without %q, whose state is untouched", ErrOtherCluster, t.foreign, t.kept)
	case !t.blocks(t.lost):
		return nil
	}
	advice := fmt.Sprintf("the state is on %q: stop that host and recover there", t.kept[0])
	const choose = "recover on the one whose log ends in the highest term, and then at the " +
		"highest entry, and empty the voter's directory on the others"
	switch {
	case len(t.kept) > 1:
		advice = fmt.Sprintf("the state is on %q: stop those hosts, %s", t.kept, choose)
	case t.kept[0] == c.opts.ID && c.wasPutBack(): // its log does not list later voters
		advice = fmt.Sprintf("the directory of %q was put back, and any other host may have a "+
			"later state: stop all hosts, %s; if both have taken writes since, those of one side "+
			"are lost", c.opts.ID, choose)
	}
	if len(t.silent) > 0 {
		advice += fmt.Sprintf(" (%q do not answer, and may have state too)", t.silent)
	}
	if len(t.foreign) > 0 {
		return fmt.Errorf("%w: voters %q lost their disks, and %q have bootstrapped %w since; "+
			"only if you keep this one, %s", ErrMajorityLost, t.lost, t.foreign, ErrOtherCluster,
			advice)
	}
	return fmt.Errorf("%w: of %d voters, %q have empty disks, or damaged ones; %s",
		ErrMajorityLost, t.voters, t.lost, advice)
}

// pollLoss asks the voters with state whether the majority is lost, while this voter is outside
// their cluster. Their last word stands while they are down, as they are for Recover, but not when
// they come back without that state.
func (c *Coordinator) pollLoss() {
	var teller Peer
	var toldOf cluster.ID // the generation that the teller had
	for c.fsm.current().IsZero() && wait.Sleep(c.ctx, c.opts.Timing.Heartbeat) == nil {
		var holders []Peer
		answers := c.probes.latest()
		for p, v := range answers {
			if v.err == nil && !v.generation.IsZero() {
				holders = append(holders, p)
			}
			if v.err == nil && p == teller && v.generation != toldOf {
				c.evidence.noteLoss(nil)
			}
		}
		if !c.readmits() && !errors.Is(c.life().SeatErr, ErrStateLost) {
			continue
		}
		replies := fanout.All(holders, c.askLoss)
		if i := slices.IndexFunc(replies,
			func(r wire.Reply) bool { return r.Code == wire.CodeOK && len(r.Body) > 0 }); i >= 0 {
			teller, toldOf = holders[i], answers[holders[i]].generation
			c.evidence.noteLoss(
				&wire.RemoteError{Text: string(replies[i].Body), Cause: ErrMajorityLost})
		} else if slices.ContainsFunc(replies, func(r wire.Reply) bool { return r.Err == nil }) {
			c.evidence.noteLoss(nil)
		}
	}
}

func (c *Coordinator) askLoss(p Peer) wire.Reply {
	ctx, cancel := context.WithTimeout(c.ctx, c.stepTimeout())
	defer cancel()
	l, err := c.link(ctx, p.transportPeer())
	if err != nil {
		return wire.Reply{Err: err}
	}
	rep, _ := l.Ask(ctx, wire.Request{Kind: wire.AskLoss}, nil)
	return rep
}
