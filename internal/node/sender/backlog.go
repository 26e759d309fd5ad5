package sender

import (
	"time"

	"github.com/hessonite/kv/cluster"
)

// A sidelined replica that takes the log more slowly than it grows falls ever farther behind. If
// another member were lost, writers would have to wait until it has all of that backlog. This file
// estimates that time, so that the report can warn of it. Writers are not slowed down to shorten
// it: they would then pay for a sick host all the time.

// backlogLap is how long a replica's rate is measured at least.
const backlogLap = time.Second

// progress says how far the log and the replica have come at one moment.
type progress struct {
	at         time.Time
	end, acked cluster.LSN
}

func (p progress) behind() cluster.LSN { return p.end - min(p.acked, p.end) }

// Backlog measures a sidelined replica in laps. It outlasts the replica's links: one that has
// fallen out of the log, has restarted or syncs is no closer than it was.
type Backlog struct {
	from   progress // where the lap began, or zero
	recall time.Duration
}

// Measure updates RecallTime. s is the replica's link, or nil. Call it several times a second.
func (b *Backlog) Measure(s *Session, now time.Time) {
	if s == nil || !s.CaughtUp() {
		b.from = progress{}
		return
	}
	p := progress{at: now, acked: s.Acked()}
	_, p.end = s.snd.ring.Bounds()
	b.advance(p)
}

// RecallTime returns how long the replica would need for its backlog, as last measured, or 0.
func (b *Backlog) RecallTime() time.Duration { return b.recall }

// advance ends a lap once the replica has made progress in it.
func (b *Backlog) advance(p progress) {
	switch took := p.at.Sub(b.from.at); {
	case p.acked >= p.end: // no lap includes a time in which it is idle
		b.from = p
		b.recall = 0
	case b.from.at.IsZero():
		b.from = p
	case took >= backlogLap && p.acked > b.from.acked:
		laps := float64(p.behind()) / float64(p.acked-b.from.acked)
		recall := time.Duration(laps * float64(took))
		if p.behind() >= b.from.behind() { // the rate varies from lap to lap, but it is no closer
			recall = max(recall, b.recall)
		}
		b.from = p
		b.recall = recall
	}
}
