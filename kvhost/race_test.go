//go:build race

package kvhost

const raceEnabled = true
