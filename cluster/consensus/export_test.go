//go:build heavy

package consensus

import (
	"errors"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus/internal/raftnode/raftstore"
	"github.com/hessonite/kv/internal/disk"
	"github.com/hessonite/kv/internal/private"
)

// Leads reports whether a coordinator is the leader.
func Leads(c *Coordinator) bool { return c.leading.Load() != nil }

// Elected tells when a voter is elected.
func Elected(c *Coordinator) <-chan raft.Observation {
	ch := make(chan raft.Observation, 1)
	libraryOf(c).RegisterObserver(raft.NewObserver(ch, false, func(o *raft.Observation) bool {
		l, ok := o.Data.(raft.LeaderObservation)
		return ok && string(l.LeaderID) == c.opts.ID
	}))
	return ch
}

// LogLength is how many entries the log of a voter with a disk holds.
func LogLength(c *Coordinator) (uint64, error) {
	first, err := c.store.FirstIndex()
	if err != nil {
		return 0, err
	}
	last, err := c.store.LastIndex()
	return last - first + 1, err
}

// OnDisk puts the directory of a voter on a disk of the tests.
func OnDisk(o *Options, d disk.FS) { private.Of(o).FS, private.Of(o).NoFlush = d, false }

// Cheap saves a voter the flushes of its log, and sets how often it checks for a snapshot.
func Cheap(o *Options, snapshotEvery time.Duration) {
	private.Of(o).NoFlush, private.Of(o).FS, o.snapshotEvery = true, unflushed{}, snapshotEvery
}

type unflushed struct{ disk.OS }

func (unflushed) Sync(string) error { return nil }

// FailAt lets the nth write to a voter's log fail, counted from 0. reached is called then.
func FailAt(o *Options, n int, reached func()) {
	var writes atomic.Int64
	private.Of(o).BeforeWrite = func() error {
		if writes.Add(1) != int64(n)+1 {
			return nil
		}
		reached()
		return errors.New("input/output error")
	}
}

// StallWrites lets writes to a voter's log wait until the channel is closed that stalled returns,
// if it returns one.
func StallWrites(o *Options, stalled func() <-chan struct{}) {
	private.Of(o).BeforeWrite = func() error {
		if c := stalled(); c != nil {
			<-c
		}
		return nil
	}
}

// HalfBootstrapped leaves a voter's directory as it is when the voter dies between the two writes
// with which it bootstraps a cluster.
func HalfBootstrapped(dir string) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	s, err := raftstore.Open(filepath.Join(dir, raftstore.LogFile))
	if err != nil {
		return err
	}
	return errors.Join(s.SetUint64([]byte(raftstore.CurrentTermKey), 1), s.Close())
}

// LaterKind is the kind of an entry that a later release writes: a command.
const LaterKind = 200

// Later makes a voter one of a later release.
func Later(o *Options) { o.later = LaterKind }

// WriteLater lets a leader write such an entry.
func WriteLater(c *Coordinator, cmd cluster.Command) error {
	b, err := cluster.EncodeCommand(cmd)
	if err != nil {
		return err
	}
	entry := commandEntry(c.raft().Term(), b)
	entry[0] = LaterKind
	return libraryOf(c).Apply(entry, c.stepTimeout()).Error()
}

// Decided is the view that a voter has made of its log.
func Decided(c *Coordinator) cluster.View { return c.fsm.latest() }

// Unmet lets the voter of a directory, which is closed, forget whom it has met.
func Unmet(dir string) error {
	s, err := raftstore.Open(filepath.Join(dir, raftstore.LogFile))
	if err != nil {
		return err
	}
	for _, id := range []string{"v1", "v2", "v3"} {
		err = errors.Join(err, s.Set([]byte(peerDiskKey+id), nil))
	}
	return errors.Join(err, s.Close())
}

// Bootstrapped leaves a voter's directory as it is when the voter dies as soon as it has
// bootstrapped a cluster with the others.
func Bootstrapped(dir, id string, peers []Peer) error {
	dir = filepath.Join(dir, id)
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	s, err := raftstore.Open(filepath.Join(dir, raftstore.LogFile))
	if err != nil {
		return err
	}
	config := raft.DefaultConfig()
	config.LocalID = raft.ServerID(id)
	_, network := raft.NewInmemTransport("")
	return errors.Join(raft.BootstrapCluster(config, s, s, raft.NewInmemSnapshotStore(), network,
		configurationOf(peers)), s.Close())
}

// Recovering leaves a voter's directory as a Recover of the first release does that dies at once.
func Recovering(dir string) error {
	s, err := raftstore.Open(filepath.Join(dir, raftstore.LogFile))
	if err != nil {
		return err
	}
	next := cluster.NewID()
	return errors.Join(s.Set(recoveredKey, next[:]), s.Close())
}

// HasVote reports whether one voter's log gives a vote to the disk of another.
func HasVote(by, c *Coordinator) bool {
	s, listed := by.listed(c.opts.ID)
	return listed && s.ID == c.serverID() && s.Votes && c.Status().Votes
}

// KnowsLevel makes a voter one of a release that knows no higher feature level.
func KnowsLevel(o *Options, level uint32) { o.level = level }
