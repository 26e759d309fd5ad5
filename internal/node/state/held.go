package state

import (
	"slices"
	"sync"
	"sync/atomic"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/node/insync"
)

// MovedOn reports whether a view shows a later version of a group than the one that a command is
// for.
func MovedOn(v cluster.View, on cluster.On) bool {
	g, ok := v.Groups[on.Group]
	return !ok || g.Epoch > on.Epoch || g.Version > on.Version
}

// Hold is a set of slots that a term holds back for one release or split. Two may concern the same
// slots. Each ends by itself.
type Hold struct {
	Slots cluster.SlotSet
	Term  *insync.Term
	Since uint64 // count of the Holds after the last change of this item; for the caller

	// The mutex of the Holds guards the fields below.
	Reads  bool            // only writes are held so far
	cmd    cluster.Command // the present try; nil before the first one
	on     cluster.On      // of cmd
	repeat bool            // the answer did not tell the outcome
	// left: the caller no longer waits. Once the outcome is known, the slots are not held any more.
	left bool
}

// Holds contains everything that a node holds back.
type Holds struct {
	mu    sync.Mutex
	items []*Hold
	count uint64 // rises with each change of items
	known uint64 // version of the view that decided the last entry that was removed

	Obeyed atomic.Uint64 // the count by which the node serves
}

// Any reports whether some slots are held back that another group may own by now.
func (s *Holds) Any() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.ContainsFunc(s.items, func(h *Hold) bool { return !h.Reads })
}

// SettledBy returns the version of the last view by which Settle has removed an entry. The node
// already serves by that view. Its routes may be of an older one for a moment.
func (s *Holds) SettledBy() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.known
}

// Add begins to hold back the slots of h.
func (s *Holds) Add(h *Hold) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.items = append(s.items, h)
	s.count++
	h.Since = s.count
}

// EndReads holds back the reads of h too.
func (s *Holds) EndReads(h *Hold) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.count++
	h.Reads, h.Since = false, s.count
}

// Try records the command that the caller of h has proposed. repeat says that its outcome is
// unknown.
func (s *Holds) Try(h *Hold, c cluster.Command, on cluster.On, repeat bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	h.cmd = c
	h.on = on
	h.repeat = repeat
}

// Leave records that the caller of h no longer waits.
func (s *Holds) Leave(h *Hold) {
	s.mu.Lock()
	defer s.mu.Unlock()
	h.left = true
}

// Settle removes the entries that a view has decided and whose callers no longer wait. It returns a
// number that differs whenever the set does. Only the driver calls it, with the view by which it
// serves: the driver may not have seen a view yet that others know.
func (s *Holds) Settle(v cluster.View) uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	before := len(s.items)
	s.items = slices.DeleteFunc(s.items, func(h *Hold) bool {
		return h.left && (h.cmd == nil || MovedOn(v, h.on))
	})
	if len(s.items) != before {
		s.count++
		s.known = v.Version
	}
	return s.count
}

// Of returns the slots that a term holds back.
func (s *Holds) Of(r *insync.Term) (out cluster.SlotSet) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, h := range s.items {
		if h.Term == r {
			out = out.Union(h.Slots)
		}
	}
	return out
}

// Unread returns the slots for which a term holds back reads too.
func (s *Holds) Unread(r *insync.Term) (out cluster.SlotSet) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, h := range s.items {
		if h.Term == r && !h.Reads {
			out = out.Union(h.Slots)
		}
	}
	return out
}

// Open returns the commands whose outcome neither the view nor an answer has shown.
func (s *Holds) Open(v cluster.View) (out []cluster.Command) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, h := range s.items {
		if h.repeat && !MovedOn(v, h.on) {
			out = append(out, h.cmd)
		}
	}
	return out
}
