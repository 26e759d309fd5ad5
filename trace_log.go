package kv

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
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

// slowLines is how many lines SlowLog writes in a second. In an outage, every call is slow.
const slowLines = 10

// SlowLog returns a hook for Options.Trace that logs slow calls as warnings, with the caller's
// context and where the time went:
//
//	WARN slow call op=Set took=203ms waits="replica n3 201ms, disk n1 1.1ms, network n3 300µs"
//
// It writes at most ten lines a second. The next line then says how many were left out.
func SlowLog(l *slog.Logger, o SlowLogOptions) func(context.Context, Call) {
	threshold, limit := cmp.Or(o.Threshold, 100*time.Millisecond), new(lineLimit)
	return func(ctx context.Context, c Call) {
		if c.Took < threshold || l == nil {
			return
		}
		leftOut, ok := limit.admit()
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
		add(c.Runs > 1, "runs", c.Runs)
		add(c.Err != nil, "failure", c.Failure)
		add(o.Keys, "key", fmt.Sprintf("%+q", c.Key[:min(len(c.Key), 200)]))
		add(o.Keys && c.Err != nil, "error", c.Err)
		add(leftOut > 0, "left_out", leftOut)
		l.WarnContext(ctx, "slow call", args...)
	}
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
