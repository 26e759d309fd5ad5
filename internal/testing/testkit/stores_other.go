//go:build !linux

package testkit

// keepFilesInMemory does nothing: only Linux has a well-known directory in memory.
func keepFilesInMemory() {}
