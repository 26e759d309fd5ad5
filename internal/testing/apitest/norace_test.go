//go:build heavy && !race

package apitest

const raceEnabled = false
