package cluster

import "time"

// Delays are scheduling delays: how long a goroutine that can run waits for a processor. A process
// with such a delay is starved, usually by the service that embeds the store. It is slow, not dead,
// so time-outs that concern it are stretched. A delay below 10 ms counts as none.
type Delays struct {
	// Own is the delay of this process.
	Own time.Duration
	// Hosts has the other hosts that report a delay, by NodeID.Host. It must not be changed.
	Hosts map[string]time.Duration
}

// With returns the delay that counts for an exchange with a node: the longer of both processes'.
func (d Delays) With(id NodeID) time.Duration {
	if len(d.Hosts) == 0 {
		return d.Own
	}
	return max(d.Own, d.Hosts[id.Host()])
}

// Max returns the longest delay of all.
func (d Delays) Max() time.Duration {
	longest := d.Own
	for _, delay := range d.Hosts {
		longest = max(longest, delay)
	}
	return longest
}

// DelayReporter is an optional interface of coordinators and transports. A node asks its
// coordinator, and package consensus asks its transport. A wrapper around either should pass the
// call on. Without it, a starved process looks dead to the others.
type DelayReporter interface {
	// Delays returns the present delays. It does not wait, and is cheap enough for each request.
	Delays() Delays
}

// DelaysOf returns the delays that a coordinator or transport reports, or none.
func DelaysOf(x any) Delays {
	if r, ok := x.(DelayReporter); ok {
		return r.Delays()
	}
	return Delays{}
}
