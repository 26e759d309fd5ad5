package diagnose

import (
	"sync"
	"time"

	"github.com/hessonite/kv/replica"
)

// historyLength is how many transitions are kept. The log has all of them.
const historyLength = 64

// History keeps the last transitions of a node, in the order in which they happened.
type History struct {
	Since time.Time // when it began to observe

	mu   sync.Mutex
	list []replica.Transition
	gone uint64 // number of earlier ones that are not in the list
}

// Add appends a transition. The node calls it from the goroutine of its observer.
func (h *History) Add(t replica.Transition) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.list) == historyLength {
		h.list = append(h.list[:0], h.list[1:]...)
		h.gone++
	}
	h.list = append(h.list, t)
	h.gone += t.Dropped
}

// Last returns the transitions that are kept, the newest first. gone is the number of those before
// them, since history began to observe.
func (h *History) Last() (list []replica.Transition, gone uint64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	list = make([]replica.Transition, 0, len(h.list))
	for i := len(h.list) - 1; i >= 0; i-- {
		list = append(list, h.list[i])
	}
	return list, h.gone
}
