//go:build heavy && !race

package kvarchive

const raceEnabled = false
