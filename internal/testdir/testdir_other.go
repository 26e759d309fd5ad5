//go:build !linux

package testdir

// InMemory does nothing: only Linux has a well-known directory in memory.
func InMemory() {}
