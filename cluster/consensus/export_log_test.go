package consensus

import (
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"github.com/hashicorp/raft"

	"github.com/hessonite/kv/cluster"
)

// ClaimSeat asks for a seat, as a founder does that thinks it was left out.
func ClaimSeat(c *Coordinator) error { return c.claim(wishSeat) }

// AskIn asks to be let in, as a voter without state does.
func AskIn(c *Coordinator) error { return c.askIn() }

// Entries returns the log of a voter with a disk by index, and the index up to which it is decided.
func Entries(c *Coordinator) (entries map[uint64]string, decided uint64) {
	decided = c.raft().CommitIndex()
	c.store.mu.RLock()
	defer c.store.mu.RUnlock()
	entries = map[uint64]string{}
	for i, l := range c.store.log {
		entries[i] = fmt.Sprintf("term %d, %v %q", l.Term, l.Type, l.Data)
	}
	return entries, decided
}

// LogGeneration returns the generation that a voter has from its own log.
func LogGeneration(c *Coordinator) cluster.ID { return c.fsm.current() }

// AppendBarriers adds n entries to a leader's log, and does not wait for them to be decided.
func AppendBarriers(c *Coordinator, n int) {
	for range n {
		_, _, _ = ask(c, func() raft.Future { return c.raft().Barrier(0) })
	}
}

// TakeSnapshot takes a snapshot now.
func TakeSnapshot(c *Coordinator) error { return c.raft().Snapshot().Error() }

// ForgetGeneration leaves the directory of a closed voter as if the voter had died before it
// applied its log.
func ForgetGeneration(dir string) error {
	s, err := openStore(filepath.Join(dir, logFile))
	if err != nil {
		return err
	}
	return errors.Join(s.Set(generationKey, nil), s.Close())
}

// FoundedWith notes in the directory of a closed voter that it founded with one other.
func FoundedWith(dir, id string, other *Coordinator) error {
	s, err := openStore(filepath.Join(dir, logFile))
	if err != nil {
		return err
	}
	disk := cluster.NewID()
	return errors.Join(s.Set(diskKey, disk[:]), s.Set([]byte(companionKey+id), disk[:]),
		s.Set([]byte(companionKey+other.opts.ID), other.store.value(diskKey)), s.Close())
}

// LeaseLimit returns the limit on leases that a voter has from its log.
func LeaseLimit(c *Coordinator) time.Duration { return c.fsm.leaseLimit() }

// WouldWait returns how long a voter would wait for a group's lease if it took over now.
func WouldWait(c *Coordinator, g cluster.GroupID) time.Duration {
	now := c.clock.Now()
	return c.newController(now).LeaseEnd(g) - now
}
