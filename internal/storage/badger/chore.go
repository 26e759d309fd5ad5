package badger

import (
	"sync/atomic"
	"time"
)

// chore is slow work on the disk, which one goroutine at a time does.
type chore struct {
	turn  chan struct{}
	began atomic.Pointer[time.Time] // nil while nobody is at it
}

// overdueAfter is how long a chore may take before commits wait for it.
const overdueAfter = 2 * time.Second

// begin waits for the turn, and returns the function that ends it.
func (c *chore) begin() (end func()) {
	c.turn <- struct{}{}
	c.began.Store(new(time.Now()))
	return func() {
		c.began.Store(nil)
		<-c.turn
	}
}

// awaitOverdue waits for the end of the present turn if that has taken too long.
func (c *chore) awaitOverdue() {
	if began := c.began.Load(); began != nil && time.Since(*began) >= overdueAfter {
		c.begin()()
	}
}
