package consensus

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus/internal/raftnode"
	"github.com/hessonite/kv/cluster/consensus/internal/raftnode/raftstore"
)

// Recover is the way out when a majority of the voters is lost for ever. It makes the voter in
// o.Dir the only one, with what its own log and snapshots hold, and begins a new generation of the
// cluster.
//
// Decisions of the lost majority that this voter has not heard of are lost. So may be writes that
// were acknowledged on the strength of such decisions. Everything in this voter's log counts as
// decided, because it may have been.
//
// The lost majority may also have granted longer leases than this voter knows of. Before you open
// the coordinator, stop the old primaries, or let cluster.MaxStretchedLease and the margin for
// drift pass since the loss: 34 s by default.
//
// Run Recover on one voter only, while its coordinator is closed. Then open the coordinator, and
// add other voters with AddVoter, each with an empty directory. With Options.Readmit, those of
// Options.Peers come in by themselves. From then on, voters of the old
// generation are refused. Recover returns ErrNoState if there is nothing to recover.
//
// Each group is left with an open failover, in an epoch above all that the lost majority can have
// opened. Of the members in sync that answer, the one with the most data becomes the primary. For
// half a minute the failover waits for all members in sync. Call Forget for those that are gone,
// and it waits only for the others.
func Recover(ctx context.Context, o Options) (err error) {
	if err := ctx.Err(); err != nil {
		return err
	}
	o.Voter = true
	if err := o.Validate(); err != nil {
		return err
	}
	o = o.withDefaults()
	if o.Dir == "" {
		return fmt.Errorf("%w: Options.Dir is empty; there is nothing to recover without a disk",
			cluster.ErrInvalid)
	}
	if err := raftstore.CheckLogExists(o.Dir); err != nil {
		return err
	}
	if _, err := os.Stat(filepath.Join(o.Dir, raftstore.LogFile)); errors.Is(err, os.ErrNotExist) {
		return errNoState(o.Dir, "holds no log")
	}
	c := &Coordinator{opts: o, log: o.Logger}
	c.fsm = &fsm{views: &c.views, fault: func(error) {}}
	storage, err := c.openStorage()
	defer func() { err = errors.Join(err, c.closeStore()) }()
	if err != nil {
		return err
	}
	if err := storage.UndoPartialBootstrap(); err != nil {
		return err
	}
	if known, err := storage.HasState(); err != nil || !known {
		return errors.Join(errNoState(o.Dir, "was never part of a cluster"), err)
	}
	next := cluster.NewID()
	self := raftnode.Server{ID: c.serverID(), Address: c.serverID().At(o.Transport.Addr()),
		Votes: true}
	err = raftnode.Recover(o.raftConfig(), storage, recovering{c.fsm, next}, self)
	if err != nil {
		if why := c.fsm.halted(); why != nil { // Raft's error does not wrap its cause
			err = why
		}
		return fmt.Errorf("recover: %w", err)
	}
	// From here on the recovery is complete. The note is for checkFindable.
	if err := c.store.Set(recoveredKey, next[:]); err != nil {
		return fmt.Errorf("note the new generation: %w", err)
	}
	o.Logger.Warn("this voter is the only one now, under a new generation", "id", o.ID,
		"generation", next, "view", c.fsm.latest().Version)
	return nil
}

// recovering is the fsm during Recover. The snapshot that it leaves behind has the new generation.
type recovering struct {
	*fsm
	next cluster.ID
}

func (r recovering) Snapshot() ([]byte, error) {
	if err := r.halted(); err != nil {
		return nil, err
	}
	return r.snapshot(r.next, reopened(r.latest(), r.next)), nil
}

// lostEpochs is more epochs than any majority can have opened without this voter hearing of it.
const lostEpochs cluster.Epoch = 1 << 32

// reopened returns the view with a failover open in each group, in an epoch in which no node can
// have been. The lost majority may have opened epochs that this view does not know. If such an
// epoch were opened again, it would name two terms. The member that holds the records of the first
// one, which is the member that should lead, could not add the second one to its history.
func reopened(v cluster.View, generation cluster.ID) cluster.View {
	groups := make(map[cluster.GroupID]cluster.Group, len(v.Groups))
	for id, g := range v.Groups {
		g.Epoch += min(lostEpochs, ^cluster.Epoch(0)-1-g.Epoch) // leaves one epoch for the failover
		g.Version++
		g.Transition = cluster.Transition{Kind: cluster.Failover,
			ID: cluster.TransitionID(generation)}
		groups[id] = g
	}
	if len(groups) > 0 {
		v.Groups = groups
		v.Version++
	}
	return v
}

// recoveryTimeout is how long a failover that Recover has opened waits for members in sync that do
// not answer. Other failovers wait for half a lease: a member that does not answer in time may hold
// acknowledged writes, but so does each member that answers. Here the view may be old, and any
// member may be the only one that holds them. Besides, hosts are started by hand.
const recoveryTimeout = 30 * time.Second

// awaited reports whether a command would end a failover that Recover has opened before all members
// in sync have answered.
func (l *leadership) awaited(v cluster.View, cmd cluster.Command) bool {
	p, ok := cmd.(cluster.Promote)
	return ok && p.ID == cluster.TransitionID(l.c.fsm.current()) &&
		len(p.InSync) < len(v.Groups[p.Group].InSync())
}
