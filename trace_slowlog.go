package kv

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"reflect"
	"strings"
	"sync"
	"time"
)

// SlowLogOptions configure SlowLog.
type SlowLogOptions struct {
	// Threshold is the time from which a call is logged. Default 100 ms.
	Threshold time.Duration
	// Keys adds the first 200 bytes of the call's key, and the text of its error.
	Keys bool
}

const (
	// slowLines is how many lines SlowLog writes in a second. In an outage, every call is slow.
	slowLines = 10
	// minHang is how long a call runs at least before SlowLog reports it as still running.
	minHang = 5 * time.Second
)

// SlowLog returns a hook for Options.Trace that logs slow calls as warnings, with the caller's
// context and where the time went:
//
//	WARN slow call op=Set took=203ms waits="replica n3 201ms, disk n1 1.1ms, network n3 300µs"
//
// For queries it names the tables and indexes, with what was read of each, and never a key:
//
//	WARN slow call op=Query took=1.2s waits="" read="people/status 1981 entries, people 20 records"
//
// A call that has not ended after five seconds, or after a longer Threshold, is also logged at that
// time, with what it is waiting for. A wait at another node shows as the network to that node. A
// call without a wait is at work, or in the caller's own function or loop.
//
//	WARN call still running op=Set took=5s waits="lock n1 5s"
//
// If a hook of your own calls this one, those reports begin when the node's first call has ended.
//
// It writes at most ten lines a second. The next line then says how many were left out.
func SlowLog(l *slog.Logger, o SlowLogOptions) func(context.Context, Call) {
	o.Threshold = cmp.Or(o.Threshold, 100*time.Millisecond)
	s := &slowLog{SlowLogOptions: o, to: l, hangsAfter: max(o.Threshold, minHang)}
	return s.hook
}

type slowLog struct {
	SlowLogOptions
	to         *slog.Logger
	hangsAfter time.Duration
	limit      lineLimit
}

// isSlowLog reports whether SlowLog has returned a hook. All values of a method share their code.
func isSlowLog(hook func(context.Context, Call)) bool {
	return reflect.ValueOf(hook).Pointer() == reflect.ValueOf(new(slowLog).hook).Pointer()
}

func (s *slowLog) hook(ctx context.Context, c Call) {
	if s.to == nil {
		return
	}
	if c.tracer != nil && c.tracer.slowLog.Load() == nil {
		c.tracer.slowLog.Store(s)
	}
	if c.Op != "" && c.Took >= s.Threshold {
		s.write(ctx, "slow call", c)
	}
}

func (s *slowLog) write(ctx context.Context, message string, c Call) {
	leftOut, ok := s.limit.admit()
	if !ok {
		return
	}
	var waits []string
	for _, w := range c.Waits {
		took := w.Took.Round(time.Microsecond)
		waits = append(waits, fmt.Sprintf("%s %s %v", w.For, w.Node, took))
	}
	args := []any{"op", c.Op, "took", c.Took.Round(time.Microsecond),
		"waits", strings.Join(waits, ", ")}
	add := func(wanted bool, key string, value any) {
		if wanted {
			args = append(args, key, value)
		}
	}
	add(len(c.Reads) > 0, "read", describeReads(c.Reads))
	add(c.Runs > 1, "runs", c.Runs)
	add(c.Err != nil, "failure", c.Failure)
	add(s.Keys, "key", fmt.Sprintf("%+q", c.Key[:min(len(c.Key), 200)]))
	add(s.Keys && c.Err != nil, "error", c.Err)
	add(leftOut > 0, "left_out", leftOut)
	s.to.WarnContext(ctx, message, args...)
}

type lineLimit struct {
	mu             sync.Mutex // no other lock is taken under it
	since          time.Time
	lines, leftOut int
}

// admit reports whether a line may be written, and how many were left out before it.
func (l *lineLimit) admit() (leftOut int, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if time.Since(l.since) >= time.Second {
		l.since, l.lines = time.Now(), 0
	}
	l.lines++
	if l.lines > slowLines {
		l.leftOut++
		return 0, false
	}
	leftOut, l.leftOut = l.leftOut, 0
	return leftOut, true
}
