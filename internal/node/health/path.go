package health

import "time"

// Link is what a host knows about its link to another. The zero value means that it knows nothing,
// as for nodes without a host.
type Link struct {
	// Distance is the shortest round trip that this process has seen, and RoundTrip the last one.
	Distance, RoundTrip time.Duration
	// BadFor is how long all exchanges have failed or been much slower than Distance.
	BadFor time.Duration
	// Flaps means that two exchanges within flapWindow have failed or stalled.
	Flaps bool
	// Silent means that the last exchange has failed.
	Silent bool
	// ShutOut means that the other host answers, and says that it does not reach this one.
	ShutOut bool
	// SeesLess means that it says that it does not reach a third host, which this one does.
	SeesLess bool
	// Commit is how long its disks took for a commit, as it has last said, or zero.
	Commit time.Duration
	// Detours are the hosts whose own links to that host have been good all the while.
	Detours []string
}

// slowLinkFloor is how much longer than twice its distance a round trip may take. An exchange also
// waits for the processors of both hosts.
const slowLinkFloor = 25 * time.Millisecond

// spikeFloor is how much longer than twice its distance an exchange takes that counts as a stall.
// One lost packet costs less.
const spikeFloor, flapWindow = 300 * time.Millisecond, 30 * time.Second

// Path follows the exchanges of a host with another. The zero value has seen none.
type Path struct {
	distance, last time.Duration
	known, failed  bool
	bad            bool         // the last exchange was
	first, latest  time.Time    // when the exchanges began that have all been bad, or all good
	spikes         [2]time.Time // when the last two began that failed or stalled, oldest first
}

// Note returns the path after an exchange. delay is the scheduling delay of the two processes.
func (p Path) Note(began time.Time, took time.Duration, failed bool, delay time.Duration) Path {
	p.failed = failed
	if !failed {
		p.last = took
		if !p.known || took < p.distance {
			p.distance, p.known = took, true
		}
	}
	bad := failed || took > 2*p.distance+slowLinkFloor+4*delay
	if bad != p.bad || p.first.IsZero() {
		p.bad, p.first = bad, began
	}
	p.latest = began
	if failed || took > 2*p.distance+spikeFloor+4*delay {
		p.spikes = [2]time.Time{p.spikes[1], began}
	}
	return p
}

// Link returns what the path shows, without Detours.
func (p Path) Link(now time.Time) Link {
	l := Link{Distance: p.distance, RoundTrip: p.last, Silent: p.failed,
		Flaps: now.Sub(p.spikes[0]) < flapWindow}
	if p.bad && p.first != p.latest { // one exchange proves nothing
		l.BadFor = now.Sub(p.first)
	}
	return l
}

// Good is a time in which all exchanges of a path were good. It tells how long ago the first and
// the last of them began, so the hosts' clocks need not agree. The names of the fields are a wire
// format.
type Good struct{ First, Latest time.Duration }

// Good returns that time, or false if the last exchange was bad.
func (p Path) Good(now time.Time) (Good, bool) {
	return Good{now.Sub(p.first), now.Sub(p.latest)}, !p.bad && !p.first.IsZero()
}

// IsDetour reports whether another host's link to the same host has been good while this path was
// bad. That host has answered with g to a question that was asked at the given time.
func (p Path) IsDetour(g Good, asked time.Time) bool {
	const proof = 2 * time.Second // of a good link, beside a bad one
	first, latest := asked.Add(-g.First), asked.Add(-g.Latest)
	if p.Link(asked).Flaps && first.Before(p.spikes[0]) && latest.After(p.spikes[1]) {
		return true
	}
	return p.bad && latest.Sub(p.first) >= proof && latest.Sub(first) >= 2*proof
}
