//go:build !linux

package vlog

import (
	"math"
	"os"
)

// FreeBlocks does nothing here: the blocks become free when the file is removed.
func FreeBlocks(*os.File) {}

// dataEnd returns an offset that no log reaches.
func dataEnd(string) int64 { return math.MaxUint32 }
