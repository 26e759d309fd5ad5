//go:build !linux

package guard

// allocate does nothing here. Only the look at the free space protects a commit.
func allocate(path string, from, to int64) error { return nil }
