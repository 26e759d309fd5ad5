package cluster

import "encoding/binary"

// appendHosts appends the fields that formatGrowth adds to a view.
func appendHosts(b []byte, v View, health bool) []byte {
	b = binary.AppendUvarint(appendPlacement(b, v.Placement), uint64(len(v.Hosts)))
	for _, id := range v.hostIDs() {
		b = appendHost(b, v.Hosts[id], health)
	}
	return b
}

func (r *reader) hostsOf(v *View) {
	v.Placement = r.placement()
	last := ""
	for range r.count(1) {
		h := r.host()
		if h.ID <= last {
			r.fail("hosts out of order")
		}
		if r.err != nil {
			return
		}
		if v.Hosts == nil {
			v.Hosts = map[string]HostInfo{}
		}
		v.Hosts[h.ID], last = h, h.ID
	}
}

func appendPlacement(b []byte, p Placement) []byte {
	b = appendBool(appendBool(binary.AppendUvarint(b, uint64(p.Copies)), p.Spread), p.Paused)
	return binary.AppendUvarint(b, uint64(p.Floor))
}

func (r *reader) placement() Placement {
	return Placement{Copies: r.copies(), Spread: r.bool(), Paused: r.bool(),
		Floor: int64(r.number())}
}

func appendHost(b []byte, h HostInfo, health bool) []byte {
	b = appendText(appendBool(appendText(appendText(b, h.ID), h.Zone), h.Draining), h.Trouble)
	if health {
		b = appendBool(b, h.Preferred)
	}
	return b
}

func (r *reader) host() HostInfo {
	return HostInfo{ID: r.text(MaxNodeID), Zone: r.text(MaxName), Draining: r.bool(),
		Trouble: r.text(MaxReason), Preferred: r.health && r.bool()}
}

func appendMove(b []byte, m Move) []byte {
	b = appendText(appendPlan(b, m.split()), string(m.From))
	return appendText(appendBool(b, m.Lead), m.Reason)
}

func (r *reader) move() Move {
	p := r.plan()
	return Move{Slots: p.Slots, To: p.To, From: NodeID(r.text(MaxNodeID)), Lead: r.bool(),
		Reason: r.text(MaxReason)}
}
