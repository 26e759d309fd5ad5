package kvarchive

import (
	"maps"
	"time"

	"github.com/hessonite/kv/cluster"
)

// counts are the numbers that the last files of a holder have got. No number is used twice, because
// a Put that has failed may still take effect.
type counts struct {
	steps  map[cluster.GroupID]uint64
	others uint64
}

// nextFile returns the name of a new file.
func (h *holder) nextFile(group cluster.GroupID, k kind) file {
	f := file{Group: group, Attempt: h.attempt, Kind: k}
	if k == step {
		h.counts.steps[group]++
		f.Attempt.count = h.counts.steps[group]
	} else {
		h.counts.others++
		f.Attempt.count = h.counts.others
	}
	return f
}

// plan is what the other goroutines know of the holder. Later cuts only build on its last one, and
// on files that it does not cover. So a plan stays safe while the holder goes on, and after it was
// deposed.
type plan struct {
	timeline string
	since    time.Time // of the timeline
	origin   origin
	last     manifest  // zero before the first cut
	whole    bool      // last is stored, and no damage is known
	checked  time.Time // as in state

	holder  attempt
	decided counts    // the files up to these can no longer join a cut
	made    time.Time // all files that join a later cut are stored after this time
}

func (h *holder) newPlan() *plan {
	p := &plan{timeline: h.state.Timeline, since: h.state.Since, origin: h.state.origin,
		last: h.last, checked: h.state.Checked, holder: h.attempt, made: h.node.Now(),
		whole:   h.last.Number > 0 && !h.unsent && len(h.state.Broken) == 0,
		decided: counts{maps.Clone(h.counts.steps), h.counts.others}}
	if m := h.merge; m != nil {
		p.decided.others, p.made = m.after, m.began
	}
	return p
}

// covers reports whether it is decided which cuts need a file.
func (p *plan) covers(f file) bool {
	switch a := f.Attempt; {
	case !a.sameHolder(p.holder):
		return a.token < p.holder.token
	case f.Kind == step:
		return a.count <= p.decided.steps[f.Group]
	}
	return f.Attempt.count <= p.decided.others
}
