package kvhost

import (
	"context"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/hook"
	"github.com/hessonite/kv/internal/survey"
)

// A load balancer learns of a stop only from its checks of /readyz, and sends clients until then.
// So a host that stops first fails that probe, and goes on serving for a while: it lingers.

// These times are not stretched.
const (
	// lingerFor covers HAProxy's defaults: three failed checks, with a pause of two seconds before
	// each, and the time of the checks themselves. It leaves the rest of Close enough of the ten
	// seconds after which Docker kills a process.
	lingerFor = 6500 * time.Millisecond
	// probedWithin is how recent a probe must be to show that a balancer watches the host.
	// Kubernetes probes every ten seconds.
	probedWithin = 15 * time.Second
	lingerPoll   = 250 * time.Millisecond
)

// noteProbe records a request for /readyz. While the parts do not run, it brings no clients.
func (p *parts) noteProbe() {
	if p.failure() == nil && p.unready() == nil {
		p.probed.Store(new(time.Now()))
	}
}

// linger waits until a balancer has turned to other hosts, if there are a balancer and such hosts.
func (h *Host) linger() {
	if probed := h.parts.probed.Load(); probed == nil || time.Since(*probed) > probedWithin {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), lingerFor)
	defer cancel()
	for {
		// The question is repeated, because the others may get their signals a little later.
		if r, err := hook.NodeOf(h.node).Survey(ctx); err == nil && !majorityStays(r) {
			return
		}
		if !sleep(ctx, lingerPoll) {
			return
		}
	}
}

// majorityStays reports whether most voters run, and are not stopping. Otherwise no host will serve
// after this one: it runs alone, or all hosts stop together. Such a stop also needs its time for
// the steps that wait for a majority in vain.
func majorityStays(r survey.Result) bool {
	if r.Quorum == nil {
		return false
	}
	staying := 0
	for _, v := range r.Quorum.Voters {
		if v.Votes && !r.Answers[cluster.NodeID(v.ID)].Plan.Stopping {
			staying++
		}
	}
	_, all := r.Quorum.Count()
	return staying > all/2
}
