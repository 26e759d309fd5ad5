package kvqueue

import (
	"fmt"
	"runtime"
	"strings"

	"github.com/hessonite/kv/internal/hook"
	"github.com/hessonite/kv/internal/rawqueue"
)

// Jobs that die, panic or hang go into the node's log, which needs no option. Those lines have no
// value, error or lane of a job, because each may be personal data.

// about returns the attributes that name the job with a token.
func (c *consumer) about(token string, more ...any) []any {
	id := rawqueue.IDOf(token)
	if rawqueue.LaneAt(token) != "" { // the whole ID contains the lane
		id = rawqueue.ShortID(id)
	}
	return append([]any{"queue", c.name, "job", id}, more...)
}

func (c *consumer) logDeath(token string) {
	hook.NodeOf(c.node).Logger().Error("a job is dead", c.about(token)...)
}

func (c *consumer) logPanic(token, place string) {
	hook.NodeOf(c.node).Logger().Error("a job's handler has panicked", c.about(token, "at", place)...)
}

func (c *consumer) logOverdue(token string) {
	const text = "a job is overdue, and still runs"
	c.options.Logger.Warn(text, "job", rawqueue.IDOf(token))
	hook.NodeOf(c.node).Logger().Warn(text, c.about(token, "after", c.overdueAfter())...)
}

// placeOfPanic returns the file and the line that have panicked. The deferred function that
// recovers must call it.
func placeOfPanic() string {
	var callers [16]uintptr
	frames := runtime.CallersFrames(callers[:runtime.Callers(3, callers[:])])
	for {
		f, more := frames.Next()
		inRuntime := strings.HasPrefix(f.Function, "runtime.") ||
			strings.HasPrefix(f.Function, "internal/runtime/")
		if !inRuntime || !more {
			return fmt.Sprintf("%s:%d", f.File, f.Line)
		}
	}
}
