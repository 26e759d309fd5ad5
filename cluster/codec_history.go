package cluster

import "encoding/binary"

// AppendBinary appends the encoding of the history, which DecodeHistory reads. It never fails.
func (h History) AppendBinary(b []byte) ([]byte, error) {
	forked := h.forked()
	b = append(b, formatOf(false, forked, false))
	b = append(b, h.Group[:]...)
	b = binary.AppendUvarint(b, uint64(len(h.Reigns)))
	var last Reign
	for _, r := range h.Reigns {
		// Both rise, so the differences are small.
		b = binary.AppendUvarint(b, uint64(r.Epoch-last.Epoch))
		b = append(b, r.ID[:]...)
		b = binary.AppendUvarint(b, uint64(r.First-last.First))
		b = binary.AppendUvarint(b, uint64(r.Gap))
		if forked { // runs of terms have the same group
			b = appendBool(b, r.Group != last.Group)
			if r.Group != last.Group {
				b = append(b, r.Group[:]...)
			}
		}
		last = r
	}
	return b, nil
}

// DecodeHistory decodes the history at the start of b, and returns the bytes that follow it. The
// history has passed Validate. Errors match ErrFormat. The lengths in b are not trusted:
// allocations are bounded by the length of b.
func DecodeHistory(b []byte) (h History, rest []byte, err error) {
	r := reader{b: b}
	r.version()
	if r.ends && !r.growth {
		r.fail("version %d of the format, which no history has", formatEnds)
	}
	h.Group = GroupID(r.id())
	n := r.count(1 + len(ReignID{}) + 2)
	if n > MaxReigns {
		r.fail("history of %d reigns, %d are the most", n, MaxReigns)
	}
	if n > 0 && r.err == nil {
		h.Reigns = make([]Reign, n)
	}
	var last Reign
	for i := range h.Reigns {
		last = Reign{
			Epoch: last.Epoch + Epoch(r.number()),
			ID:    ReignID(r.id()),
			First: last.First + LSN(r.number()),
			Gap:   LSN(r.number()),
			Group: r.reignGroup(last.Group),
		}
		h.Reigns[i] = last
	}
	r.needs(h.forked(), false)
	if r.err == nil {
		if err := h.Validate(); err != nil {
			r.fail("%w", err)
		}
	}
	if r.err != nil {
		return History{}, nil, r.err
	}
	return h, r.b, nil
}

// reignGroup reads the group of a term. last is that of the term before it.
func (r *reader) reignGroup(last GroupID) GroupID {
	if !r.growth || !r.bool() {
		return last
	}
	id := GroupID(r.id())
	if id == last {
		r.fail("the group of a reign is repeated without need")
	}
	return id
}
