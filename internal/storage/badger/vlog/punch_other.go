//go:build !linux

package vlog

import "os"

// FreeBlocks does nothing here: the blocks become free when the file is removed.
func FreeBlocks(*os.File) {}
