//go:build !linux

package testsetup

// keepFilesInMemory does nothing: only Linux has a well-known directory in memory.
func keepFilesInMemory() {}
