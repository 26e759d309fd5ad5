package clustertime

import (
	"maps"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
)

// WrongFrom is the offset from which a wall clock is reported as wrong.
const WrongFrom = time.Second

// Status compares a host's wall clock with the cluster's time.
type Status struct {
	// Offset is by how much the wall clock is ahead at least. It is negative if it is behind. In a
	// dispute it counts from the earliest time.
	Offset time.Duration
	// Dispute is how far the voters' clocks are apart, while nothing decides between them.
	Dispute time.Duration
	// Unknown says why the time is unknown, and is empty if it is known.
	Unknown string
}

// IsWrong reports whether the other hosts have outvoted this host's wall clock.
func (s Status) IsWrong() bool {
	return s.Dispute == 0 && s.Unknown == "" && s.Offset.Abs() >= WrongFrom
}

// Status does not wait. It is zero if the host believes its own clock.
func (c *Clock) Status() (out Status) {
	if c == nil {
		return out
	}
	s, r := c.state.Load(), c.read()
	switch s.source {
	case agreed:
		out.Offset = r.skew - min(max(r.skew, s.lo), s.hi)
	case disputed:
		out.Offset, out.Dispute = r.skew-s.lo, s.width()
	}
	if err := s.err(r); err != nil {
		out.Unknown = err.Error()
	}
	return out
}

// logChange logs when the status has become better or worse than told, and returns the new one.
func (c *Clock) logChange(log hclog.Logger, told Status) Status {
	s := c.Status()
	switch {
	case s.Dispute > 0 && told.Dispute == 0:
		log.Warn("the voters' clocks disagree, and no majority decides; entries expire late",
			"difference", s.Dispute.Round(time.Millisecond), "time_is_known", s.Unknown == "")
	case s.IsWrong() && !told.IsWrong():
		log.Warn("this host's clock is wrong; the store goes by the cluster's time",
			"offset", s.Offset.Round(time.Millisecond))
	case s.Dispute == 0 && s.Offset.Abs() < WrongFrom/2:
		if told.Dispute > 0 || told.IsWrong() {
			log.Info("this host's clock agrees with the cluster's time again")
		}
	default:
		return told
	}
	return s
}

const (
	maxCallers = 64              // with wrong clocks, that a voter remembers
	callerLife = 5 * time.Second // after their last question
)

// callers are the hosts that have lately told this voter that their clock is wrong. Nobody can ask
// a worker, so this is how status learns of its clock.
type callers struct {
	mu    sync.Mutex
	wrong map[string]caller
}

type caller struct {
	offset time.Duration
	asked  time.Time
}

func (all *callers) note(id string, offset time.Duration) {
	all.mu.Lock()
	defer all.mu.Unlock()
	delete(all.wrong, id)
	if offset == 0 {
		return
	}
	all.dropOld()
	if all.wrong == nil {
		all.wrong = map[string]caller{}
	}
	if len(all.wrong) < maxCallers {
		all.wrong[id] = caller{offset, time.Now()}
	}
}

func (all *callers) dropOld() {
	maps.DeleteFunc(all.wrong, func(_ string, c caller) bool {
		return time.Since(c.asked) > callerLife
	})
}

// WrongCallers returns the offsets of the hosts with wrong clocks that ask this voter, by ID.
func (c *Clock) WrongCallers() map[string]time.Duration {
	if c == nil {
		return nil
	}
	c.callers.mu.Lock()
	defer c.callers.mu.Unlock()
	c.callers.dropOld()
	offsets := map[string]time.Duration{}
	for id, caller := range c.callers.wrong {
		offsets[id] = caller.offset
	}
	return offsets
}
