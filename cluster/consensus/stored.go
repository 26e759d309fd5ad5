package consensus

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/hashicorp/raft"

	"github.com/hessonite/kv/cluster"
)

// Stored is what the directory of a voter holds. As for Recover, all of its log counts as decided.
type Stored struct {
	ID         string // of the voter; "" if the directory does not tell
	Generation cluster.ID
	Term, Last uint64 // of the last entry
	Voters     []Peer
	View       cluster.View
}

// Inspect reads and checks the directory of a voter that is closed. It changes none of its state.
// The error matches ErrLocked, ErrNoState, ErrDamaged or ErrLaterRelease, or is that of the disk.
func Inspect(dir string) (_ Stored, err error) {
	if err := checkLogIsThere(dir); err != nil {
		return Stored{}, err
	}
	path := filepath.Join(dir, logFile)
	info, err := os.Stat(path)
	if errors.Is(err, os.ErrNotExist) || err == nil && info.Size() == 0 {
		return Stored{}, errNoState(dir, "holds no log")
	}
	c := &Coordinator{}
	c.fsm = &fsm{views: &c.views, keep: func(cluster.ID) error { return nil }}
	if c.store, err = openStore(path); err != nil {
		return Stored{}, err
	}
	defer func() { err = errors.Join(err, c.closeStore()) }()
	end, err := c.loadSnapshot(dir)
	if err == nil && !c.store.overruled(&end) {
		err = guarded(func() error { return c.replay(&end) })
	}
	if err = cmp.Or(c.fsm.halted(), err); err != nil {
		return Stored{}, fmt.Errorf("read %s: %w", dir, err)
	}
	if end.Index == 0 {
		return Stored{}, errNoState(dir, "was never part of a cluster")
	}
	s := Stored{Generation: c.fsm.current(), Term: end.Term, Last: end.Index, View: c.fsm.latest()}
	for _, v := range end.Configuration.Servers {
		id, disk := splitSeat(v.ID)
		s.Voters = append(s.Voters, Peer{id, peerAt(v.Address).Addr})
		disk = cmp.Or(disk, c.kept([]byte(companionKey+id)))
		if !disk.IsZero() && disk == c.disk() {
			s.ID = id
		}
	}
	return s, nil
}

// loadSnapshot loads the latest snapshot that can be read, as Raft does at a start.
func (c *Coordinator) loadSnapshot(dir string) (none raft.SnapshotMeta, err error) {
	snaps, err := openSnapshots(dir, c.store)
	if err == nil {
		_, _, err = snaps.check()
	}
	if err != nil {
		return none, err
	}
	list, err := snaps.List()
	for _, meta := range list {
		_, r, fault := snaps.Open(meta.ID)
		if fault == nil {
			fault = c.fsm.Restore(r)
		}
		if fault == nil {
			return *meta, nil
		}
		err = fmt.Errorf("snapshot %s: %w", meta.ID, asDamage(fault))
	}
	return none, err
}

// replay applies the log after end, and moves end to its last entry.
func (c *Coordinator) replay(end *raft.SnapshotMeta) error {
	for last, _ := c.store.LastIndex(); end.Index < last; end.Index++ {
		var l raft.Log
		if err := c.store.GetLog(end.Index+1, &l); err != nil {
			return fmt.Errorf("%w: entry %d of the log is missing", ErrDamaged, end.Index+1)
		}
		switch end.Term = l.Term; l.Type {
		case raft.LogCommand:
			c.fsm.Apply(&l)
		case raft.LogConfiguration:
			end.Configuration = raft.DecodeConfiguration(l.Data)
		}
	}
	return nil
}
