package node

import (
	"cmp"
	"slices"
	"sync"

	"github.com/hessonite/kv/internal/survey"
)

// longTasks are the tasks of the packages above a node whose progress the status shows.
type longTasks struct {
	running sync.Map // its keys are of type *func() survey.Progress
}

// Show adds a task to the node's answers to surveys, until hide is called. The function progress
// must be safe for concurrent use, and must not wait.
func (all *longTasks) Show(progress func() survey.Progress) (hide func()) {
	all.running.Store(&progress, nil)
	return func() { all.running.Delete(&progress) }
}

func (all *longTasks) list() (list []survey.Progress) {
	for key := range all.running.Range {
		progress := *key.(*func() survey.Progress)
		list = append(list, progress())
	}
	slices.SortFunc(list, func(a, b survey.Progress) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Index, b.Index))
	})
	return list
}
