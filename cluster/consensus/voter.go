package consensus

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus/internal/membership"
	"github.com/hessonite/kv/cluster/consensus/internal/raftnode"
	"github.com/hessonite/kv/cluster/consensus/internal/raftnode/raftnet"
	"github.com/hessonite/kv/cluster/consensus/internal/raftnode/raftstore"
	"github.com/hessonite/kv/cluster/consensus/internal/serverid"
)

func (o Options) raftConfig() raftnode.Config {
	return raftnode.Config{NodeID: o.ID, Heartbeat: o.Timing.Heartbeat, Logger: o.Logger,
		SnapshotEntries: o.Timing.Snapshot, SnapshotInterval: o.snapshotEvery}
}

// openVoter starts Raft. A voter without state takes no part yet: see runMembership.
func (c *Coordinator) openVoter(ctx context.Context) error {
	storage, err := c.openSoundStorage()
	if err != nil {
		return err
	}
	if err := c.checkFloorAtOpen(ctx); err != nil {
		return err
	}
	c.inherited.gotEntries(c.clock.Now())
	timeout := 4 * c.opts.Timing.Heartbeat // the layer stretches it
	self := serverid.ID(c.opts.ID).At(c.opts.Transport.Addr())
	c.layer = raftnet.New(c.opts.Transport, self, c.layerEnv(timeout))
	if c.wasPutBack() {
		c.notice(membership.FoundDamage, c.errPutBack())
	}
	if c.store != nil {
		c.store.OnFailure, c.fsm.decided = c.loseDisk, c.noteDecided
		if err := storage.UndoPartialBootstrap(); err != nil {
			c.layer.Unregister()
			return err
		}
	}
	config := c.opts.raftConfig()
	config.FirstWait = c.soleWait()
	node := raftnode.New(config, c.raftEnv(), storage, c.fsm, c.layer, timeout)
	if err := c.startRaft(node, storage); err != nil {
		return errors.Join(err, node.Close())
	}
	return nil
}

// startRaft starts the node. It first bootstraps a cluster if no other voter has to be asked.
func (c *Coordinator) startRaft(node *raftnode.Node, storage raftnode.Storage) error {
	known, err := storage.HasState()
	if err != nil {
		return fmt.Errorf("look for state: %w", err)
	}
	if !known {
		if err := c.noteOptions(); err != nil {
			return err
		}
	}
	alone := len(c.opts.Peers) == 1 // nobody else can know of a cluster
	if !known && c.mayBootstrap() && (c.store == nil || alone) {
		if err := c.checkName(); err != nil {
			return err
		}
		if err := node.WriteBootstrap(firstServers(c.opts.Peers)); err != nil {
			return fmt.Errorf("bootstrap: %w", err)
		}
	}
	if err := node.Start(); err != nil {
		return err
	}
	c.running.Store(node)
	c.soleHost = c.startsAsSoleHost()
	if err := c.checkFindable(); err != nil {
		return err
	}
	if known || c.idNamesDisk() || c.store == nil || alone && c.mayBootstrap() {
		c.layer.Admit()
	}
	return nil
}

// layerEnv returns all that Raft's connections may use of this voter.
func (c *Coordinator) layerEnv(timeout time.Duration) raftnet.Env {
	return raftnet.Env{
		Generation:  c.raftGeneration,
		CheckPeer:   c.checkVoter,
		ServerID:    c.serverID,
		Addresses:   c.addresses,
		Stalled:     func() bool { return c.stalls() || c.life().Seat == membership.PutBack },
		Delay:       c.delay,
		PartTimeout: timeout,
		Authorize:   c.authorize,
		HelloBody:   c.logReportFor,
		OnHello:     c.checkLogReport,
		OnRefusal:   raftnode.LogRefusals(c.log),
	}
}

// raftGeneration returns the only generation whose log this voter takes, or zero for any. With
// Options.Readmit that may be one that it has only watched, because it keeps that one's view.
func (c *Coordinator) raftGeneration() cluster.ID {
	g := cmp.Or(c.fsm.current(), c.storedID(serverIDKey))
	if g.IsZero() && c.opts.Readmit && !c.hasState() {
		return c.generation()
	}
	return g
}

// raftEnv returns all that Raft may use of this voter.
func (c *Coordinator) raftEnv() raftnode.Env {
	return raftnode.Env{
		Context:   c.ctx,
		ServerID:  c.serverID,
		NamesDisk: c.idNamesDisk,
		Stretch:   c.stretch,
		Timeout:   c.stepTimeout,
		Election:  c.electionTimeout,
		CheckCampaign: func() error {
			if c.sitsOut() {
				return errStandsBy
			}
			return c.belowFloor()
		},
		CheckSend: c.checkDecided,
		OnAck:     func(id serverid.ID, end raftstore.Position) { c.noteMark(mark{id, end}) },
		OnAppend: func(leader serverid.ID, end raftstore.Position, entries int) {
			c.inherited.sawAppend(leader.Node(), entries, c.clock.Now())
			c.noteMark(mark{leader, end}) // a leader sends only what it has stored
		},
		OnSnapshot: func() { c.inherited.gotEntries(c.clock.Now()) },
		OnLeader: func(node string, term uint64) {
			if node != "" && node != c.opts.ID {
				c.followed.Store(new(time.Now()))
			}
			c.polls.leaders.note(node, term)
			if node != "" {
				c.elected.Notify()
			}
		},
	}
}

// noteOptions stores what keeps a voter without state from bootstrapping a cluster.
func (c *Coordinator) noteOptions() error {
	switch {
	case c.opts.NeverFound, c.life().Seat == membership.Mending:
		return c.store.Set(neverBootstrapKey, c.store.Value(diskKey))
	case c.opts.Returning && c.store != nil:
		return c.sawCluster(cluster.NewID()) // which one it was is not known
	}
	return nil
}

// firstServers returns Raft's first list of voters.
func firstServers(peers []Peer) (list []raftnode.Server) {
	for _, p := range peers {
		id := serverid.ID(p.ID)
		list = append(list, raftnode.Server{ID: id, Address: id.At(p.Addr), Votes: true})
	}
	return list
}
