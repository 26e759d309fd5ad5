package replica

import "fmt"

// Next returns the machine after the event, and the actions that the step requires, in order. It is
// pure: the same arguments always give the same results. The slice of actions is the caller's. Next
// never panics.
//
// If the error is nil, the machine accepted the event, which may have changed nothing. Otherwise
// the machine is unchanged, and the error matches one of these:
//
//   - ErrStaleEvent: the event was dropped. The only action is CountStale.
//   - ErrRefused: the event makes no sense in this state.
//   - ErrDeferred: present the event again when the phase has ended.
func Next(m Machine, ev Event) (Machine, []Action, error) {
	row := rowOf(m.Row())
	switch {
	case row == 0:
		return m, nil, refusal(m, ev, "no such state and phase")
	case ev.Kind >= numEvents:
		return m, nil, refusal(m, ev, "no such event")
	}
	switch check, what := freshness[ev.Kind].failing(m, ev); check {
	case 0:
	case namesReign:
		return m, nil, refusal(m, ev, "malformed: it must name a group and an epoch")
	default:
		return m, []Action{{Kind: CountStale}}, fmt.Errorf("%w: %s in %s: it is not true that %s", ErrStaleEvent, ev.Kind, m.Row(), what)
	}
	for i := range table[ev.Kind] {
		if e := &table[ev.Kind][i]; e.on&row != 0 && e.when.holds(m, ev) {
			return e.apply(m, ev, row)
		}
	}
	// A test shows that this is never reached.
	return m, nil, refusal(m, ev, "the table has no entry")
}

func refusal(m Machine, ev Event, why string) error {
	return &refusedError{State: m.State, Phase: m.Phase, Event: ev.Kind, Why: why}
}

// holds reports whether all parts of the condition are true.
func (w when) holds(m Machine, ev Event) bool {
	return (w&withBase == 0 || ev.HasBase) &&
		(w&sameGroup == 0 || ev.Group == m.Group) &&
		(w&sameReign == 0 || ev.Group == m.Group && ev.Epoch == m.Epoch)
}

// apply applies the entry to a machine that is in the row.
func (e *entry) apply(m Machine, ev Event, row rows) (Machine, []Action, error) {
	switch e.then {
	case Ignore:
		return m, nil, nil
	case Refuse:
		return m, nil, refusal(m, ev, e.why)
	case Defer:
		return m, nil, fmt.Errorf("%w: %s in %s: %s", ErrDeferred, ev.Kind, m.Row(), e.why)
	}
	to := m
	if e.to != 0 {
		to.State, to.Phase = e.to.line().State, e.to.line().Phase
	}
	if e.set&newAttempt != 0 {
		to.Attempt++
	}
	if e.set&takeReign != 0 {
		to.Group, to.Epoch = ev.Group, ev.Epoch
	}
	if e.set&dropReign != 0 {
		to.Group, to.Epoch = Machine{}.Group, 0
	}
	if e.set&giveUp != 0 {
		to.GaveUp = max(m.GaveUp, ev.View)
	}
	return to, e.actions(row, m.Attempt, to.Attempt), nil
}

// actions returns the entry's actions, with leave replaced by the row's own list. The old attempt
// is stopped, and the new one started.
func (e *entry) actions(row rows, old, new Attempt) []Action {
	var out []Action
	for _, kind := range e.expand(row) {
		a := Action{Kind: kind}
		switch kind {
		case StopAttempt:
			a.Attempt = old
		case StartAttempt, StartLink, Install:
			a.Attempt = new
		}
		out = append(out, a)
	}
	return out
}

// expand returns the kinds of the entry's actions for one row.
func (e *entry) expand(row rows) []ActionKind {
	var out []ActionKind
	for _, kind := range e.do {
		if kind == leave {
			out = append(out, row.line().leave...)
		} else {
			out = append(out, kind)
		}
	}
	return out
}
