package kvhost

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus"
)

// The cluster follows Options.Peers. One host with another list may be the first of a rolling
// restart, or a mistake, and nothing tells the two apart. So votes and copies are taken away only
// when all voters and peers that answer have the same list, and they are a majority of the voters.
//
// The leader then moves the votes (votes.go), any peer sets the number of copies, and the planner
// empties the hosts that are unlisted. Each host notes the new list in its directory when it has
// seen all that done. Until then its default MinInSync is that of the old list.

// change is what a host knows of a change of the peers.
type change struct {
	lists  atomic.Pointer[lists]
	last   atomic.Pointer[progress]
	passed atomic.Bool // the change no longer keeps this host from being ready
}

// progress is the outcome of one round of followPeers.
type progress struct {
	agreed   bool   // the cluster goes by this host's list
	disputed bool   // some host has another list, or tells none
	open     string // what is left to do, for people
	// patient means that what is open needs the start of another host, or may take long. So a
	// rolling restart must not wait for it.
	patient bool
}

func (c *change) begin(cfg *settings) {
	c.lists.Store(new(cfg.noted))
	if cfg.noted.Tried == "" {
		c.passed.Store(true)
	} else {
		c.last.Store(&progress{open: "the peers change: the hosts compare their lists"})
	}
}

func (c *change) state() progress {
	if p := c.last.Load(); p != nil {
		return *p
	}
	return progress{}
}

func (h *Host) changing() bool { return h.change.lists.Load().Tried != "" }

func countIDs(list string) int { return strings.Count(list, ",") + 1 }

func (c *settings) listsPeer(id string) bool { return indexOf(c.peers, id) >= 0 }

// checkOldPeer refuses a list without any earlier peer on a peer that has never voted. It would ask
// only the new peers, and found an empty cluster with them.
func (c *settings) checkOldPeer() error {
	o, _ := readOwner(c.Dir) // checkDir reports its faults
	if !c.isPeer || o.Settled == "" ||
		slices.ContainsFunc(strings.Split(o.Settled+","+o.Tried, ","), c.listsPeer) {
		return nil
	}
	_, err := consensus.Inspect(filepath.Join(c.Dir, voterDir))
	if !errors.Is(err, consensus.ErrNoState) {
		return nil // its log names the voters, or the voter reports the fault
	}
	return invalid("Options.Peers keeps none of the earlier peers (%s), so this host would found "+
		"an empty cluster; keep one of them in this step, or name an empty directory", o.Settled)
}

// minInSync returns how many hosts in sync a write needs now.
func (h *Host) minInSync() int {
	settled := h.cfg.defaultMinInSync(countIDs(h.change.lists.Load().Settled))
	if !h.cfg.followsPeers || settled == 0 && h.cfg.Node.MinInSync == 0 {
		return h.cfg.Node.MinInSync
	}
	if copies := h.coord.View().Placement.Copies; copies != 0 {
		return min(settled, copies)
	}
	return h.cfg.Node.MinInSync // the cluster has no placement yet
}

// awaitsPeers returns an error while the host that has restarted last waits for the change. One
// that was ready before stays so: otherwise all hosts would stop being ready at the same moment.
func (h *Host) awaitsPeers(v cluster.View) error {
	p := h.change.state()
	if !h.change.passed.Load() && p.open != "" && !p.patient && v.Placement.Copies != 0 {
		return fmt.Errorf("%w: %s", kv.ErrRecovering, p.open)
	}
	return nil
}

// openChange tells an operator what is left of a change. A host that has not restarted yet knows of
// it only by the reports of others.
func (h *Host) openChange() string {
	var ids []string
	for _, id := range slices.Sorted(maps.Keys(h.coord.View().Hosts)) {
		c := h.contact(id)
		isPeer := slices.Contains(strings.Split(c.Peers, ","), id)
		if c.answers() && c.Peers != h.cfg.peerIDs() && (isPeer || c.Changing) {
			ids = append(ids, id)
		}
	}
	if open := h.change.state().open; open != "" || len(ids) == 0 {
		return open
	}
	return "the peers change: " + h.otherLists(ids)
}

func (h *Host) otherLists(ids []string) string {
	return fmt.Sprintf("%q have other Peers than %q; restart the hosts with one list",
		ids, h.cfg.ID)
}

// accord sorts the voters and the peers by the lists that they have last reported.
type accord struct {
	agree, differ []string
	certain       bool // all were asked, and a majority of the voters agrees
	setsCopies    bool // one of them has Options.Copies
	changed       bool // one of them had other Peers before
}

func (a accord) whole() bool { return a.certain && len(a.differ) == 0 }

func (h *Host) accord(v cluster.View, voters []consensus.Peer) (a accord) {
	votes, asked := 0, true
	for _, id := range slices.Sorted(maps.Keys(v.Hosts)) {
		c, isVoter := h.contact(id), indexOf(voters, id) >= 0
		asked = asked && !c.asked.IsZero()
		switch {
		case !c.answers() || !isVoter && indexOf(h.cfg.peers, id) < 0:
		case c.Peers != h.cfg.peerIDs():
			a.differ = append(a.differ, id)
		default:
			a.agree, a.setsCopies = append(a.agree, id), a.setsCopies || c.SetsCopies
			a.changed = a.changed || c.Changing || c.Unlisted
			if isVoter {
				votes++
			}
		}
	}
	a.certain = asked && votes > len(voters)/2
	return a
}

// followPeers runs until the host closes.
func (h *Host) followPeers() {
	for pause, noted := readyPoll, uint32(0); sleep(h.life, pause); {
		pause = time.Second
		if h.changing() {
			pause /= 4
		}
		v := h.coord.View()
		if v.Level > noted && h.noteLevel(v.Level) { // here, because settle writes the same file
			noted = v.Level
		}
		switch {
		case !announced(v, h.node.Status()):
		case v.Placement.Copies == 0 || !h.concerned(v):
			h.change.last.Store(nil)
		default:
			h.followOnce(v)
		}
	}
}

// concerned reports whether the lists of the others matter to this host now.
func (h *Host) concerned(v cluster.View) bool {
	return h.changing() || h.outgrown(v) || h.cfg.isPeer && !h.coord.Status().Votes ||
		slices.ContainsFunc(slices.Collect(maps.Keys(v.Hosts)),
			func(id string) bool { return h.contact(id).Unlisted })
}

// outgrown reports whether the cluster keeps one copy, which SetCopies would refuse here. So it had
// one peer, whatever this host has noted: it is new, or comes from an earlier release.
func (h *Host) outgrown(v cluster.View) bool {
	return v.Placement.Copies == 1 && h.cfg.followsPeers && h.cfg.Node.MinInSync > 1
}

func (h *Host) followOnce(v cluster.View) {
	ctx, cancel := context.WithTimeout(h.life, h.stretch(voteTimeout))
	defer cancel()
	voters, err := h.coord.Voters(ctx)
	if err != nil {
		return // the next round asks again
	}
	h.cfg.noteLeft(indexOf(voters, h.cfg.ID) < 0 && !h.isMember(v))
	a := h.accord(v, voters)
	if h.outgrown(v) && !a.setsCopies && a.certain {
		h.change.lists.Store(&lists{Settled: h.cfg.ID, Tried: h.cfg.peerIDs()})
	}
	p := progress{agreed: a.whole(), disputed: len(a.differ) > 0}
	if h.changing() {
		if p.open, p.patient = h.advance(ctx, v, voters, a); p.open == "" {
			absent, _ := h.lackingPeers(v, voters, a)
			p.open, p.patient = h.settle(absent), true
		}
		if p.open != "" {
			p.open = "the peers change: " + p.open
		}
	}
	h.change.last.Store(&p)
	if p.open == "" || p.patient {
		h.change.passed.Store(true)
	}
}

// advance takes this host's step of a change, if it has one. It returns what is left to do.
func (h *Host) advance(
	ctx context.Context, v cluster.View, voters []consensus.Peer, a accord,
) (open string, patient bool) {
	absent, voteless := h.lackingPeers(v, voters, a)
	switch {
	case len(a.differ) > 0:
		return h.otherLists(a.differ), true
	case !a.certain:
		return "the hosts compare their lists", false
	case len(absent) >= (len(h.cfg.peers)+1)/2:
		return fmt.Sprintf("start %q", absent), true
	}
	patient = len(absent) > 0
	if copies := h.copiesToSet(v); copies != 0 && !a.setsCopies {
		c := cluster.SetPlacement{Old: v.Placement, New: v.Placement}
		c.New.Copies = copies
		_, _ = h.coord.Propose(ctx, c) // the next round sees the outcome
		return fmt.Sprintf("the number of copies becomes %d", copies), patient
	}
	if ids := append(voteless, h.surplus(v, voters)...); len(ids) > 0 {
		return fmt.Sprintf("the votes of %q have yet to come or go", ids), patient
	}
	return h.copiesToMove(v, patient)
}

// lackingPeers returns the peers that are to get a vote: those that do not answer, and the others.
func (h *Host) lackingPeers(
	v cluster.View, voters []consensus.Peer, a accord,
) (absent, voteless []string) {
	for _, p := range h.cfg.peers {
		switch {
		case indexOf(voters, p.ID) >= 0 || !mayVote(v.Hosts[p.ID]):
		case slices.Contains(a.agree, p.ID):
			voteless = append(voteless, p.ID)
		default:
			absent = append(absent, p.ID)
		}
	}
	return absent, voteless
}

// copiesToSet returns the default number of copies if the cluster is to get it, or 0. A number
// outside the old and the new default is an operator's, and stays.
func (h *Host) copiesToSet(v cluster.View) int {
	l := h.change.lists.Load()
	from, via := h.cfg.defaultCopies(countIDs(l.Settled)), h.cfg.defaultCopies(countIDs(l.Tried))
	to, now := h.cfg.defaultCopies(len(h.cfg.peers)), v.Placement.Copies
	switch undone := l.Settled == h.cfg.peerIDs(); {
	case !h.cfg.isPeer || now < min(from, via, to) || now > max(from, via, to):
		return 0
	case undone && now != via: // the change has not set this number
		return 0
	case undone: // an operator may have set it all the same, so it stays as far as hosts do
		to = max(to, min(now, h.hostsThatStay(v)))
	}
	if now == to {
		return 0
	}
	return to
}

// hostsThatStay counts the hosts that can hold copies when a change is undone. A peer of the list
// that was tried counts only if it runs on as another kind of host.
func (h *Host) hostsThatStay(v cluster.View) (n int) {
	tried := strings.Split(h.change.lists.Load().Tried, ",")
	for id, info := range v.Hosts {
		c := h.contact(id)
		stopped := !c.answers() && slices.Contains(tried, id) && !h.cfg.listsPeer(id)
		if !info.Draining && !c.Unlisted && !stopped {
			n++
		}
	}
	return n
}

// copiesToMove returns what the planner has left to do for a change of the peers.
func (h *Host) copiesToMove(v cluster.View, patient bool) (string, bool) {
	staying := 0
	for id, info := range v.Hosts {
		if !info.Draining && !h.contact(id).Unlisted {
			staying++
		}
	}
	for _, id := range v.NodeIDs() {
		switch _, member := v.GroupOf(id); {
		case !member || !h.contact(id.Host()).Unlisted:
		case staying < v.Placement.Copies && !patient && (h.cfg.isPeer || h.cfg.Copies != 0):
			return fmt.Sprintf("the cluster keeps %d copies, so %q cannot leave; the command is "+
				"`kvctl copies %d`", v.Placement.Copies, id.Host(), staying), false
		default:
			return fmt.Sprintf("%q still holds a copy; see `kvctl plan`", id.Host()), patient
		}
	}
	need := min(h.cfg.Node.MinInSync, v.Placement.Copies)
	for _, g := range v.Groups {
		if !g.Slots.IsEmpty() && len(hostsInSync(g)) < need {
			return fmt.Sprintf("group %s waits for %d copies in sync", g.ID, need), true
		}
	}
	return "", false
}

// settle notes that the cluster goes by this host's list. Without the note, the next start only
// looks at the change again. The change stays open for absent peers, so that they get their votes
// whenever they start. settle returns what is left to do.
func (h *Host) settle(absent []string) (open string) {
	peers := lists{Settled: h.cfg.peerIDs()}
	if len(absent) > 0 {
		peers.Tried, open = peers.Settled, fmt.Sprintf("start %q", absent)
	}
	if *h.change.lists.Swap(&peers) == peers {
		return open
	}
	if open == "" {
		h.cfg.Logger.Info("the cluster has followed the peers", "peers", peers.Settled)
	}
	if err := h.cfg.claimDir(peers); err != nil {
		h.cfg.Logger.Warn("cannot note the peers", "error", err)
	}
	return open
}

// leaveView takes an unlisted host out of the view when it closes, if it has no vote and no copy.
// Otherwise the others would miss it for Options.GoneAfter.
func (h *Host) leaveView() {
	if !h.cfg.unlisted {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), h.stretch(signOffTimeout))
	defer cancel()
	voters, err := h.coord.Voters(ctx)
	v := h.coord.View()
	// A host that has just lost its vote gets the next views late.
	for err == nil && indexOf(voters, h.cfg.ID) < 0 && h.isMember(v) && sleep(ctx, readyPoll) {
		v = h.coord.View()
	}
	var steps []cluster.Command
	for _, n := range h.Nodes() {
		s := n.Status()
		if _, member := v.GroupOf(cluster.NodeID(s.ID)); member || !announced(v, s) {
			return
		}
		steps = append(steps, cluster.Forget{Node: v.Nodes[cluster.NodeID(s.ID)].MemberID()})
	}
	if err == nil {
		h.cfg.noteLeft(indexOf(voters, h.cfg.ID) < 0)
	}
	for _, c := range append(steps, cluster.SetHost{Old: v.Hosts[h.cfg.ID]}) {
		if err == nil && indexOf(voters, h.cfg.ID) < 0 {
			_, err = h.coord.Propose(ctx, c)
		}
	}
	if err != nil {
		h.cfg.Logger.Info("this host stays in the view", "error", err)
	}
}

// isMember reports whether a node of this host belongs to a group.
func (h *Host) isMember(v cluster.View) bool {
	return slices.ContainsFunc(v.NodeIDs(), func(id cluster.NodeID) bool {
		_, member := v.GroupOf(id)
		return member && id.Host() == h.cfg.ID
	})
}
