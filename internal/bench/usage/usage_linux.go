package usage

import (
	"io/fs"
	"syscall"
	"time"
)

// ProcessorTime returns what this process has used since its start.
func ProcessorTime() time.Duration {
	var u syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &u) // it fails only for bad arguments
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

func allocated(info fs.FileInfo) int64 { return 512 * info.Sys().(*syscall.Stat_t).Blocks }
