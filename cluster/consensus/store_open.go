package consensus

import (
	"fmt"
	"path/filepath"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus/internal/raftnode"
	"github.com/hessonite/kv/cluster/consensus/internal/raftnode/raftstore"
	"github.com/hessonite/kv/internal/disk"
	"github.com/hessonite/kv/internal/private"
)

// Keys in the stable store that belong to this package.
var (
	recoveredKey      = []byte("hessonite/recovered")
	neverBootstrapKey = []byte("hessonite/never-found")
)

// openStorage opens the stores in which a voter keeps its state.
func (c *Coordinator) openStorage() (raftnode.Storage, error) {
	if c.opts.Dir == "" {
		return raftnode.InMemory(), nil
	}
	if err := disk.MkdirAll(c.opts.fs(), c.opts.Dir); err != nil {
		return raftnode.Storage{}, fmt.Errorf("make %s: %w", c.opts.Dir, err)
	}
	if err := raftstore.CheckLogExists(c.opts.Dir); err != nil {
		return raftnode.Storage{}, err
	}
	s, err := raftstore.Open(filepath.Join(c.opts.Dir, raftstore.LogFile))
	if err != nil {
		return raftnode.Storage{}, err
	}
	s.BeforeWrite = private.Of(&c.opts).BeforeWrite
	s.SkipFlushes(private.Of(&c.opts).NoFlush)
	c.store = s
	if err := c.openDisk(); err != nil {
		return raftnode.Storage{}, err
	}
	snaps, err := c.loadSnapshots()
	if err != nil {
		return raftnode.Storage{}, err
	}
	c.fsm.keep = func(g cluster.ID) error { return s.Set(raftstore.GenerationKey, g[:]) }
	b, err := s.Get(raftstore.GenerationKey)
	if err != nil {
		return raftnode.Storage{}, err
	}
	var g cluster.ID
	if copy(g[:], b) > 0 {
		c.fsm.generation.Store(&g)
	}
	return raftnode.OnDisk(s, snaps), nil
}

// loadSnapshots opens and checks the snapshots. It removes damaged ones that the log replaces.
func (c *Coordinator) loadSnapshots() (*raftstore.Snapshots, error) {
	// bbolt and Raft flush what they write in this directory, but not the directory entries of
	// their files. A voter whose log has vanished would vote as if it never had before. The log's
	// entry comes first: see CheckLogExists.
	dir := c.opts.Dir
	if err := c.opts.fs().Sync(dir); err != nil {
		return nil, fmt.Errorf("flush %s: %w", dir, err)
	}
	snaps, err := raftstore.OpenSnapshots(dir, c.store)
	if err != nil {
		return nil, err
	}
	if err := c.opts.fs().Sync(dir); err != nil {
		return nil, fmt.Errorf("flush %s: %w", dir, err)
	}
	last, needless, err := snaps.Check()
	if err != nil {
		return nil, err
	}
	for _, path := range needless {
		c.log.Warn("this voter removes a damaged snapshot that it does not need", "dir", path)
		if err := c.opts.fs().RemoveAll(path); err != nil {
			return nil, err
		}
	}
	c.logReports.opened = raftstore.Position{Term: c.store.Progress().Term, Index: last}
	snaps.Renew = func() {
		if r := c.raft(); r != nil && r.IsLeader() {
			r.RenewSnapshot()
		}
	}
	return snaps, nil
}
