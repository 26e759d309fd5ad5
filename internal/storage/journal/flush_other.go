//go:build !linux

package journal

import "github.com/hessonite/kv/internal/disk"

// flushData flushes the content and the length of a segment.
func flushData(f disk.File) error { return f.Sync() }
