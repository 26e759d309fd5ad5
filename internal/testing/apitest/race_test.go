//go:build heavy && race

package apitest

// raceEnabled reports that the race detector runs. It makes sync.Pool forget, so allocations cannot
// be counted.
const raceEnabled = true
