package explore

import (
	"fmt"
	"slices"
	"strings"
)

// Step describes how one state follows from another.
type Step struct {
	Who, What string
	// Heals marks a step that needs neither a fault nor a caller. Only Model.AtRest uses it.
	Heals bool
}

// Model is what Search explores. The search is fastest if S has no pointers and no padding.
type Model[S comparable] struct {
	Start S
	// Next yields the states that follow s, without changing s. It may reuse what it yields.
	Next func(s *S, yield func(*S, Step))
	// Broken returns the rule that s breaks, or "".
	Broken func(s *S) string
	// AtRest may be nil. Otherwise healing steps must lead from each state to one at rest.
	AtRest func(s *S) bool
}

// NoRest is the rule that is broken if no healing steps lead to a state at rest.
const NoRest = "it never comes to rest"

// Result is the outcome of a search.
type Result struct {
	States int
	Broken string // "" if all rules hold
	Path   []Step // from the start to the state that breaks the rule
}

func (r Result) String() string {
	if r.Broken == "" {
		return fmt.Sprintf("holds in %d states", r.States)
	}
	var b strings.Builder
	fmt.Fprintf(&b, "%s (%d states):", r.Broken, r.States)
	for _, step := range r.Path {
		fmt.Fprintf(&b, "\n\t%s: %s", step.Who, step.What)
	}
	return b.String()
}

// search holds the states that were found. Their numbers are in the order of their depth.
type search[S comparable] struct {
	Model[S]
	seen    *set[S]
	parents []int32
	healing []edge
}

type edge struct{ from, to int32 }

// Search visits states until one breaks a rule, or none is left.
func Search[S comparable](m Model[S]) Result {
	s := search[S]{Model: m, seen: newSet[S](), parents: []int32{0}}
	s.seen.add(&m.Start)
	var from int32
	found := func(t *S, step Step) {
		if *t == *s.seen.at(from) {
			return
		}
		to, fresh := s.seen.add(t)
		if fresh {
			s.parents = append(s.parents, from)
		}
		if step.Heals {
			s.healing = append(s.healing, edge{from, to})
		}
	}
	for ; from < s.seen.count; from++ {
		if rule := m.Broken(s.seen.at(from)); rule != "" {
			return s.failure(rule, from)
		}
		m.Next(s.seen.at(from), found)
	}
	if m.AtRest != nil {
		if stuck := slices.Index(s.canRest(), false); stuck >= 0 {
			return s.failure(NoRest, int32(stuck))
		}
	}
	return Result{States: int(s.seen.count)}
}

// canRest tells for each state whether healing steps lead from it to a state at rest. Most steps
// lead to a later state, so a few passes backwards are enough.
func (s *search[S]) canRest() []bool {
	can := make([]bool, s.seen.count)
	for id := range s.seen.count {
		can[id] = s.AtRest(s.seen.at(id))
	}
	for grown := true; grown; {
		grown = false
		for _, e := range slices.Backward(s.healing) {
			if can[e.to] && !can[e.from] {
				can[e.from], grown = true, true
			}
		}
	}
	return can
}

// failure finds the steps to a state again. Storing them would slow down every search.
func (s *search[S]) failure(rule string, id int32) Result {
	r := Result{States: int(s.seen.count), Broken: rule}
	for ; id != 0; id = s.parents[id] {
		var taken Step
		s.Next(s.seen.at(s.parents[id]), func(t *S, step Step) {
			if *t == *s.seen.at(id) {
				taken = step
			}
		})
		r.Path = append(r.Path, taken)
	}
	slices.Reverse(r.Path)
	return r
}
