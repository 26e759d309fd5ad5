package cluster

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode/utf8"
)

// MaxReason is the length limit of Move.Reason and HostInfo.Trouble, in bytes.
const MaxReason = 1024

// Placement says how the cluster wants its data placed on hosts. Package kvhost acts on it.
type Placement struct {
	Copies int  // of each entry; zero until the placement is set
	Spread bool // all hosts take their share of the slots
	Paused bool // no move begins, and those that still copy are withdrawn
	// Floor is the fewest bytes that a planned split leaves in either part. Zero means 16 MiB.
	Floor int64
}

// HostInfo describes a process that runs nodes and takes copies. Its first node has the host's ID.
// Further ones are called "ID#2", "ID#3" and so on.
type HostInfo struct {
	ID       string
	Zone     string // hosts of one zone may fail together; "" is a zone of its own
	Draining bool   // its copies are to go elsewhere
	Trouble  string // why it takes no new copy for now; the host sets and clears it
	// Preferred means that the host is in the zone in which primaries should be. The host sets it.
	Preferred bool
}

// Host returns the ID of the host that runs the node: "a" for both "a" and "a#2".
func (id NodeID) Host() string {
	stem := strings.TrimRight(string(id), "0123456789")
	if host, ok := strings.CutSuffix(stem, "#"); ok && host != "" && len(stem) < len(id) {
		return host
	}
	return string(id)
}

// Move is a change of a group's place that is under way. How far it has come shows in the group's
// members, so whoever planned it need not live.
type Move struct {
	To     []NodeID // the nodes that are to be in sync; more than one only for a split
	From   NodeID   // the member that leaves after that, or ""
	Lead   bool     // the first of To is to lead; unless this is a split, it becomes Group.Home
	Slots  SlotSet  // if not empty, the group splits, and these slots leave with To
	Reason string   // for people
}

// IsZero reports whether no move is under way.
func (m Move) IsZero() bool { return m.equal(Move{}) }

func (m Move) equal(o Move) bool {
	return m.split().Equal(o.split()) && m.From == o.From && m.Lead == o.Lead &&
		m.Reason == o.Reason
}

func (m Move) split() SplitPlan { return SplitPlan{Slots: m.Slots, To: m.To} }

// SetPlacement replaces View.Placement. It is refused with ErrStaleCommand unless that is Old.
type SetPlacement struct{ Old, New Placement }

// SetHost replaces an entry of View.Hosts. It is refused with ErrStaleCommand unless the entry is
// Old. A zero Old adds a host. A zero New removes one, which must have no node in the view.
type SetHost struct{ Old, New HostInfo }

// PlanMove sets Group.Move, and Group.Splitting too if the move is a split. The zero move ends the
// one that stands. Any other is refused while a move or a split is planned.
type PlanMove struct {
	On
	// View is the version on which a move was planned, and the only one on which it can begin.
	// Otherwise two planners could send two groups to the same place. The zero move ignores it.
	View uint64
	Move Move
}

// Name returns "setplacement".
func (SetPlacement) Name() string { return "setplacement" }

// Name returns "sethost".
func (SetHost) Name() string { return "sethost" }

// Name returns "planmove".
func (PlanMove) Name() string { return "planmove" }

func (SetPlacement) command() {}
func (SetHost) command()      {}
func (PlanMove) command()     {}

func (v View) setPlacement(c SetPlacement) (View, error) {
	if err := c.New.check(); err != nil || v.Placement == c.New {
		return v, err
	}
	if v.Placement != c.Old {
		return v, fmt.Errorf("%w: the placement is %+v now", ErrStaleCommand, v.Placement)
	}
	v.Placement = c.New
	v.Version++
	return v, nil
}

func (v View) setHost(c SetHost) (View, error) {
	named, remove := c.New, c.New == HostInfo{}
	if remove {
		named = c.Old
	}
	id := named.ID
	if err := named.check(); err != nil || v.Hosts[id] == c.New {
		return v, err
	}
	if v.Hosts[id] != c.Old {
		return v, fmt.Errorf("%w: host %q is %+v now", ErrStaleCommand, id, v.Hosts[id])
	}
	if remove && slices.ContainsFunc(v.NodeIDs(), func(n NodeID) bool { return n.Host() == id }) {
		return v, fmt.Errorf("%w: host %q has nodes; forget them first", ErrRefused, id)
	}
	hosts := make(map[string]HostInfo, len(v.Hosts)+1)
	maps.Copy(hosts, v.Hosts)
	hosts[id] = c.New
	if remove {
		delete(hosts, id)
	}
	v.Hosts = hosts
	if len(hosts) == 0 {
		v.Hosts = nil
	}
	v.Version++
	return v, nil
}

func (v View) planMove(g *Group, c PlanMove) error {
	m := c.Move
	switch err := m.check(); {
	case err != nil || m.equal(g.Move):
		return err
	case m.IsZero():
		if g.Splitting.Equal(g.Move.split()) {
			g.Splitting = SplitPlan{}
		}
		g.Move = Move{}
		return nil
	case c.View != v.Version:
		return fmt.Errorf("%w: this is view %d, and it was decided on %d",
			ErrStaleCommand, v.Version, c.View)
	case !g.Move.IsZero() || !g.Splitting.IsZero():
		return fmt.Errorf("%w: another move or split of group %s is planned", ErrRefused, g.ID)
	}
	m.To = slices.Clone(m.To)
	g.Move = m
	if !m.Slots.IsEmpty() {
		return g.planSplit(m.split())
	}
	if m.Lead {
		g.Home = m.To[0]
	}
	return nil
}

func isText(s string, limit int) bool { return len(s) <= limit && utf8.ValidString(s) }

func (p Placement) check() error {
	if p.Copies < 1 || p.Copies > MaxCopies || p.Floor < 0 {
		return fmt.Errorf("%w: %d copies and a floor of %d; give 1 to %d, and 0 bytes or more",
			ErrInvalid, p.Copies, p.Floor, MaxCopies)
	}
	return nil
}

func (h HostInfo) check() error {
	switch id := NodeID(h.ID); {
	case !id.valid() || id.Host() != h.ID:
		return fmt.Errorf("%w: %.300q is not the ID of a host's first node", ErrInvalid, h.ID)
	case !isText(h.Zone, MaxName) || !isText(h.Trouble, MaxReason):
		return fmt.Errorf("%w: zone and trouble of host %q are UTF-8 of at most %d and %d bytes",
			ErrInvalid, h.ID, MaxName, MaxReason)
	}
	return nil
}

func (m Move) check() error {
	switch {
	case m.IsZero():
		return nil
	case !isText(m.Reason, MaxReason):
		return fmt.Errorf("%w: a reason is UTF-8 of at most %d bytes", ErrInvalid, MaxReason)
	case m.From != "" && (!m.From.valid() || slices.Contains(m.To, m.From) || !m.Slots.IsEmpty()):
		return fmt.Errorf("%w: this move cannot take a copy from %.300q", ErrInvalid, m.From)
	case !m.Slots.IsEmpty():
		return m.split().check()
	case len(m.To) != 1 || !m.To[0].valid():
		return fmt.Errorf("%w: a move that is no split goes to one node", ErrInvalid)
	}
	return nil
}

// checkPlacement is the part of View.Check that concerns hosts and moves.
func (v View) checkPlacement(bad func(string, ...any)) {
	if err := v.Placement.check(); err != nil && v.Placement != (Placement{}) {
		bad("%w", err)
	}
	for id, h := range v.Hosts {
		if err := h.check(); err != nil {
			bad("%w", err)
		}
		if h.ID != id {
			bad("host %q is kept under %q", h.ID, id)
		}
	}
	for id, g := range v.Groups {
		if err := g.Move.check(); err != nil {
			bad("group %s: %w", id, err)
		}
		if !isText(string(g.Home), MaxNodeID) {
			bad("group %s: its home is no node ID", id)
		}
	}
}

func (v View) hostIDs() []string { return slices.Sorted(maps.Keys(v.Hosts)) }
