package consensus

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"github.com/hashicorp/raft"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/disk"
)

// Keys in the stable store that belong to this package.
var (
	generationKey = []byte("hessonite/generation")
	recoveredKey  = []byte("hessonite/recovered")
	foundedKey    = []byte("hessonite/founded")
	neverFoundKey = []byte("hessonite/never-found")
)

const (
	logFile   = "raft.db"
	keptSnaps = 2

	// maxInFlight allows one request to a voter at a time, so there is no pipeline. Raft's pipeline
	// can hang: if it is full when its follower answers with a higher term, the goroutine that
	// fills it waits for ever, and Shutdown waits for that goroutine.
	maxInFlight = 1

	// snapshotPart is the part of a snapshot for which a voter gets the time of one request. A
	// whole snapshot gets the sum, so it arrives even over a slow link.
	snapshotPart = 8 << 10

	// snapshotInterval is how often Raft checks whether the log is due for a snapshot.
	snapshotInterval = 30 * time.Second
)

// stores opens the stores in which a voter keeps its state.
func (c *Coordinator) stores() (raft.LogStore, raft.StableStore, raft.SnapshotStore, error) {
	if c.opts.Dir == "" {
		mem := raft.NewInmemStore()
		return mem, mem, raft.NewInmemSnapshotStore(), nil
	}
	if err := disk.MkdirAll(c.opts.fs, c.opts.Dir); err != nil {
		return nil, nil, nil, fmt.Errorf("make %s: %w", c.opts.Dir, err)
	}
	if err := checkLogIsThere(c.opts.Dir); err != nil {
		return nil, nil, nil, err
	}
	s, err := openStore(filepath.Join(c.opts.Dir, logFile))
	if err != nil {
		return nil, nil, nil, err
	}
	s.before = c.opts.beforeWrite
	s.db.NoSync, s.db.NoGrowSync = c.opts.noFlush, c.opts.noFlush
	c.store = s
	if err := c.openDisk(); err != nil {
		return nil, nil, nil, err
	}
	snaps, err := c.loadSnapshots()
	if err != nil {
		return nil, nil, nil, err
	}
	c.fsm.keep = func(g cluster.ID) error { return s.Set(generationKey, g[:]) }
	for _, k := range [][]byte{generationKey, foundedKey} {
		b, err := s.Get(k)
		if err != nil {
			return nil, nil, nil, err
		}
		var g cluster.ID
		if copy(g[:], b) == 0 {
			continue
		}
		if &k[0] == &foundedKey[0] {
			c.young.Store(&g)
		} else {
			c.fsm.generation.Store(&g)
		}
	}
	return s, s, snaps, nil
}

// loadSnapshots opens and checks the snapshots. It removes damaged ones that the log replaces.
func (c *Coordinator) loadSnapshots() (*snapshots, error) {
	// bbolt and Raft flush what they write in this directory, but not the directory entries of
	// their files. A voter whose log has vanished would vote as if it never had before. The log's
	// entry comes first: see checkLogIsThere.
	dir := c.opts.Dir
	if err := c.opts.fs.Sync(dir); err != nil {
		return nil, fmt.Errorf("flush %s: %w", dir, err)
	}
	snaps, err := openSnapshots(dir, c.store)
	if err != nil {
		return nil, err
	}
	if err := c.opts.fs.Sync(dir); err != nil {
		return nil, fmt.Errorf("flush %s: %w", dir, err)
	}
	last, needless, err := snaps.check()
	if err != nil {
		return nil, err
	}
	for _, path := range needless {
		c.log.Warn("this voter removes a damaged snapshot that it does not need", "dir", path)
		if err := c.opts.fs.RemoveAll(path); err != nil {
			return nil, err
		}
	}
	c.witnesses.opened = position{c.store.progress().term, last}
	snaps.renew = func() {
		if r := c.raft(); r != nil && r.State() == raft.Leader {
			c.renewSnapshot()
		}
	}
	return snaps, nil
}

func (o Options) raftConfig() *raft.Config {
	r := raft.DefaultConfig()
	r.LocalID = raft.ServerID(o.ID)
	r.HeartbeatTimeout, r.ElectionTimeout, r.LeaderLeaseTimeout = o.Timing.Heartbeat,
		o.Timing.Heartbeat, o.Timing.Heartbeat
	r.CommitTimeout = max(o.Timing.Heartbeat/20, time.Millisecond)
	r.SnapshotInterval = cmp.Or(o.snapshotEvery, snapshotInterval)
	r.SnapshotThreshold, r.TrailingLogs = o.Timing.Snapshot, o.Timing.Snapshot
	r.Logger = newRaftLog(o.Logger)
	r.NoLegacyTelemetry = true
	r.ShutdownOnRemove = false
	return r
}

// openVoter starts Raft. A voter without state takes no part yet: see enter.
func (c *Coordinator) openVoter() error {
	logs, stable, snaps, err := c.soundStores()
	if err != nil {
		return err
	}
	c.earlier.gotEntries(c.clock.Now())
	self := raftAddress(cluster.NodeID(c.opts.ID), c.opts.Transport.Addr())
	level := func() uint32 { return c.fsm.latest().Level }
	refusals := &said{last: map[string]*line{}}
	generation := func() cluster.ID { return cmp.Or(c.fsm.current(), c.kept(seatKey)) }
	c.layer = newLayer(c.opts.Transport, self, generation, level,
		func(peer cluster.NodeID, err error) {
			c.refused(refusals, peer, err)
		})
	patience := 4 * c.opts.Timing.Heartbeat // the layer stretches it
	c.layer.places, c.layer.part, c.layer.delay = c.places, patience, c.delay
	c.layer.stalls = func() bool { return c.stalls() || c.exposed.Load() != nil }
	c.layer.seat, c.layer.vouch, c.layer.testify, c.layer.hear = c.seat, c.vouch, c.testify, c.hear
	if c.wasPutBack() {
		c.damage.Store(new(c.errPutBack()))
	}
	if c.store != nil {
		c.store.broke, c.fsm.decided = c.loseDisk, c.noteDecided
		if err := c.undoHalfABootstrap(snaps); err != nil {
			c.layer.remove()
			return err
		}
	}
	c.layer.isFirst = func(id cluster.NodeID) {
		if l := c.leading.Load(); l != nil {
			l.voterKnows(string(id), 0) // whatever it reported before it was downgraded
		}
	}
	c.network = raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{Stream: c.layer,
		MaxPool: 3, MaxRPCsInFlight: maxInFlight, Timeout: patience, Logger: newRaftLog(c.log)})
	c.network.TimeoutScale = snapshotPart
	c.inbox = openInbox(c.network, logs, c.raft, func(request any) {
		c.earlier.see(request, c.clock.Now())
		c.noteRequest(request)
	})
	config := c.opts.raftConfig()
	fail := func(err error) error { return errors.Join(err, c.hangUp()) }
	known, err := raft.HasExistingState(logs, stable, snaps)
	if err != nil {
		return fail(fmt.Errorf("look for state: %w", err))
	}
	if !known {
		if err := c.noteOptions(); err != nil {
			return fail(err)
		}
	}
	alone := len(c.opts.Peers) == 1 || c.opts.old // nobody else can know of a cluster
	if !known && c.mayFound() && (c.store == nil || alone) {
		if err := c.checkName(); err != nil {
			return fail(err)
		}
		if err := raft.BootstrapCluster(config, logs, stable, snaps, c.network,
			bootstrap(c.opts.Peers)); err != nil {
			return fail(fmt.Errorf("bootstrap: %w", err))
		}
	}
	c.courier = newCourier(c)
	c.startRaft = func() error { return c.newRaft(logs, stable, snaps) }
	if err := c.startRaft(); err != nil {
		return fail(err)
	}
	if err := c.checkFindable(); err != nil {
		return fail(errors.Join(err, c.raft().Shutdown().Error()))
	}
	if known || c.seated() || c.store == nil || alone && c.mayFound() {
		c.layer.admit()
	}
	return nil
}

// noteOptions stores what keeps a voter without state from founding a cluster.
func (c *Coordinator) noteOptions() error {
	switch {
	case c.opts.NeverFound, c.damage.Load() != nil:
		return c.store.Set(neverFoundKey, c.store.value(diskKey))
	case c.opts.Returning && c.store != nil:
		return c.sawCluster(cluster.NewID()) // which one it was is not known
	}
	return nil
}

// newRaft starts Raft under this voter's seat.
func (c *Coordinator) newRaft(logs raft.LogStore, stable raft.StableStore,
	snaps raft.SnapshotStore) error {
	config := c.opts.raftConfig()
	config.LocalID = c.seat()
	// NewRaft panics if there is a gap between its snapshots and its log.
	return guarded(func() error {
		r, err := raft.NewRaft(config, c.fsm, logs, stable, snaps, c.courier)
		if err == nil {
			c.polls.leaders.follow(r)
			c.running.Store(r)
		}
		return err
	})
}

func bootstrap(peers []Peer) (conf raft.Configuration) {
	for _, p := range peers {
		conf.Servers = append(conf.Servers,
			raft.Server{Suffrage: raft.Voter, ID: raft.ServerID(p.ID),
				Address: raftAddress(cluster.NodeID(p.ID), p.Addr)})
	}
	return conf
}
