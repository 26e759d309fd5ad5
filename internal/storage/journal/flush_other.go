//go:build !linux

package journal

import "os"

// syncData flushes all, since only Linux has fdatasync.
func syncData(file *os.File) error { return file.Sync() }
