//go:build heavy

package sim

import (
	"math/rand/v2"
	"slices"
	"time"
)

// firstLivenessSeed and all seeds above it are liveness runs (liveness_test.go).
const firstLivenessSeed = 3_000_000

// liveness is what a seed fixes about a liveness run.
type liveness struct {
	ailments []string // of the sick host, by their names
	// The sick host is to be the primary of the main group, and to lead the voters. A run arranges
	// that as far as the cluster lets it.
	primary, leader bool
	calm            bool          // the cluster gets well before the host falls sick
	smallLog        bool          // a replica that lags soon falls out of the log
	quiet           time.Duration // for how long roles must rest
}

// sicken makes a plan for kvhost that of a liveness run. It has the default time-outs, because the
// promise is made for those. All that costs time and shows nothing new is left out.
func (p *plan) sicken(seed uint64) {
	r := rand.New(rand.NewPCG(seed, 1))
	p.live = &liveness{
		ailments: drawAilments(r), primary: r.IntN(2) == 0, leader: r.IntN(2) == 0,
		calm: r.IntN(2) == 0, smallLog: r.IntN(3) == 0, quiet: 12 * time.Second,
	}
	if r.IntN(16) == 0 { // a role may also swing slowly
		p.live.quiet = 65 * time.Second
	}
	// A starved primary stays while the planner is paused, or for a hold-down after an earlier one.
	if a := p.live.ailments; slices.Contains(a, "starving") || slices.Contains(a, "stopping") {
		p.live.calm, p.starve = true, false
	}
	p.fleet.Copies, p.fleet.Archive = 0, false
	p.fleet.Spread, p.fleet.Grows = r.IntN(4) == 0, r.IntN(6) == 0
	p.split, p.more = p.fleet.Spread, p.fleet.Hosts()-simNodes
	p.bursts = false
	p.defaults, p.extras, p.faults = true, extras{}, p.faults[:r.IntN(4)]
}

// has reports whether a liveness run has a property, and whether there is such a property. l is nil
// in other plans.
func (l *liveness) has(name string) (has, known bool) {
	if l == nil {
		_, known = new(liveness).has(name)
		return false, known
	}
	if isAilment(name) {
		return slices.Contains(l.ailments, name), true
	}
	has, known = map[string]bool{"liveness": true, "one-fault": len(l.ailments) == 1,
		"sick-primary": l.primary, "sick-leader": l.leader, "calm": l.calm,
		"small-log": l.smallLog, "long": l.quiet > time.Minute}[name]
	return has, known
}

// pace returns the pause of a client. A liveness run is long, so its clients take their time.
func (p plan) pace(pause time.Duration) time.Duration {
	if p.live == nil {
		return pause
	}
	return min(30*pause, 2*time.Second)
}
