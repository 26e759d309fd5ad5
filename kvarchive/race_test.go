//go:build race

package kvarchive

const raceEnabled = true
