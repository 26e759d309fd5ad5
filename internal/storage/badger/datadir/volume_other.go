//go:build !linux

package datadir

// volumeID returns "". These systems have no boot ID either, so each crash counts as a loss of
// power.
func volumeID(string) string { return "" }
