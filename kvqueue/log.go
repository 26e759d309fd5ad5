package kvqueue

import (
	"context"
	"fmt"
	"math/bits"
	"runtime"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hessonite/kv/internal/hook"
	"github.com/hessonite/kv/internal/rawqueue"
)

// Jobs that die, panic or hang, and skipped periods, go into the node's log, which needs no option.
// Those lines have no value, error or lane of a job, because each may be personal data.

// about returns the attributes that name the job with a token.
func (c *consumer) about(token string, more ...any) []any {
	id := rawqueue.IDOf(token)
	if rawqueue.LaneAt(token) != "" { // the whole ID contains the lane
		id = rawqueue.ShortID(id)
	}
	return append([]any{"queue", c.name, "job", id}, more...)
}

func (c *consumer) logDeath(token string) {
	c.log(&c.deaths, hclog.Error, "a job is dead", c.about(token))
}

func (c *consumer) logPanic(token, place string) {
	c.log(&c.panics, hclog.Error, "a job's handler has panicked", c.about(token, "at", place))
}

func (c *consumer) logOverdue(token string) {
	const text = "a job is overdue, and still runs"
	c.options.Logger.Warn(text, "job", rawqueue.IDOf(token))
	c.log(&c.overdues, hclog.Warn, text, c.about(token, "after", c.overdueAfter()))
}

const skippedText = "a schedule has skipped periods"

func aboutSkip(s rawqueue.Skip) []any {
	return []any{"first", s.First.Format(time.RFC3339), "last", s.Last.Format(time.RFC3339),
		"reason", s.Reason.Text()}
}

// logSkips logs the periods that a schedule has recorded as skipped behind an attempt of its run.
// It reads the record, because the handler's own transaction may have ended the attempt. It does so
// only if a further period has begun.
func (c *consumer) logSkips(s *session, run rawqueue.Job) {
	following := run.Coverage.Following
	if following.IsZero() || c.node.Now().Add(rawqueue.ClockSlack).Before(following) {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(s.jobs), time.Second)
	defer cancel()
	skips, err := c.store.SkipsSince(c.node.Reader(ctx), run.Schedule, following)
	if err != nil {
		return // The record still tells.
	}
	about := c.about(run.QueueKey)
	if run.Lane() == "" { // A tenant may have chosen the name of a lane's schedule.
		about = append(about, "schedule", run.Schedule.Text())
	}
	for _, skip := range skips {
		// An operator has asked for the one, and the start that ends a hold has logged the other.
		if skip.Reason != rawqueue.SkipCancelled && skip.Reason != rawqueue.SkipHeld {
			c.log(&c.skips, hclog.Warn, skippedText, slices.Concat(about, aboutSkip(skip)))
		}
	}
}

// log writes the first events of an hour, and then only each that doubles their count. One bug can
// fail every job of a queue, and the status and the page of jobs have them all.
func (c *consumer) log(events *hourlyCount, level hclog.Level, text string, args []any) {
	count := events.add(c.age())
	if count >= loggedInFull {
		if bits.OnesCount(count) != 1 {
			return
		}
		args = append(args, "this_hour", count, "next_line_at", 2*count)
	}
	hook.NodeOf(c.node).Logger().Log(level, text, args...)
}

// loggedInFull is a power of two, so that the last line before a gap announces it.
const loggedInFull = 8

// hourlyCount counts events of one kind for an hour from the first, and then begins again.
type hourlyCount struct {
	mu    sync.Mutex
	until time.Duration // an age of the consumer
	count uint
}

// add counts an event, and returns its number within the hour.
func (h *hourlyCount) add(age time.Duration) uint {
	h.mu.Lock()
	defer h.mu.Unlock()
	if age >= h.until {
		h.until, h.count = age+time.Hour, 0
	}
	h.count++
	return h.count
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
