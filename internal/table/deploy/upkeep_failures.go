package deploy

import (
	"context"
	"errors"
	"sync"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/hook"
	"github.com/hessonite/kv/internal/table/steps"
)

// This file logs the failures of the upkeep's work. Each look tries again what has failed, so a
// failure is logged only when it begins or changes.

// task is one kind of the upkeep's work in one table.
type task struct{ table, work string }

// failures remembers how the last run of each task has failed. The zero value is ready for use.
type failures struct {
	mu   sync.Mutex
	last map[task]string
}

// note stores the failure of a task, or "" for a success. It reports whether that is a new failure.
func (f *failures) note(t task, failure string) (isNew bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if failure == "" {
		delete(f.last, t)
		return false
	}
	if f.last[t] == failure {
		return false
	}
	if f.last == nil {
		f.last = map[task]string{}
	}
	f.last[t] = failure
	return true
}

// isInterruption reports whether work has ended for a reason that passes by itself, such as a
// failover, or because the node is closing.
func isInterruption(ctx context.Context, err error) bool {
	return ctx.Err() != nil || steps.IsTransient(err) || errors.Is(err, kv.ErrClosed)
}

// logWork takes the result of each run of some work, and logs an error that the last run did not
// have.
func (s *startup) logWork(ctx context.Context, work string, err error) {
	failures := &UpkeepOf(s.n).failures
	t := task{table: s.Name, work: work}
	if err == nil {
		failures.note(t, "")
		return
	}
	if isInterruption(ctx, err) {
		return
	}
	if failures.note(t, err.Error()) {
		hook.NodeOf(s.n).Logger().Debug("background work on a table has failed, and is tried again",
			"table", s.Name, "work", work, "error", err)
	}
}

// logLook takes the result of each look at a running program's table. It warns once for a run of
// failures, whatever their errors are, because other programs then count this one as ended.
func (s *startup) logLook(ctx context.Context, err error) {
	failures := &UpkeepOf(s.n).failures
	t := task{table: s.Name, work: "look"}
	if err == nil {
		failures.note(t, "")
		return
	}
	if isInterruption(ctx, err) {
		return
	}
	if failures.note(t, "any error") {
		hook.NodeOf(s.n).Logger().Warn("this program cannot report that it runs, so it checks no "+
			"records of the table, and migrations stop waiting for it",
			"table", s.Name, "error", err)
	}
}
