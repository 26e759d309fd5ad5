package conn

import (
	"maps"
	"slices"

	"github.com/hessonite/kv/cluster"
)

// The highest byte of a request's ID is the feature level that its sender knows. It is 0 from
// releases before v0.4.
const (
	levelShift = 56
	firstID    = uint64(cluster.MaxLevel) << levelShift
)

// SenderLevel returns the feature level that the sender of a request knows, or 0 if it names none.
func SenderLevel(id uint64) uint32 { return uint32(id >> levelShift) }

// pending numbers the requests of a Client, and holds those that wait for an answer. Most are
// answered soon, so they stay in an array, which costs much less than a map.
type pending struct {
	last   uint64 // ID
	count  int
	ended  bool
	recent [256]*Reply       // by the low bits of the ID
	older  map[uint64]*Reply // those whose place in recent was needed again
}

func (p *pending) place(id uint64) **Reply { return &p.recent[id%uint64(len(p.recent))] }

// add gives w the next ID. It returns false after end.
func (p *pending) add(w *Reply) bool {
	if p.ended {
		return false
	}
	p.last++
	p.count++
	place := p.place(p.last)
	if old := *place; old != nil {
		if p.older == nil {
			p.older = map[uint64]*Reply{}
		}
		p.older[old.id] = old
	}
	w.id, *place = p.last, w
	return true
}

// take removes the request with an ID. It returns nil if there is none.
func (p *pending) take(id uint64) *Reply {
	place := p.place(id)
	w := *place
	if w != nil && w.id == id {
		*place = nil
	} else if w = p.older[id]; w != nil {
		delete(p.older, id)
	} else {
		return nil
	}
	p.count--
	return w
}

// end removes all requests, and returns them.
func (p *pending) end() []*Reply {
	all := slices.AppendSeq(slices.Clone(p.recent[:]), maps.Values(p.older))
	*p = pending{ended: true}
	return slices.DeleteFunc(all, func(w *Reply) bool { return w == nil })
}
