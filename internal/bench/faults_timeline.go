package main

import (
	"slices"
	"time"

	"github.com/hessonite/kv/internal/bench/member"
)

const (
	// pause is the shortest time without a successful write that counts as a pause.
	pause = 250 * time.Millisecond
	// steady is how long writes must succeed without a pause before they count as going on.
	steady = 5 * time.Second
)

// timeline is the calls of a paced order.
type timeline struct {
	calls []member.Call
	span  time.Duration
}

// latency is a quantile, in milliseconds, of the clients' calls that began after lateShare of the
// time. A call that failed counts with its whole deadline, or a quick refusal would look good. If
// no call has ended, the result is that deadline too.
func (l timeline) latency(q float64) float64 {
	var all []time.Duration
	for _, c := range l.calls {
		switch {
		case c.Probe || c.Began.Seconds() < lateShare*l.span.Seconds():
		case c.Failed:
			all = append(all, member.CallTimeout)
		default:
			all = append(all, c.Ended-c.Began)
		}
	}
	if len(all) == 0 {
		all = append(all, member.CallTimeout)
	}
	slices.Sort(all)
	return all[int(q*float64(len(all)))].Seconds() * 1000
}

// pauseFigures describes the gaps between successful calls. If writes never go on, the time until
// they do is the whole span.
func (l timeline) pauseFigures() figures {
	ends, failed := []time.Duration{l.span}, 0
	for _, c := range l.calls {
		if !c.Failed {
			ends = append(ends, c.Ended)
		} else if !c.Probe {
			failed++
		}
	}
	slices.Sort(ends)
	var last, still, longest, resumed time.Duration
	pauses, going := 0, false
	for _, end := range ends {
		gap := end - last
		longest = max(longest, gap)
		if gap > member.Stall {
			still += gap
		}
		going = going || last-resumed >= steady
		if gap > pause {
			pauses++
			if !going {
				resumed = end
			}
		}
		last = end
	}
	return figures{stillFigure: 100 * still.Seconds() / l.span.Seconds(),
		longestFigure: longest.Seconds(), pausesFigure: float64(pauses),
		resumedFigure: resumed.Seconds(), "errors": float64(failed)}
}
