package watch

import (
	"maps"
	"slices"
	"sync"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/node/routing"
	"github.com/hessonite/kv/internal/wait"
)

// layout tells the watches over all groups when groups or their slots change. Other changes of the
// view do not wake them: thousands of watches would slow down the failover that causes those.
type layout struct {
	mu      sync.Mutex
	view    cluster.View // the newest one that anybody has looked at
	changed wait.Event
}

// look returns the present view, and a channel that is closed when a view has another layout.
func (l *layout) look(c cluster.Coordinator) (cluster.View, <-chan struct{}) {
	v := c.View()
	l.mu.Lock()
	defer l.mu.Unlock()
	if v.Version > l.view.Version {
		if !sameLayout(l.view, v) {
			l.changed.Notify()
		}
		l.view = v
	}
	return l.view, l.changed.Wait()
}

// sameLayout reports whether two views mean the same to a watch.
func sameLayout(a, b cluster.View) bool {
	return maps.EqualFunc(a.Groups, b.Groups, func(a, b cluster.Group) bool {
		return a.Slots.Equal(b.Slots) && routing.ParentOf(a) == routing.ParentOf(b)
	}) &&
		slices.EqualFunc(a.Former, b.Former, func(a, b cluster.FormerOwner) bool {
			return a.Group == b.Group && a.Slots.Equal(b.Slots)
		})
}
