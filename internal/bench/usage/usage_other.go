//go:build !linux

package usage

import (
	"io/fs"
	"time"
)

// ProcessorTime is known only on Linux.
func ProcessorTime() time.Duration { return 0 }

func allocated(info fs.FileInfo) int64 { return info.Size() }
