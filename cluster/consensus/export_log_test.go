//go:build heavy

package consensus

import (
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"github.com/hashicorp/raft"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus/internal/raftnode/raftstore"
)

// ClaimServerID asks for a server ID, as a first voter does that thinks it was left out.
func ClaimServerID(c *Coordinator) error { return c.claim(wishServerID) }

// AskIn asks to be let in, as a voter without state does.
func AskIn(c *Coordinator) error { return c.requestJoin() }

// Entries returns the log of a voter with a disk by index, and the index up to which it is decided.
func Entries(c *Coordinator) (entries map[uint64]string, decided uint64) {
	decided = c.raft().CommitIndex()
	entries = map[uint64]string{}
	first, _ := c.store.FirstIndex()
	last, _ := c.store.LastIndex()
	for i := first; i <= last; i++ {
		if l := new(raft.Log); c.store.GetLog(i, l) == nil {
			entries[i] = fmt.Sprintf("term %d, %v %q", l.Term, l.Type, l.Data)
		}
	}
	return entries, decided
}

// LogGeneration returns the generation that a voter has from its own log.
func LogGeneration(c *Coordinator) cluster.ID { return c.fsm.current() }

// AppendBarriers adds n entries to a leader's log, and does not wait for them to be decided.
func AppendBarriers(c *Coordinator, n int) {
	for range n {
		libraryOf(c).Barrier(0)
	}
}

// TakeSnapshot takes a snapshot now.
func TakeSnapshot(c *Coordinator) error { return libraryOf(c).Snapshot().Error() }

// ForgetGeneration leaves the directory of a closed voter as if the voter had died before it
// applied its log.
func ForgetGeneration(dir string) error {
	s, err := raftstore.Open(filepath.Join(dir, raftstore.LogFile))
	if err != nil {
		return err
	}
	return errors.Join(s.Set(raftstore.GenerationKey, nil), s.Close())
}

// BootstrappedWith notes in the directory of a closed voter that it bootstrapped with one other.
func BootstrappedWith(dir, id string, other *Coordinator) error {
	s, err := raftstore.Open(filepath.Join(dir, raftstore.LogFile))
	if err != nil {
		return err
	}
	disk := cluster.NewID()
	return errors.Join(s.Set(diskKey, disk[:]), s.Set([]byte(companionKey+id), disk[:]),
		s.Set([]byte(companionKey+other.opts.ID), other.store.Value(diskKey)), s.Close())
}

// LeaseLimit returns the limit on leases that a voter has from its log.
func LeaseLimit(c *Coordinator) time.Duration { return c.fsm.leaseLimit() }

// WouldWait returns how long a voter would wait for a group's lease if it took over now.
func WouldWait(c *Coordinator, g cluster.GroupID) time.Duration {
	now := c.clock.Now()
	return c.newController(now).LeaseEnd(g) - now
}

// ConfirmsTerm returns a voter's answer to the roll call of the leader of a term.
func ConfirmsTerm(c *Coordinator, term uint64) bool {
	return c.confirmTerm(c.fsm.current(), rollCallFor(c.serverID(), term))
}
