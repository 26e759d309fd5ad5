//go:build race

package synctest

const raceEnabled = true
