package raftnode

import (
	"github.com/hashicorp/raft"

	"github.com/hessonite/kv/cluster/consensus/internal/raftnode/raftstore"
)

// Storage is where Raft keeps its state.
type Storage struct {
	log       raft.LogStore
	stable    raft.StableStore
	snapshots raft.SnapshotStore
	disk      *raftstore.Store // log and stable; nil in memory
}

// InMemory returns an empty Storage that is lost with the process.
func InMemory() Storage {
	mem := raft.NewInmemStore()
	return Storage{mem, mem, raft.NewInmemSnapshotStore(), nil}
}

// OnDisk returns the Storage in a voter's directory.
func OnDisk(store *raftstore.Store, snapshots *raftstore.Snapshots) Storage {
	return Storage{store, store, snapshots, store}
}

// HasState reports whether the storage holds a term, an entry or a snapshot.
func (s Storage) HasState() (bool, error) {
	return raft.HasExistingState(s.log, s.stable, s.snapshots)
}

// UndoPartialBootstrap lets a voter start over if it died while it bootstrapped a cluster. Raft
// writes the first term, and then the entry that lists the voters. No voter leads in the first
// term. So a voter that knows that term and has no entry has taken part in nothing.
func (s Storage) UndoPartialBootstrap() error {
	term, err := s.stable.GetUint64([]byte(raftstore.CurrentTermKey))
	last, _ := s.log.LastIndex()
	if err != nil || term != 1 || last > 0 {
		return err
	}
	if list, err := s.snapshots.List(); err != nil || len(list) > 0 {
		return err
	}
	return s.stable.SetUint64([]byte(raftstore.CurrentTermKey), 0)
}
