package guard

import (
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hessonite/kv/internal/storage"
)

// Stalls notices when a database cannot write its memtables to files. Badger then tries again every
// second, for ever. Once it has too many memtables, it accepts no more writes. It reports this only
// to its log.
type Stalls struct {
	dir    string
	report func(error)
	// Steps counts the commits, tables and flushes that the disk has taken. A disk that hangs
	// reports no stall, but the number stands still.
	Steps atomic.Uint64

	locked atomic.Bool // some database can never be closed; see Monitor.Panicked

	mu   sync.Mutex
	over chan struct{} // closed at the first stall; see seen
}

// NewStalls returns the guard for the databases in dir. It calls report at each stall.
func NewStalls(dir string, report func(error)) *Stalls {
	return &Stalls{dir: dir, over: make(chan struct{}), report: report}
}

// Seen returns a channel that is closed once the disk has stalled.
func (s *Stalls) Seen() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.over
}

// note closes what seen returns.
func (s *Stalls) note() {
	s.mu.Lock()
	defer s.mu.Unlock()
	select {
	case <-s.over:
	default:
		close(s.over)
	}
}

// Reset begins anew: the disk accepts writes again.
func (s *Stalls) Reset() {
	s.mu.Lock()
	defer s.mu.Unlock()
	select {
	case <-s.over:
		s.over = make(chan struct{})
	default: // somebody may wait for it
	}
}

// BeforeClose brings back a stall that Reset has ended, if its database can never be closed.
func (s *Stalls) BeforeClose() {
	if s.locked.Load() {
		s.note()
	}
}

// msgStall is how Badger's message about it begins.
const msgStall = "error flushing memtable to disk: "

// inspect examines an error that Badger logs.
func (s *Stalls) inspect(message string) {
	why, ok := strings.CutPrefix(message, msgStall)
	if !ok {
		return
	}
	s.note()
	s.report(fmt.Errorf("%w: the disk of %s does not accept what was committed: %s",
		storage.ErrDisk, s.dir, why))
}

// StallTimeout is how long a caller waits for a disk that has stalled.
const StallTimeout = 10 * time.Second

// wait waits until done is closed. If the disk stalls, it waits no longer than StallTimeout, and
// returns false.
func (s *Stalls) wait(done <-chan struct{}) bool {
	select {
	case <-done:
		return true
	case <-s.Seen():
	}
	t := time.NewTimer(StallTimeout)
	defer t.Stop()
	select {
	case <-done:
		return true
	case <-t.C:
		return false
	}
}

// Bounded runs f, which may write to the disk. If the disk stalls, bounded gives up f and returns
// an error. f then continues by itself, and late is closed when it ends.
func (s *Stalls) Bounded(f func() error) (late <-chan struct{}, err error) {
	var ferr error
	done := make(chan struct{})
	go func() {
		ferr = f()
		close(done)
	}()
	if !s.wait(done) {
		return done, s.Err()
	}
	return nil, ferr
}

// Err returns the error of a call that was given up because the disk stalled.
func (s *Stalls) Err() error {
	return fmt.Errorf("%w: the disk of %s does not accept what was committed; Badger keeps "+
		"trying, and the directory stays locked until the disk works again",
		storage.ErrDisk, s.dir)
}
