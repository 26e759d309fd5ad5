package kvhost

import "github.com/hessonite/kv/internal/survey"

// planSummary tells a survey what the planner has left to do, which the view does not show.
func (h *Host) planSummary() (p survey.Plan) {
	last := h.round.Load()
	if last == nil { // the host is opening
		return p
	}
	p.Err = survey.Text(last.err)
	for _, s := range last.steps {
		if isStranded(s) {
			p.Stranded = s.Reason
		} else if p.Next == "" {
			p.Next = s.Reason
		}
	}
	return p
}
