package cluster

import (
	"fmt"
	"slices"
	"time"
)

// Ailment says what is wrong with a member. Up to FailedStore, the values rise with the harm that
// the member would do as a primary. They decide only which member does what, and when. No promise
// about data rests on them.
type Ailment uint8

// The ailments. They are stored by their numbers.
const (
	Well        Ailment = iota
	Far                 // it is healthy, and has always been much farther away than the others
	Starved             // its process waits long for a processor
	SlowLink            // its link has become slow, or breaks again and again
	SlowDisk            // its disk commits much more slowly than those of the others
	FullDisk            // its disk has too little space for writes
	Unreachable         // nothing arrives from it; for a primary: from its replicas
	HungDisk            // a commit on its disk has not ended
	FailedStore         // its node is Failed
	Unknown             // it has held writers up, and nothing shows why
)

// Worse returns the worse of two ailments. Any sickness that is known counts for more than Unknown.
func (a Ailment) Worse(b Ailment) Ailment {
	if max(a, b) == Unknown && min(a, b) > Far {
		return min(a, b)
	}
	return max(a, b)
}

// String returns the ailment in one or two words, such as "slow disk".
func (a Ailment) String() string {
	names := [...]string{"well", "far", "starved", "slow link", "slow disk", "full disk",
		"unreachable", "hung disk", "failed store", "unknown"}
	if int(a) < len(names) {
		return names[a]
	}
	return fmt.Sprintf("ailment %d", a)
}

// Health is what the view records about the health of a member.
type Health struct {
	// Trouble is what the member says about itself (SetTrouble).
	Trouble Ailment
	// Declines means that the member does not want to lead. A primary says so to be replaced by a
	// failover. A replica says so for a while after it has given up that role.
	Declines bool
	// Sidelined is why the primary keeps the member out of the in-sync set, or Well if it does not.
	Sidelined Ailment
	// Probation is how long a sidelined member must keep pace before it returns. A view has no
	// clock, so it cannot name the moment.
	Probation time.Duration
}

// Ailment returns the worse of Trouble and Sidelined.
func (h Health) Ailment() Ailment { return h.Trouble.Worse(h.Sidelined) }

// IsFar reports whether the member is a healthy copy that is out of the in-sync set only for its
// distance.
func (m Member) IsFar() bool { return m.Health.Ailment() == Far && !m.Joining && !m.Unsure }

// marks returns the health as Group.String shows it.
func (h Health) marks() (s string) {
	if h.Trouble != Well {
		s += fmt.Sprintf("+trouble(%v)", h.Trouble)
	}
	if h.Declines {
		s += "+declines"
	}
	if h.Sidelined != Well {
		s += fmt.Sprintf("+sidelined(%v, %v)", h.Sidelined, h.Probation)
	}
	return s
}

// Sideline is a primary's Shrink that also records why the member is out. Confirm clears the
// record. With the cause Well, Sideline only clears it, and leaves the in-sync set as it is.
type Sideline struct {
	On
	By        MemberID
	Member    MemberID
	Cause     Ailment
	Probation time.Duration
}

// SetTrouble records what a member says about itself. It has no On, because the view of a sick host
// may be out of date. It is refused unless the view knows the node in that incarnation. The record
// ends when the node comes back in another one.
//
// A primary cannot take Declines back during a failover. It has no lease then, so it cannot tell
// whether it is still sick.
type SetTrouble struct {
	Member      MemberID
	Incarnation Incarnation
	Trouble     Ailment
	Declines    bool
}

// Name returns "sideline".
func (Sideline) Name() string { return "sideline" }

// Name returns "settrouble".
func (SetTrouble) Name() string { return "settrouble" }

func (Sideline) command()   {}
func (SetTrouble) command() {}

func (v View) sideline(g *Group, c Sideline) error {
	m, err := g.member(c.Member)
	if err != nil {
		return err
	}
	if err := (Health{Sidelined: c.Cause, Probation: c.Probation}).check(); err != nil {
		return err
	}
	if c.By != g.Primary {
		return fmt.Errorf("%w: %s is not the primary of group %s", ErrRefused, c.By, g.ID)
	}
	m.Health.Sidelined, m.Health.Probation = c.Cause, c.Probation
	if c.Cause == Well {
		return nil
	}
	return v.shrink(g, Shrink{On: c.On, By: c.By, Member: c.Member})
}

func (v View) setTrouble(c SetTrouble) (View, error) {
	n, err := v.announced(c.Member)
	if err != nil {
		return v, err
	}
	g, member := v.GroupOf(n.ID)
	switch err := (Health{Trouble: c.Trouble}).check(); {
	case err != nil:
		return v, err
	case n.Incarnation != c.Incarnation:
		return v, fmt.Errorf("%w: another process runs node %q", ErrStaleCommand, n.ID)
	case !member:
		return v, fmt.Errorf("%w: node %q is in no group", ErrRefused, n.ID)
	case g.Transition.Kind == Failover && g.Primary == c.Member &&
		g.healthOf(c.Member).Declines && !c.Declines:
		return v, fmt.Errorf("%w: a failover already replaces node %q", ErrStaleCommand, n.ID)
	}
	return v.changeGroup(g.On(), func(g *Group) error {
		*g = g.withTrouble(n.ID, c.Trouble, c.Declines)
		return nil
	})
}

// withTrouble returns the group with what one of its members says about itself.
func (g Group) withTrouble(id NodeID, trouble Ailment, declines bool) Group {
	g.Members = slices.Clone(g.Members)
	i, _ := g.find(id)
	g.Members[i].Health.Trouble, g.Members[i].Health.Declines = trouble, declines
	return g
}

// healthOf returns the health of a member. It is zero for others.
func (g Group) healthOf(id MemberID) Health {
	m, _ := g.Member(id.Node)
	return m.Health
}

// admit clears what has kept a member out of the in-sync set. The caller puts it there.
func (m *Member) admit() {
	m.Joining = false
	m.Restarted = false
	m.Unsure = false
	m.Health.Sidelined, m.Health.Probation = Well, 0
}

func (h Health) check() error {
	if h.Trouble > FailedStore || h.Sidelined > Unknown || h.Probation < 0 ||
		h.Sidelined == Well && h.Probation != 0 {
		return fmt.Errorf("%w: a member cannot have the health %+v", ErrInvalid, h)
	}
	return nil
}

// checkHealth is the part of View.Check that concerns the health of members.
func (v View) checkHealth(bad func(string, ...any)) {
	for _, g := range v.Groups {
		for _, m := range g.Members {
			if err := m.Health.check(); err != nil {
				bad("%w", err)
			}
			if m.InSync && m.Health.Sidelined != Well {
				bad("member %s is in sync and sidelined", m.MemberID)
			}
		}
	}
}
