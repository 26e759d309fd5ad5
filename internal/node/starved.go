package node

import (
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hessonite/kv/internal/clock/sched"
)

// StarvedFrom is the scheduling delay from which operators are told of it.
const StarvedFrom = sched.StarvedFrom

// How long a process must be starved before that is logged, and how long it must have recovered.
// So a load that comes and goes causes few lines.
const (
	starvedAfter   = 5 * time.Second
	recoveredAfter = 30 * time.Second
)

// starvationLog logs when this process begins and ends to be starved. One goroutine uses it.
type starvationLog struct {
	starved bool          // by the last line
	since   time.Time     // since when that line has been wrong; zero while it is right
	longest time.Duration // since the last line
}

func (l *starvationLog) note(log hclog.Logger, delay time.Duration, now time.Time) {
	l.longest = max(l.longest, delay.Round(time.Millisecond))
	switch {
	case l.starved == (delay >= StarvedFrom):
		l.since = time.Time{}
	case l.since.IsZero():
		l.since = now
	case !l.starved && now.Sub(l.since) >= starvedAfter:
		log.Warn("this process is starved of CPU time: requests and failovers take longer",
			"delay", delay.Round(time.Millisecond),
			"remedy", "give it more CPUs, or let fewer goroutines compute at a time")
		*l = starvationLog{starved: true}
	case l.starved && now.Sub(l.since) >= recoveredAfter:
		log.Info("this process is no longer starved", "longest_delay", l.longest)
		*l = starvationLog{}
	}
}
