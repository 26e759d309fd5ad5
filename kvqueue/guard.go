package kvqueue

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/hessonite/kv"
)

// A consumer calls code of the user's besides the handler: the methods of its error, Backoff, the
// logger and the Tracer. A panic there would end a process that also holds the store, and then the
// next one.

// failure is what a consumer needs to know of the error of a try.
type failure struct {
	text      string
	permanent bool
	snoozes   bool
	snooze    snooze
	// The store has refused a write of the handler.
	full, overloaded bool
}

// examine calls the methods of an error. They panic if it is a nil pointer, for example.
func examine(err error) (f failure) {
	defer func() {
		if p := recover(); p != nil {
			f.text = fmt.Sprintf("the handler's error of type %T has panicked: %v", err, p)
		}
	}()
	_, f.permanent = errors.AsType[permanent](err)
	f.snooze, f.snoozes = errors.AsType[snooze](err)
	f.full, f.overloaded = errors.Is(err, kv.ErrFull), errors.Is(err, kv.ErrOverloaded)
	f.text = err.Error()
	return f
}

// backoff calls Options.Backoff. If that panics, the default applies.
func (q *queue) backoff(try int) (pause time.Duration) {
	defer func() {
		if p := recover(); p != nil {
			q.options.Logger.Error("the function Backoff has panicked", "error", fmt.Sprint(p))
			pause = doubling(try)
		}
	}()
	return q.options.Backoff(try)
}

// guardedLog drops a line for which the user's handler panics.
type guardedLog struct{ slog.Handler }

func (g guardedLog) Enabled(ctx context.Context, level slog.Level) bool {
	defer func() { _ = recover() }()
	return g.Handler.Enabled(ctx, level)
}

func (g guardedLog) Handle(ctx context.Context, r slog.Record) error {
	defer func() { _ = recover() }()
	return g.Handler.Handle(ctx, r)
}
