package replica

import "iter"

// Rule is one entry of the table of events, in words. It serves the generated page, and tools that
// inspect the table. Of the rules of an event, the first one applies whose Rows contain the current
// row and whose When are all true.
type Rule struct {
	Event   EventKind
	Rows    []Row
	When    []string // conditions; none: always applies
	Verdict Verdict
	To      Row      // where the machine goes, if Verdict is Go
	Changes []string // other changes of the machine than its state and phase
	// Actions are the names of actions, in order. "leave" stands for LeaveActions of the current
	// row.
	Actions []string
	Why     string
}

// Rules yields the table of events, in order. The slices in it are the caller's.
func Rules() iter.Seq[Rule] {
	return func(yield func(Rule) bool) {
		for kind := range numEvents {
			for i := range table[kind] {
				if !yield(table[kind][i].rule(kind)) {
					return
				}
			}
		}
	}
}

func (e *entry) rule(kind EventKind) Rule {
	r := Rule{Event: kind, Verdict: e.then, Why: e.why}
	for row := range e.on.all() {
		r.Rows = append(r.Rows, row.line().Row)
	}
	for _, c := range []struct {
		when when
		text string
	}{
		{sameReign, "the event names the node's current group and epoch"},
		{sameGroup, "the event names the node's current group"},
		{withBase, "the node has a base for the event's group"},
	} {
		if e.when&c.when != 0 {
			r.When = append(r.When, c.text)
		}
	}
	if e.then != Go {
		return r
	}
	r.To = e.to.line().Row
	for _, c := range []struct {
		set  set
		text string
	}{
		{newAttempt, "increments the attempt number"},
		{takeReign, "adopts the event's group and epoch"},
		{dropReign, "clears the group"},
		{giveUp, "gives up on the event's view"},
	} {
		if e.set&c.set != 0 {
			r.Changes = append(r.Changes, c.text)
		}
	}
	for _, kind := range e.do {
		if kind == leave {
			r.Actions = append(r.Actions, "leave")
		} else {
			r.Actions = append(r.Actions, kind.String())
		}
	}
	return r
}

// Rows returns the rows of the table of states, in order. The slice is the caller's.
func Rows() []Row {
	out := make([]Row, 0, numRows)
	for i := range lines {
		out = append(out, lines[i].Row)
	}
	return out
}

// Events yields every kind of event, in order.
func Events() iter.Seq[EventKind] {
	return func(yield func(EventKind) bool) {
		for kind := range numEvents {
			if !yield(kind) {
				return
			}
		}
	}
}

// LeaveActions returns the actions that it takes to leave the row for good. It returns nil for a
// row that is not in the table. The slice is the caller's.
func LeaveActions(r Row) []ActionKind {
	row := rowOf(r)
	if row == 0 {
		return nil
	}
	return append([]ActionKind(nil), row.line().leave...)
}

// Freshness returns, in words, the conditions that an event of this kind must meet. An event that
// does not meet them is stale, or malformed if it names too little. It returns nil for kinds that
// are never stale.
func Freshness(kind EventKind) []string {
	if kind >= numEvents {
		return nil
	}
	var out []string
	for i := range numChecks {
		if freshness[kind]&(1<<i) != 0 {
			out = append(out, checkNames[i])
		}
	}
	return out
}
