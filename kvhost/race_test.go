//go:build heavy && race

package kvhost

const raceEnabled = true
