package sched

import "time"

const (
	// StarvedFrom is the delay from which operators are told of it, and groups avoid a host.
	// Time-outs stretch from a shorter one, which costs little.
	StarvedFrom = 100 * time.Millisecond
	// CalmBelow is the delay below which a host counts as well. The gap up to StarvedFrom keeps a
	// delay that wavers from changing anything.
	CalmBelow = StarvedFrom / 2
)

// StandsOut reports whether a process with the delay slow is starved, and another one is so much
// better off that work should go there. Hosts that are all busy do not stand out from each other.
func StandsOut(slow, other time.Duration) bool {
	return slow >= StarvedFrom && other < CalmBelow && other <= slow/8
}
