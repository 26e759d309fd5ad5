package kv

import "github.com/hessonite/kv/internal/storage"

// IndexState tells whether a node has its key index, which makes scans over many slots fast.
type IndexState uint8

// The states of the key index.
const (
	// IndexNone is the state of a node in memory while no scan needs the index.
	IndexNone IndexState = iota
	// IndexBuilding means that the node builds its index. It serves meanwhile, but scans are slow.
	IndexBuilding
	// IndexReady means that scans use the index.
	IndexReady
)

// String returns "none", "building" or "ready".
func (s IndexState) String() string { return storage.IndexState(s).String() }

// IndexStatus is the state of the key index, and the progress of its build.
type IndexStatus struct {
	State IndexState
	// Done is how many keys a build has passed, of about Total. Both are 0 outside a build.
	Done, Total int64
	// Percent goes from 0 to 100. It is 100 if the index is ready, and only then.
	Percent float64
}

func indexStatus(s storage.IndexStatus) IndexStatus {
	return IndexStatus{State: IndexState(s.State), Done: s.Done, Total: s.Total,
		Percent: s.Percent()}
}
