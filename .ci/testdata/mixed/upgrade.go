// Rolling upgrades from the last release, and the way back. The peers count on one key between the
// steps, and a worker counts on another all the while.

package main

import (
	"fmt"
	"log"
	"time"
)

func init() {
	story("by-hand", byHand)
	story("by-itself", byItself)
}

// begin starts a release everywhere, puts it under load, and returns its level.
func (s *site) begin(program string) int {
	s.found(program, program, program)
	s.start(worker, program)
	s.load(worker)
	return s.number("a", "level")
}

// refused checks that an old program neither takes a lock nor writes, and is told why.
func (s *site) refused(id string) {
	for _, order := range []string{"lock", "add", "set"} {
		s.fails(id, order, "too old")
	}
	s.stop(id)
}

func byHand(s *site) {
	level := s.begin(old)
	first, second, third := s.roles()
	s.replace(second, today)
	s.harm()
	s.replace(third, today)
	for s.ask("a", "primary") == first {
		s.do(first, "hand-over")
		s.settle()
	}
	s.harm()
	s.replace(first, today)

	// The way back is open even after all have run today's code.
	for _, program := range []string{old, today} {
		for _, id := range peerIDs {
			s.replace(id, program)
		}
	}
	s.unload(worker)
	s.do(worker, "lock")
	s.expect("a", "level", level)

	s.raise()
	s.refused(worker) // it was connected before
	s.start(guest, old)
	s.refused(guest)
	s.start(worker, today)
	s.load(worker)
	s.harm()
	s.unload(worker)
	s.stop("a")
	s.start("a", old)
	s.fails("a", "ready", "a later release wrote")
}

// producer is the ID of a process that puts jobs all the while.
const producer = worker + "-of-jobs"

// byItself also has each peer work on jobs. Each job that was acknowledged must be done once.
func byItself(s *site) {
	s.env = []string{"RAISE=1"}
	level := s.begin(old)
	replace := func(id, program string) {
		s.replace(id, program)
		s.do(id, "work")
	}
	for _, id := range peerIDs {
		s.do(id, "work")
	}
	s.start(producer, old)
	s.do(producer, "produce old")
	for _, id := range peerIDs {
		replace(id, today)
	}
	time.Sleep(2 * raiseAfter)
	s.expect("a", "level", level) // for the old workers
	replace("b", old)
	jobs := s.number(producer, "unload")
	s.stop(producer)
	s.start(producer, today)
	s.do(producer, "produce today")
	s.unload(worker)
	s.stop(worker)
	s.start(worker, today)
	s.load(worker)
	time.Sleep(2 * raiseAfter)
	s.expect("a", "level", level) // for the host that went back
	began := time.Now()
	replace("b", today)
	s.do("a", "risen")
	if took := time.Since(began); took < raiseAfter {
		log.Panicf("the level has risen after %v", took)
	}
	s.settle()
	s.unload(worker)
	jobs += s.number(producer, "unload")
	s.do("a", fmt.Sprint("has-put ", jobs), "drain")
}
