package usage

import (
	"context"
	"fmt"
	"io/fs"
	"path/filepath"
	"runtime"
	"time"
)

// Window is for how long a process must be idle to count as such. Badger looks for a compaction
// every 50 ms.
const Window = 300 * time.Millisecond

// patience bounds each wait for an idle process.
const patience = 20 * time.Minute

// Cost is what a task has taken.
type Cost struct {
	// Processor runs on until the process is idle again, so it includes garbage collection and
	// compactions.
	Processor time.Duration
	// Wall counts only until the task has returned.
	Wall time.Duration
}

// Measure waits until the process has been idle for a window, and runs the task. With a window of
// 0, it waits neither before nor after the task.
func Measure(ctx context.Context, window time.Duration, task func() error) (Cost, error) {
	runtime.GC()
	if _, err := untilIdle(ctx, window); err != nil {
		return Cost{}, err
	}
	before := ProcessorTime()
	began := time.Now()
	if err := task(); err != nil {
		return Cost{}, err
	}
	wall := time.Since(began)
	after, err := untilIdle(ctx, window)
	return Cost{Processor: after - before, Wall: wall}, err
}

// untilIdle waits until the process uses at most 5 % of a core, and returns the processor time that
// it had used when that began.
func untilIdle(ctx context.Context, window time.Duration) (time.Duration, error) {
	if window == 0 {
		return ProcessorTime(), ctx.Err()
	}
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	for {
		before := ProcessorTime()
		select {
		case <-ctx.Done():
			return 0, fmt.Errorf("wait until the process is idle: %w", ctx.Err())
		case <-time.After(window):
		}
		if ProcessorTime()-before <= window/20 {
			return before, nil
		}
	}
}

// DiskBytes returns the space that the files of a closed store take. Some of them are sparse.
func DiskBytes(dir string) (int64, error) {
	var sum int64
	err := filepath.WalkDir(dir, func(_ string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := entry.Info()
		if err != nil {
			return err
		}
		sum += allocated(info)
		return nil
	})
	return sum, err
}
