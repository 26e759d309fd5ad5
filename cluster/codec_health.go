package cluster

import (
	"encoding/binary"
	"time"
)

// healthIn reports whether a command needs formatHealth.
func healthIn(c Command) bool {
	switch c := c.(type) {
	case Sideline, SetTrouble:
		return true
	case SetHost:
		return c.Old.Preferred || c.New.Preferred
	}
	return false
}

// hasHealth reports whether the view needs formatHealth.
func (v View) hasHealth() bool {
	for _, g := range v.Groups {
		for _, m := range g.Members {
			if m.Health != (Health{}) {
				return true
			}
		}
	}
	for _, h := range v.Hosts {
		if h.Preferred {
			return true
		}
	}
	return false
}

// appendHealth appends the fields that formatHealth adds to a group.
func appendHealth(b []byte, g Group) []byte {
	for _, m := range g.Members {
		h := m.Health
		b = appendBool(append(b, byte(h.Trouble)), h.Declines)
		b = binary.AppendUvarint(append(b, byte(h.Sidelined)), uint64(h.Probation))
	}
	return b
}

func (r *reader) healthOf(g *Group) {
	for i := range g.Members {
		g.Members[i].Health = Health{Trouble: Ailment(r.byte()), Declines: r.bool(),
			Sidelined: Ailment(r.byte()), Probation: time.Duration(r.number())}
	}
}

func appendSideline(b []byte, c Sideline) []byte {
	b = appendMember(appendMember(appendOn(b, codeSideline, c.On), c.By), c.Member)
	return binary.AppendUvarint(append(b, byte(c.Cause)), uint64(c.Probation))
}

func (r *reader) sideline() Sideline {
	return Sideline{On: r.on(), By: r.member(), Member: r.member(), Cause: Ailment(r.byte()),
		Probation: time.Duration(r.number())}
}

func appendTrouble(b []byte, c SetTrouble) []byte {
	b = appendMember(append(b, codeSetTrouble), c.Member)
	b = binary.AppendUvarint(b, uint64(c.Incarnation))
	return appendBool(append(b, byte(c.Trouble)), c.Declines)
}

func (r *reader) trouble() SetTrouble {
	return SetTrouble{Member: r.member(), Incarnation: Incarnation(r.number()),
		Trouble: Ailment(r.byte()), Declines: r.bool()}
}
