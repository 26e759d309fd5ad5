//go:build !linux

package dircopy

import "os"

// nextData returns off, because holes cannot be found here.
func nextData(_ *os.File, off int64) (int64, error) { return off, nil }
