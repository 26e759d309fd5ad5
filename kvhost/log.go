package kvhost

import (
	"context"
	"log/slog"
	"time"
)

// This file has what Start logs for a program that has not thought of a log.

const (
	// slowStart is how long a start may take in silence. An ordinary one waits for an election and
	// for the writes that it has missed, which takes a few seconds at most.
	slowStart = 8 * time.Second
	// slowStartPause lies between two lines about one start.
	slowStartPause = time.Minute
)

// warningsOnly drops the lines below slog.LevelWarn.
type warningsOnly struct{ slog.Handler }

func (w warningsOnly) Enabled(ctx context.Context, level slog.Level) bool {
	return level >= slog.LevelWarn && w.Handler.Enabled(ctx, level)
}

func (w warningsOnly) WithAttrs(attrs []slog.Attr) slog.Handler {
	return warningsOnly{w.Handler.WithAttrs(attrs)}
}

func (w warningsOnly) WithGroup(name string) slog.Handler {
	return warningsOnly{w.Handler.WithGroup(name)}
}

// logSlowStart says now and then what the host waits for, until ctx ends.
func (h *Host) logSlowStart(ctx context.Context) {
	began := time.Now()
	for pause := slowStart; sleep(ctx, pause); pause = slowStartPause {
		// Ready needs that long to find out which peers are missing, and why.
		asking, cancel := context.WithTimeout(ctx, 2*rollCall)
		err := h.Ready(asking)
		cancel()
		if err != nil && ctx.Err() == nil {
			h.cfg.Logger.Warn("the start of this host is still waiting",
				"for", time.Since(began).Round(time.Second), "error", err)
		}
	}
}
