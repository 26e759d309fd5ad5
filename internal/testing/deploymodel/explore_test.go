package deploymodel

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/hessonite/kv/internal/testing/testkit"
)

// world is one state of the store, of the processes, and of what users were told.
type world[W any] interface {
	comparable
	// steps yields each event that can happen next, with the world after it.
	steps(yield func(event string, next W))
	// broken returns the promises that do not hold in this state.
	broken() []string
}

// exploresAll reports whether the tests explore the large worlds too, which takes minutes.
func exploresAll() bool { return testkit.BySize(false, false, true) }

// explore visits all states that can be reached, breadth first. It returns their number, and the
// shortest history that breaks each promise.
func explore[W world[W]](first W) (count int, histories map[string][]string) {
	states := []W{first}
	parents := []int32{-1}
	seen := map[W]struct{}{first: {}}
	histories = map[string][]string{}
	for i := 0; i < len(states); i++ {
		for _, promise := range states[i].broken() {
			if _, found := histories[promise]; !found {
				histories[promise] = history(states, parents, i)
			}
		}
		states[i].steps(func(_ string, next W) {
			if _, found := seen[next]; found {
				return
			}
			seen[next] = struct{}{}
			states = append(states, next)
			parents = append(parents, int32(i))
		})
	}
	return len(states), histories
}

// history returns the events that lead from the first state to state i.
func history[W world[W]](states []W, parents []int32, i int) []string {
	var events []string
	for ; i > 0; i = int(parents[i]) {
		var event string
		states[parents[i]].steps(func(e string, next W) {
			if next == states[i] && event == "" {
				event = e
			}
		})
		events = append(events, event)
	}
	slices.Reverse(events)
	return events
}

// expect explores a world. All promises must hold in all states, except for the known limits, each
// of which some history must break.
func expect[W world[W]](t *testing.T, name string, first W, limits ...string) {
	t.Run(name, func(t *testing.T) {
		count, histories := explore(first)
		t.Logf("%d states", count)
		for _, promise := range slices.Sorted(maps.Keys(histories)) {
			events := strings.Join(histories[promise], "; ")
			if slices.Contains(limits, promise) {
				t.Logf("the known limit of %q: %s", promise, events)
			} else {
				t.Errorf("%q is broken by: %s", promise, events)
			}
		}
		for _, promise := range limits {
			if _, found := histories[promise]; !found {
				t.Errorf("no history breaks %q", promise)
			}
		}
	})
}

// promises collects the names of broken promises.
type promises []string

func (p *promises) check(promise string, isBroken bool) {
	if isBroken {
		*p = append(*p, promise)
	}
}
