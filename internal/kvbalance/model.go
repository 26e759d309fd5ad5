package kvbalance

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/hessonite/kv/cluster"
)

const defaultFloor = 16 << 20

// planner is the cluster as it will be when the moves that are under way have ended.
type planner struct {
	view    cluster.View
	sizes   *Sizes
	copies  int
	floor   int64
	perZone int // the most copies of a group in one zone

	hosts  []*host // sorted by ID
	byID   map[string]*host
	groups []*group                           // sorted by first slot
	member map[cluster.NodeID]bool            // of any group
	named  map[cluster.NodeID]cluster.GroupID // as the target of a move or a split

	steps []Step
	begun bool // a move is among the steps; a second one could not begin on the same view
}

type host struct {
	cluster.HostInfo
	Host
	leads, holds int64 // weights
	in, out      bool  // a copy comes in, or goes out
	// sick says what makes it a bad primary, or is "". What is wrong with one of its members is
	// wrong with the host.
	sick string
}

// active reports whether the host takes a share.
func (h *host) active() bool { return !h.Away && !h.Draining }

// ailing reports whether a copy that is not in sync here has no hope.
func (h *host) ailing() bool { return h.Trouble != "" || h.Hung || !h.Away && h.Room <= 0 }

// takes reports whether the host can take a new copy.
func (h *host) takes(g *group) bool { return h.active() && !h.ailing() && h.Room >= g.needs() }

type group struct {
	cluster.Group
	bytes, weight int64
	leader        *host // nil unless the primary serves on a host that answers
	// keep are the members that count as its copies, and extra those that should go. Members on
	// hosts that are not known are an operator's, and are in neither.
	keep, extra []cluster.Member
}

// needs returns the space that a new copy needs. The margin is for what is written meanwhile, so it
// ends at the limit of the primary.
func (g *group) needs() int64 {
	need := g.bytes + g.bytes/4
	if g.leader == nil || g.leader.Limit <= 0 {
		return need
	}
	var held int64 // above the limit if that was lowered
	for s := range g.Slots.Shards() {
		held += g.leader.Sizes[s]
	}
	return min(need, max(g.leader.Limit, held))
}

func newPlanner(v cluster.View, hosts Hosts, sizes *Sizes) *planner {
	p := &planner{
		view: v, sizes: sizes, copies: v.Placement.Copies,
		floor: cmp.Or(v.Placement.Floor, defaultFloor), byID: map[string]*host{},
		member: map[cluster.NodeID]bool{}, named: map[cluster.NodeID]cluster.GroupID{},
	}
	p.addHosts(hosts)
	for _, id := range v.GroupIDs() {
		p.addGroup(v.Groups[id])
	}
	slices.SortFunc(p.groups, func(a, b *group) int { return firstSlot(a) - firstSlot(b) })
	return p
}

func firstSlot(g *group) int {
	for first := range g.Slots.Ranges() {
		return int(first)
	}
	return 0
}

func (p *planner) addHosts(hosts Hosts) {
	for id, h := range hosts {
		if _, listed := p.view.Hosts[id]; h.Peer && !listed {
			h.Away = true // its zone is not known yet
			p.byID[id] = &host{HostInfo: cluster.HostInfo{ID: id}, Host: h}
		}
	}
	for id, info := range p.view.Hosts {
		h, heard := hosts[id]
		h.Away = h.Away || h.Gone || !heard
		info.Draining = info.Draining || h.Leaving
		p.byID[id] = &host{HostInfo: info, Host: h}
		if h.Starved {
			p.byID[id].sick = "is starved"
		} else if h.Unsteady {
			p.byID[id].sick = "comes and goes"
		}
	}
	for _, id := range slices.Sorted(maps.Keys(p.byID)) {
		p.hosts = append(p.hosts, p.byID[id])
	}
	// Hosts that are gone or drained count here, so that the loss of a zone does not bend the rule.
	for p.apart(p.hosts) < min(p.copies, len(p.hosts)) {
		p.perZone++
	}
}

// apart returns how many of the hosts can have a copy of one group, up to the copies wanted.
func (p *planner) apart(hosts []*host) int {
	var places []*host
	for _, h := range hosts {
		if len(places) < p.copies && p.fits(h, places) {
			places = append(places, h)
		}
	}
	return len(places)
}

func (p *planner) addGroup(of cluster.Group) {
	g := &group{Group: of}
	for _, m := range g.Members {
		p.member[m.Node] = true
		if h := p.hostOf(m.Node); h != nil {
			h.sick = cmp.Or(h.sick, sickness(m))
		}
	}
	for _, id := range slices.Concat(g.Move.To, g.Splitting.To) {
		p.named[id] = g.ID
	}
	if g.Slots.IsEmpty() && g.Move.IsZero() {
		return
	}
	g.bytes, g.weight = p.measure(g.Slots)
	h := p.hostOf(g.Primary.Node)
	if h != nil && !h.Away && g.Transition.Kind == cluster.NoTransition {
		g.leader = h
	}
	p.sortMembers(g)
	p.groups = append(p.groups, g)
	p.book(g)
}

// measure returns the bytes of slots, and their weight. An empty shard weighs a little, so that
// empty groups are spread too, and the first few keys move nothing.
func (p *planner) measure(slots cluster.SlotSet) (bytes, weight int64) {
	for s := range slots.Shards() {
		bytes, weight = bytes+p.sizes[s], weight+p.weigh(s)
	}
	return bytes, weight
}

func (p *planner) weigh(s cluster.Shard) int64 {
	return p.sizes[s] + 1 + min(p.floor, defaultFloor)/cluster.NumShards
}

// book adds a group to the loads of its hosts. Its move counts as done.
func (p *planner) book(g *group) {
	m := g.Move
	stays := g.weight
	moves := g.weight
	if !m.Slots.IsEmpty() {
		_, moves = p.measure(m.Slots.Intersect(g.Slots))
		stays -= moves
	}
	for _, old := range g.Members {
		if h := p.hostOf(old.Node); h != nil && old.Node != m.From &&
			!slices.Contains(m.To, old.Node) {
			h.holds += stays
		}
	}
	led := g.weight
	for i, id := range m.To {
		h := p.hostOf(id)
		if h == nil {
			continue
		}
		h.holds += moves
		if i == 0 && m.Lead {
			h.leads, led = h.leads+moves, led-moves
		}
		if g.leader != nil {
			h.in, g.leader.out = true, true
		}
	}
	if h := p.hostOf(g.Primary.Node); h != nil {
		h.leads += led
	}
}

// sortMembers fills keep and extra. The best members are kept.
func (p *planner) sortMembers(g *group) {
	list := slices.DeleteFunc(slices.Clone(g.Members),
		func(m cluster.Member) bool { return p.hostOf(m.Node) == nil })
	slices.SortStableFunc(list, func(a, b cluster.Member) int {
		x, y := p.hostOf(a.Node), p.hostOf(b.Node)
		return cmp.Or(prefer(p.healthy(a), p.healthy(b)), prefer(!isNew(a), !isNew(b)),
			p.peersFirst(x, y), prefer(a.MemberID == g.Primary, b.MemberID == g.Primary),
			prefer(x.Preferred, y.Preferred), prefer(a.InSync, b.InSync))
	})
	for _, m := range list {
		if len(g.keep) < p.copies && p.unwanted(m) == "" &&
			p.fits(p.hostOf(m.Node), p.places(g.keep)) {
			g.keep = append(g.keep, m)
		} else {
			g.extra = append(g.extra, m)
		}
	}
}

// unwanted returns why the host of a member is no place for it, or "".
func (p *planner) unwanted(m cluster.Member) string {
	switch h := p.hostOf(m.Node); {
	case h == nil || h.Gone:
		return fmt.Sprintf("host %q is gone", m.Node.Host())
	case h.Draining:
		return fmt.Sprintf("host %q is drained", h.ID)
	case h.Away && isNew(m):
		return fmt.Sprintf("host %q does not answer", h.ID)
	case h.Hung && !m.InSync:
		return fmt.Sprintf("the disk of host %q hangs", h.ID)
	case h.ailing() && !m.InSync && !m.IsFar():
		return fmt.Sprintf("host %q cannot hold the copy: %s",
			h.ID, cmp.Or(h.Trouble, "it is full"))
	}
	return ""
}

// isNew reports whether the member has never been a copy of its group.
func isNew(m cluster.Member) bool { return m.Joining && !m.Restarted }

// sound reports whether the member is a copy that can be relied on now.
func (p *planner) sound(m cluster.Member) bool {
	h := p.hostOf(m.Node)
	return m.InSync && h != nil && !h.Away
}

// far reports whether the member would be sound, but for its distance.
func (p *planner) far(m cluster.Member) bool {
	h := p.hostOf(m.Node)
	return m.IsFar() && h != nil && !h.Away
}

// healthy reports whether the member counts as a copy. Nothing waits for it.
func (p *planner) healthy(m cluster.Member) bool { return p.sound(m) || p.far(m) }

// soundHosts returns the hosts that have a sound copy of a group, apart from some nodes.
func (p *planner) soundHosts(g cluster.Group, without ...cluster.NodeID) []*host {
	return p.hostsWith(g, p.sound, without)
}

// healthyHosts is soundHosts with the copies that are far.
func (p *planner) healthyHosts(g cluster.Group, without ...cluster.NodeID) []*host {
	return p.hostsWith(g, p.healthy, without)
}

func (p *planner) hostsWith(
	g cluster.Group, ok func(cluster.Member) bool, without []cluster.NodeID,
) (out []*host) {
	for _, m := range g.Members {
		h := p.hostOf(m.Node)
		if ok(m) && !slices.Contains(without, m.Node) && !slices.Contains(out, h) {
			out = append(out, h)
		}
	}
	return out
}

func (p *planner) hostOf(id cluster.NodeID) *host { return p.byID[id.Host()] }

func (p *planner) places(members []cluster.Member) []*host {
	out := make([]*host, len(members))
	for i, m := range members {
		out[i] = p.hostOf(m.Node)
	}
	return out
}

// fits reports whether a copy on h may stand beside copies on the others.
func (p *planner) fits(h *host, others []*host) bool {
	inZone := 0
	for _, o := range others {
		if h.Zone != "" && o.Zone == h.Zone {
			inZone++
		}
	}
	return inZone < p.perZone && !slices.Contains(others, h)
}

// prefer compares so that true comes first.
func prefer(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return -1
	}
	return 1
}

func (p *planner) peersFirst(a, b *host) int {
	if p.view.Placement.Spread {
		return 0
	}
	return prefer(a.Peer, b.Peer)
}

// memberOn returns a member of the group on a host, or "".
func memberOn(g cluster.Group, host string) cluster.NodeID {
	for _, m := range g.Members {
		if m.Node.Host() == host {
			return m.Node
		}
	}
	return ""
}

// firstNode returns the first ID of a node of the host that is free.
func firstNode(host string, free func(cluster.NodeID) bool) cluster.NodeID {
	id := cluster.NodeID(host)
	for i := 2; !free(id); i++ {
		id = cluster.NodeID(fmt.Sprintf("%s#%d", host, i))
	}
	return id
}

// nodeFor returns the node of h that is to take a copy. One with older data of the group needs the
// fewest bytes, but a sync must fit beside that data. One with other data is taken only if that is
// surplus.
func (p *planner) nodeFor(h *host, g *group) cluster.NodeID {
	twice := h.Limit <= 0 || g.bytes <= h.Limit/4 // in memory, the index can double the size
	idle := func(id cluster.NodeID) bool {
		fits := h.Holds[id] != g.ID || twice && !slices.Contains(h.Cramped, id)
		return !p.member[id] && p.named[id].IsZero() && fits
	}
	for _, id := range slices.Sorted(maps.Keys(h.Holds)) {
		if h.Holds[id] == g.ID && idle(id) {
			return id
		}
	}
	return firstNode(h.ID, func(id cluster.NodeID) bool {
		data, holds := h.Holds[id]
		return idle(id) && (!holds || p.surplus(data))
	})
}

// surplus reports whether data of a group is no longer needed outside of it. The data may be from
// before a split, so the groups that came out of it must have their copies too.
func (p *planner) surplus(id cluster.GroupID) bool {
	if _, present := p.view.Groups[id]; !present {
		return false
	}
	for _, g := range p.view.Groups {
		led := !g.Primary.IsZero() && g.Transition.Kind != cluster.Failover
		if g.Continues(id) && (!led || len(p.healthyHosts(g)) < p.copies) {
			return false
		}
	}
	return true
}
