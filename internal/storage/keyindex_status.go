package storage

import "strconv"

// String returns the name by which status pages and metrics show the state.
func (s IndexState) String() string {
	switch s {
	case IndexNone:
		return "none"
	case IndexBuilding:
		return "building"
	case IndexReady:
		return "ready"
	}
	return "IndexState(" + strconv.Itoa(int(s)) + ")"
}

// Percent returns how much of the index there is. It is 100 only if the index is ready, although a
// build may pass more keys than Total.
func (s IndexStatus) Percent() float64 {
	switch {
	case s.State == IndexReady:
		return 100
	case s.Total <= 0:
		return 0
	}
	return min(100*float64(s.Done)/float64(s.Total), 99)
}
