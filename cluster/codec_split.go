package cluster

import "encoding/binary"

// growthIn reports whether a command needs formatGrowth.
func growthIn(c Command) bool {
	switch c := c.(type) {
	case PlanSplit, Split, SetCopies, PlanMove, SetPlacement, SetHost:
		return true
	case Leave:
		return c.Copies != 0
	}
	return false
}

// grown reports whether the view needs formatGrowth.
func (v View) grown() bool {
	for _, g := range v.Groups {
		if g.Copies != 0 || !g.Splitting.IsZero() || !g.Birth.IsZero() || !g.Move.IsZero() ||
			g.Home != "" {
			return true
		}
	}
	return v.Placement != Placement{} || len(v.Hosts) > 0
}

// appendGrowth appends the fields that formatGrowth adds to a group.
func appendGrowth(b []byte, g Group) []byte {
	b = appendPlan(binary.AppendUvarint(b, uint64(g.Copies)), g.Splitting)
	b = binary.AppendUvarint(b, uint64(len(g.Birth.From)))
	for _, id := range g.Birth.From {
		b = append(b, id[:]...)
	}
	b = binary.AppendUvarint(appendSlots(b, g.Birth.Slots), uint64(g.Birth.Epoch))
	b = appendMove(binary.AppendUvarint(b, uint64(g.Birth.End)), g.Move)
	return appendText(b, string(g.Home))
}

func (r *reader) growthOf(g *Group) {
	g.Copies, g.Splitting = r.copies(), r.plan()
	for range r.count(len(GroupID{})) {
		g.Birth.From = append(g.Birth.From, GroupID(r.id()))
	}
	g.Birth.Slots = r.slots()
	g.Birth.Epoch = Epoch(r.number())
	g.Birth.End = LSN(r.number())
	g.Move, g.Home = r.move(), NodeID(r.text(MaxNodeID))
}

func appendPlan(b []byte, p SplitPlan) []byte {
	b = binary.AppendUvarint(appendSlots(b, p.Slots), uint64(len(p.To)))
	for _, id := range p.To {
		b = appendText(b, string(id))
	}
	return b
}

func (r *reader) plan() SplitPlan {
	p := SplitPlan{Slots: r.slots()}
	for i := r.copies(); i > 0 && r.err == nil; i-- {
		p.To = append(p.To, NodeID(r.text(MaxNodeID)))
	}
	return p
}

func appendSplit(b []byte, c Split) []byte {
	b = appendPlan(appendMember(appendOn(b, codeSplit, c.On), c.By), c.Plan)
	b = binary.AppendUvarint(append(b, c.New[:]...), uint64(c.Copies))
	return binary.AppendUvarint(b, uint64(c.End))
}

func (r *reader) split() Split {
	return Split{On: r.on(), By: r.member(), Plan: r.plan(), New: GroupID(r.id()),
		Copies: r.copies(), End: LSN(r.number())}
}

// copies reads a number of members, if the format includes it.
func (r *reader) copies() int {
	if !r.growth {
		return 0
	}
	n := r.number()
	if n > MaxCopies {
		r.fail("%d copies, %d are the most", n, MaxCopies)
		return 0
	}
	return int(n)
}

// needs verifies that formatGrowth and formatHealth were used if the value needs them, and only
// then.
func (r *reader) needs(growth, health bool) {
	if health != r.health || (growth || health) != r.growth {
		r.fail("the version of the format does not fit the content")
	}
}
