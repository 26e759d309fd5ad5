// The two ways from a release below the floor to today's code.

package main

import "log"

func init() {
	story("too-early", tooEarly)
	story("all-at-once", allAtOnce)
}

// floorLevel is feature.Floor.
const floorLevel = 8

// tooEarly upgrades release by release, and tries today's code before each step that it needs.
func tooEarly(s *site) {
	s.begin(older)
	s.staysOut(older)
	for _, id := range peerIDs {
		s.replace(id, old)
	}
	s.staysOut(old)

	s.unload(worker)
	s.stop(worker)
	s.start(worker, old)
	s.load(worker)
	s.raise()
	for _, id := range peerIDs {
		s.replace(id, today)
	}
	s.turnsAway(late)
	s.turnsAway(worker + "-older")
	s.unload(worker)
	s.count()
}

// staysOut rolls today's code onto the primary of a cluster below the floor. It refuses, and names
// the step to take. The others serve, and the release starts again on that directory.
func (s *site) staysOut(program string) {
	level := s.number("a", "level")
	id, _, _ := s.roles()
	s.stop(id)
	s.start(id, today)
	s.count(id)
	s.fails(id, "ready", "kvctl level max")
	s.count(id)
	s.stop(id)
	s.start(id, program)
	s.settle()
	s.expect(id, "level", level)
}

// turnsAway lets a process of the release below the floor try to join.
func (s *site) turnsAway(id string) {
	s.start(id, older)
	s.fails(id, "briefly add", "too old", "; start ")
	s.stop(id)
}

// allAtOnce stops all hosts, and starts only two again.
func allAtOnce(s *site) {
	s.begin(older)
	s.unload(worker)
	s.stop(worker)
	gone, second, third := s.roles()
	for _, id := range peerIDs {
		s.kill(id)
	}
	s.start(second, today)
	s.start(third, today)
	s.do(second, "ready")
	s.do(third, "ready")
	s.count(gone)
	if level := s.number(second, "level"); level < floorLevel {
		log.Panicf("the level is %d", level)
	}
	s.start(worker, today)
	s.load(worker)

	// The third has missed the upgrade. It is told so, and joins once it has had it.
	s.start(gone, older)
	s.fails(gone, "briefly add", "too old", "; start ")
	s.count(gone)
	s.kill(gone)
	s.start(gone, today)
	s.settle()
	s.unload(worker)
}
