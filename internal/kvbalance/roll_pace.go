package kvbalance

import (
	"math/rand/v2"
	"time"
)

const (
	// A roll call has stalled if it took rollStall longer than the one before.
	rollStall = 100 * time.Millisecond
	// alertFor is how long the calls come twice as often after that.
	alertFor = 15 * time.Second
)

// rollPace decides how often a host calls the others. The calls also show which links are bad. At
// the usual pace, a link that drops out for half a second at a time could escape them for long.
type rollPace struct {
	took    time.Duration // the last call
	stalled time.Time     // when a call last did
}

// pauseAfter returns the pause after a call that began at the given time, and has just ended.
// Everybody asks everybody, so a large cluster does it less often. The random part keeps the calls
// from falling into step with a link that comes and goes.
func (p *rollPace) pauseAfter(began time.Time, hosts int) time.Duration {
	took := time.Since(began)
	if took > p.took+rollStall {
		p.stalled = time.Now()
	}
	p.took = took
	pause := max(time.Second, time.Duration(hosts)*time.Second/10)
	if time.Since(p.stalled) < alertFor {
		pause /= 2
	}
	return pause - rand.N(pause/2)
}
