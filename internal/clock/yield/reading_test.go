package yield

import (
	"testing"
	"time"
)

func TestSliceCountsOnlyTheTimeOfReading(t *testing.T) {
	for name, c := range map[string]struct {
		gap   time.Duration // between two looks at the clock
		looks int           // for each yield
	}{
		"reads without a pause": {4 * time.Microsecond, 25},
		"a read now and then":   {rest / 2, 2},
	} {
		s, yields := slice{left: minSlice}, 0
		for i := range 100 * c.looks {
			if s.spend(time.Duration(i+1)*c.gap, clockEvery) {
				yields++
			}
		}
		if yields != 100 {
			t.Errorf("%s: %d yields, want 100", name, yields)
		}
	}
}

func TestQueriesWithRestsBetweenThemDoNotYield(t *testing.T) {
	s := slice{left: minSlice}
	for i := range 100 {
		if s.spend(time.Duration(i+1)*rest, 400) {
			t.Fatalf("query %d yields", i)
		}
	}
}

func TestQueriesBetweenWritesDoNotYield(t *testing.T) {
	r := NewReaders()
	only := &slice{left: minSlice}
	r.slices.New = func() any { return only } // a pool may forget it
	for i := range 100 {
		r.Wrote()
		if only.spend(time.Duration(i+1)*round, 400) {
			t.Fatalf("query %d yields", i)
		}
	}
}

// Readers take turns on one processor with goroutines that compute, in a process that gets only a
// part of the time. They begin with the longest slice, as after a pause of the process.
func TestSliceFollowsTheOtherGoroutines(t *testing.T) {
	const computing = 10 * time.Millisecond
	for name, c := range map[string]struct {
		readers, computers, slowdown time.Duration
		least, most                  time.Duration
	}{
		"a lone reader":                 {1, 0, 1, round, round},
		"only readers":                  {16, 0, 1, minSlice, minSlice},
		"a thousand readers":            {1000, 0, 1, minSlice, minSlice},
		"a quarter of the processor":    {16, 0, 4, minSlice, minSlice},
		"many readers, and one other":   {16, 1, 1, minSlice, minSlice},
		"one reader among many others":  {1, 32, 1, 4 * computing, 4 * computing},
		"as many readers as the others": {16, 16, 1, computing / 8, computing / 4},
	} {
		length := maxSlice
		for range 20 {
			others := (c.readers-1)*min(length, computing) + c.computers*computing
			length = sliceAfter(others*c.slowdown, float64(c.readers))
		}
		if length < c.least || length > c.most {
			t.Errorf("%s: a slice of %v, want %v to %v", name, length, c.least, c.most)
		}
	}
}

func BenchmarkReading(b *testing.B) {
	r := NewReaders()
	for b.Loop() {
		r.Read(1)
	}
}
