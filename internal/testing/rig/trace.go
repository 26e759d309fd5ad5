package rig

import (
	"fmt"
	"io"
	"sync"
	"testing"
	"time"
)

// maxLines bounds the memory of a run that does not end.
const maxLines = 20_000

// Trace keeps what has happened in a run, with the virtual time. It is safe for concurrent use.
type Trace struct {
	mu    sync.Mutex
	start time.Time
	live  io.Writer
	lines []string
	lost  int
}

// Begin sets the time from which lines count. If live is not nil, it gets each line at once.
func (t *Trace) Begin(live io.Writer) { t.start, t.live = time.Now(), live }

// Add adds a line.
func (t *Trace) Add(format string, args ...any) {
	line := fmt.Sprintf("%9.4fs ", time.Since(t.start).Seconds()) + fmt.Sprintf(format, args...)
	if t.live != nil {
		fmt.Fprintln(t.live, line)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.lines) == maxLines {
		t.lines, t.lost = t.lines[maxLines/2:], t.lost+maxLines/2
	}
	t.lines = append(t.lines, line)
}

// PrintIfFailed calls Print if the test has failed.
func (t *Trace) PrintIfFailed(to testing.TB) {
	if to.Failed() {
		t.Print(to)
	}
}

// Print writes the lines to the log of a test.
func (t *Trace) Print(to testing.TB) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.lost > 0 {
		to.Logf("%d earlier lines are not kept", t.lost)
	}
	for _, l := range t.lines {
		to.Log(l)
	}
}
