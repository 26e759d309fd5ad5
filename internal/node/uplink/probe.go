package uplink

import (
	"sync"
	"time"

	"github.com/hessonite/kv/cluster"
)

// Prober tracks the probes of a link, which tell how fresh a replica is. The primary answers a
// probe with the end of its log. Once the replica has applied the log up to there, it is as fresh
// as the moment at which it sent the probe.
//
// Reads come faster than answers. So the prober keeps the time of each probe under way, and the end
// of the log in each answer. A newer probe or answer never replaces an older one that is about to
// be useful.
type Prober struct {
	mu       sync.Mutex
	wanted   bool
	last     uint64
	sent     []probe       // not answered yet, in order
	answered []freshness   // answered and not applied yet, in the order of both fields
	reached  time.Duration // asOf of the latest answer that was applied
	known    bool          // there is such an answer
}

type probe struct {
	n  uint64
	at time.Duration // on the node's clock, as all times here: it runs through a suspend
}

// freshness means that a base which has applied the LSN need is at least as new as the primary's
// was at asOf.
type freshness struct {
	asOf time.Duration
	need cluster.LSN
}

// maxProbes limits the length of both lists.
const maxProbes = 256

// want asks for a probe to be sent with the next acknowledgement.
func (p *Prober) want() {
	p.mu.Lock()
	p.wanted = true
	p.mu.Unlock()
}

// asked reports whether a probe from asOf or later is under way: it is about to be sent, answered
// or applied.
func (p *Prober) asked(asOf time.Duration) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.wanted ||
		len(p.sent) > 0 && p.sent[len(p.sent)-1].at >= asOf ||
		len(p.answered) > 0 && p.answered[len(p.answered)-1].asOf >= asOf
}

// Ask returns the number of the probe that is to be sent now, or 0 if nobody wants one.
func (p *Prober) Ask(now time.Duration) uint64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.wanted {
		return 0
	}
	p.wanted = false
	p.last++
	// A primary without a lease answers no probe. The older half is given up, except for the first,
	// which tells for how long there has been no answer.
	if len(p.sent) == maxProbes {
		p.sent = append(p.sent[:1], p.sent[maxProbes/2:]...)
	}
	p.sent = append(p.sent, probe{p.last, now})
	return p.last
}

// Unanswered returns for how long the oldest probe has waited for its answer, or 0 if none waits.
func (p *Prober) Unanswered(now time.Duration) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.sent) == 0 {
		return 0
	}
	return now - p.sent[0].at
}

// Echo records the answer to a probe. end is the log's end in that answer. Echo reports whether the
// answer was still expected.
func (p *Prober) Echo(n uint64, end cluster.LSN) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	for i, pr := range p.sent {
		if pr.n != n {
			continue
		}
		p.sent = append(p.sent[:0], p.sent[i+1:]...)
		// If the disk hangs, the list fills up. The latest answer must be in it all the same, or
		// its reader would ask again at once, and for ever.
		p.answered = append(p.answered[:min(len(p.answered), maxProbes-1)], freshness{pr.at, end})
		return true
	}
	return false
}

// fresh tells how fresh a base is that has applied the log up to applied. It is at least as new as
// the primary's was at the returned moment. fresh returns false if no such moment is known.
func (p *Prober) fresh(applied cluster.LSN) (time.Duration, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	done := 0
	for done < len(p.answered) && p.answered[done].need <= applied {
		p.reached, p.known = p.answered[done].asOf, true
		done++
	}
	p.answered = append(p.answered[:0], p.answered[done:]...)
	return p.reached, p.known
}
