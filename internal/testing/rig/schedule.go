package rig

import (
	"slices"
	"time"
)

// Schedule holds the ends of faults. Only the test's goroutine uses it, so an end may do what only
// that goroutine may, such as start a host. The zero value is empty.
type Schedule struct{ due []appointment }

type appointment struct {
	at time.Time
	do func()
}

// After lets Pass call do after d.
func (s *Schedule) After(d time.Duration, do func()) {
	s.due = append(s.due, appointment{time.Now().Add(d), do})
	slices.SortStableFunc(s.due, func(a, b appointment) int { return a.at.Compare(b.at) })
}

// Pass lets time go by, and does what falls due.
func (s *Schedule) Pass(d time.Duration) {
	until := time.Now().Add(d)
	for len(s.due) > 0 && !s.due[0].at.After(until) {
		next := s.due[0]
		s.due = s.due[1:]
		time.Sleep(time.Until(next.at))
		next.do()
	}
	time.Sleep(time.Until(until))
}

// Finish lets time go by until all is done.
func (s *Schedule) Finish() {
	for len(s.due) > 0 {
		s.Pass(time.Until(s.due[0].at))
	}
}
