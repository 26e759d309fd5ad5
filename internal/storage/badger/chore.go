package badger

import (
	"sync/atomic"
	"time"
)

// chore is slow work on the disk, which one goroutine at a time does.
type chore struct {
	turn    chan struct{}
	present atomic.Pointer[choreTurn] // nil while nobody is at it
}

type choreTurn struct {
	began time.Time
	ended chan struct{}
}

const (
	// overdueAfter is how long a chore may take before commits wait for it.
	overdueAfter = 2 * time.Second
	// securingOverdueAfter applies to a new safe position while little is written. That takes
	// several flushes, so a slow disk would otherwise stop the commits at every turn. The flush of
	// the journal shows sooner that a disk hangs.
	securingOverdueAfter = 30 * time.Second
)

// begin waits for the turn, and returns the function that ends it.
func (c *chore) begin() (end func()) {
	c.turn <- struct{}{}
	t := &choreTurn{time.Now(), make(chan struct{})}
	c.present.Store(t)
	return func() {
		c.present.Store(nil)
		close(t.ended)
		<-c.turn
	}
}

// awaitOverdue waits for the end of the present turn if that has lasted for limit.
func (c *chore) awaitOverdue(limit time.Duration) {
	if t := c.present.Load(); t != nil && time.Since(t.began) >= limit {
		<-t.ended
	}
}
