package consensus

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"

	"github.com/hashicorp/go-hclog"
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
	path := filepath.Join(dir, logFile)
	info, err := os.Stat(path)
	if errors.Is(err, os.ErrNotExist) || err == nil && info.Size() == 0 {
		if snaps, _ := os.ReadDir(filepath.Join(dir, "snapshots")); len(snaps) > 0 {
			return Stored{}, fmt.Errorf("%w: %s holds snapshots, and no log", ErrDamaged, dir)
		}
		return Stored{}, fmt.Errorf("%w: %s holds no log", ErrNoState, dir)
	}
	c := &Coordinator{}
	c.fsm = &fsm{views: &c.views, keep: func(cluster.ID) error { return nil }}
	if c.store, err = openStore(path); err != nil {
		return Stored{}, err
	}
	defer func() { err = errors.Join(err, c.closeStore()) }()
	end, err := c.loadSnapshot(dir)
	if err == nil {
		err = guarded(func() error { return c.replay(&end) })
	}
	if err = cmp.Or(c.fsm.halted(), err); err != nil {
		return Stored{}, fmt.Errorf("read %s: %w", dir, err)
	}
	if name, index := newestSnapshot(dir); index > end.Index {
		return Stored{}, errLostSnapshot(dir, name)
	}
	if end.Index == 0 {
		return Stored{}, fmt.Errorf("%w: %s was never part of a cluster", ErrNoState, dir)
	}
	s := Stored{Generation: c.fsm.current(), Term: end.Term, Last: end.Index, View: c.fsm.latest()}
	for _, v := range end.Configuration.Servers {
		id, disk := splitSeat(v.ID)
		s.Voters = append(s.Voters, Peer{id, peerAt(v.Address).Addr})
		disk = cmp.Or(disk, c.kept([]byte(companionKey+id)))
		if !disk.IsZero() && disk == c.kept(diskKey) {
			s.ID = id
		}
	}
	return s, nil
}

// loadSnapshot loads the latest snapshot that can be read, as Raft does at a start.
func (c *Coordinator) loadSnapshot(dir string) (none raft.SnapshotMeta, err error) {
	snaps, err := raft.NewFileSnapshotStoreWithLogger(dir, keptSnaps, hclog.NewNullLogger())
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

// newestSnapshot goes by the names, because Raft does not list a snapshot that it cannot read.
func newestSnapshot(dir string) (name string, index uint64) {
	files, _ := os.ReadDir(filepath.Join(dir, "snapshots")) // loadSnapshot reports a faulty disk
	for _, f := range files {
		var term, at uint64
		_, err := fmt.Sscanf(f.Name(), "%d-%d-", &term, &at)
		if err == nil && at >= index && filepath.Ext(f.Name()) != ".tmp" {
			name, index = f.Name(), at
		}
	}
	return name, index
}

// checkNewestSnapshot refuses a directory whose latest decisions are only in a snapshot that cannot
// be read. Raft would go back to an earlier one without an error.
func checkNewestSnapshot(dir string, snaps raft.SnapshotStore, logs raft.LogStore) error {
	name, index := newestSnapshot(dir)
	if last, err := logs.LastIndex(); err != nil || index <= last {
		return err
	}
	_, r, err := snaps.Open(name) // verifies its checksum
	switch {
	case err == nil:
		return r.Close()
	case errors.As(err, new(syscall.Errno)) && !errors.Is(err, os.ErrNotExist):
		return fmt.Errorf("read snapshot %s: %w", name, err) // the file itself may be sound
	}
	return fmt.Errorf("%w: %w", errLostSnapshot(dir, name), err)
}

func errLostSnapshot(dir, name string) error {
	return fmt.Errorf("%w: snapshot %s in %s cannot be read, and the log does not replace it",
		ErrDamaged, name, dir)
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
