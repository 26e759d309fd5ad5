//go:build heavy && race

package kvarchive

const raceEnabled = true
