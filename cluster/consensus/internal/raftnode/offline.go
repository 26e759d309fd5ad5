package raftnode

import (
	"fmt"

	"github.com/hashicorp/raft"

	"github.com/hessonite/kv/cluster/consensus/internal/raftnode/raftstore"
)

// Recover applies the whole log of a closed voter to m, and replaces it by a snapshot of m in which
// self is the only voter. The storage must be on a disk. The error does not wrap those of m.
func Recover(config Config, s Storage, m StateMachine, self Server) error {
	if err := s.disk.DropStaleTail(s.snapshots); err != nil {
		return err
	}
	_, network := raft.NewInmemTransport(raft.ServerAddress(self.Address))
	return raft.RecoverCluster(config.raft(), fsm{m}, s.log, s.stable, s.snapshots, network,
		configurationOf([]Server{self}))
}

// Replay applies the snapshot and the whole log of a closed voter to m, and changes no file. It
// returns the last entry, and the voters at that entry.
func Replay(dir string, store *raftstore.Store, m StateMachine) (raftstore.Position, []Server,
	error) {
	end, err := loadSnapshot(dir, store, fsm{m})
	if err == nil && !store.HasStaleTail(&end) {
		err = raftstore.CatchPanic(func() error { return replayLog(store, fsm{m}, &end) })
	}
	return raftstore.Position{Term: end.Term, Index: end.Index}, serversOf(end.Configuration), err
}

// loadSnapshot loads the latest snapshot that can be read, as Raft does at a start.
func loadSnapshot(dir string, store *raftstore.Store, f fsm) (none raft.SnapshotMeta, err error) {
	snaps, err := raftstore.OpenSnapshots(dir, store)
	if err == nil {
		_, _, err = snaps.Check()
	}
	if err != nil {
		return none, err
	}
	list, err := snaps.List()
	for _, meta := range list {
		_, r, fault := snaps.Open(meta.ID)
		if fault == nil {
			fault = f.Restore(r)
		}
		if fault == nil {
			return *meta, nil
		}
		err = fmt.Errorf("snapshot %s: %w", meta.ID, raftstore.AsDamage(fault))
	}
	return none, err
}

// replayLog applies the log after end, and moves end to its last entry.
func replayLog(store *raftstore.Store, f fsm, end *raft.SnapshotMeta) error {
	for last, _ := store.LastIndex(); end.Index < last; end.Index++ {
		var l raft.Log
		if err := store.GetLog(end.Index+1, &l); err != nil {
			return fmt.Errorf("%w: entry %d of the log is missing", raftstore.ErrDamaged,
				end.Index+1)
		}
		end.Term = l.Term
		switch l.Type {
		case raft.LogCommand:
			f.Apply(&l)
		case raft.LogConfiguration:
			end.Configuration = raft.DecodeConfiguration(l.Data)
		}
	}
	return nil
}
