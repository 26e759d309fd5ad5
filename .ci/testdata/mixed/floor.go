// The two ways from a release below the floor to today's code.

package main

func init() {
	story("too-early", tooEarly)
	story("all-at-once", allAtOnce)
}

// floorLevel is feature.Floor.
const floorLevel = 11

// step is what today's code must name when it refuses a cluster below the floor.
const step = "kvctl level max"

// tooEarly upgrades release by release, and tries today's code before each step that it needs.
func tooEarly(s *site) {
	s.begin(older)
	s.staysOut(older)
	for _, id := range peerIDs {
		s.replace(id, old)
	}
	s.staysOut(old)
	for _, id := range []string{late, worker + "-today"} {
		s.start(id, today)
		s.fails(id, "ready", step)
		s.count()
		s.stop(id)
	}
	s.unload(worker)
	s.stop(worker)
	s.twoStayOut()

	s.start(worker, old)
	s.load(worker)
	s.raise()
	for _, id := range peerIDs {
		s.replace(id, today)
	}
	s.turnsAway(late + "-older")
	s.turnsAway(worker + "-older")
	s.start(late, today)
	s.do(late, "ready", "set")
	s.unload(worker)
	s.count()
	s.expect("a", "level", floorLevel)
}

// staysOut rolls today's code onto the primary of a cluster below the floor. It refuses, and names
// the step to take. The others serve, and the release starts again on that directory.
func (s *site) staysOut(program string) {
	id, _, _ := s.roles()
	s.stop(id)
	s.start(id, today)
	s.count(id)
	s.fails(id, "ready", step)
	s.count(id)
	s.stop(id)
	s.start(id, program)
	s.settle()
	s.expect(id, "level", floorLevel-1)
}

// twoStayOut gives today's code a majority of the voters. It must not raise the level behind the
// back of the third, which still runs the last release.
func (s *site) twoStayOut() {
	first, second, _ := s.roles()
	restart := func(program string) {
		s.stop(first)
		s.stop(second)
		s.start(first, program)
		s.start(second, program)
	}
	restart(today)
	s.fails(first, "ready", step)
	s.fails(second, "ready", step)
	restart(old)
	s.settle()
	for _, id := range peerIDs {
		s.expect(id, "level", floorLevel-1)
	}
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
	s.expect(second, "level", floorLevel)
	s.start(worker, today)
	s.load(worker)

	// The third has missed the upgrade. Its log says so, and it joins with a release that knows the
	// level.
	s.start(gone, older)
	s.do(gone, "warned too old", "warned ; start the release of the other hosts")
	s.fails(gone, "briefly add", "no primary")
	s.count(gone)
	s.kill(gone)
	s.start(gone, old)
	s.settle()
	s.replace(gone, today)
	s.unload(worker)
}
