package backup

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/hessonite/kv/checkpoint"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/replog"
	"github.com/hessonite/kv/internal/node/routing"
	"github.com/hessonite/kv/internal/node/state"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/replica"
)

// A backup is one consistent prefix of the group's history, in a file of checkpoint format.
//
// A sync may capture shards at different LSNs, because it replays the log after them. A backup file
// could contain that log too. But the node would still need that log after the last shard. With a
// slow destination or a small log it is gone, and a busy node could never be backed up. So all
// shards are captured at one moment (storage.Snapshotter).
//
// That is cheap in both engines. In memory, it marks 256 shards under their locks, which takes some
// microseconds whatever they hold. On disk, it is a read transaction. From then on the backup holds
// up nothing in the store, because captured data does not change any more. A batch is in all of its
// shards or in none, because its writer holds their locks until the whole batch is applied. Apart
// from the slots, the file has no section that a sync does not have.
//
// The slots are those of the view, which is read before the shards are captured. So the deletions
// that cleared a slot before the group got it are below the LSN of the backup. On a replica this is
// true because the replica is in sync. The file also has what the store keeps of slots that the
// group has released, so that later incremental backups fit. A restore drops that data at its end.
// What a split has left behind never counts again, and is left out.
//
// A failover may drop records that are not on every member in sync. Such records must not be in a
// backup, but the captures may hold some. So the end of the file is written only when the commit
// point has passed the captures. A file without its end is no backup. The exception is a stale
// backup on a host that doubts its cluster: no primary may ever tell it of a commit point again,
// and its copy may be the last.

// Backup writes the data of the node's group, as this node has it, to w. If since is not zero, it
// writes only what has changed since that version. It returns the version of the backup. After an
// error, w does not hold a backup.
func (svc *Service) Backup(
	ctx context.Context, w io.Writer, since cluster.Version,
) (cluster.Version, error) {
	r := request{Since: since}
	if svc.cfg.SpansGroups() {
		return svc.backupWhole(ctx, w, r)
	}
	v, err := svc.backup(ctx, w, r)
	if err != nil {
		return cluster.Version{}, kverr.InOp("backup", "", err)
	}
	return v, nil
}

func (svc *Service) backup(
	ctx context.Context, w io.Writer, r request,
) (cluster.Version, error) {
	ctx, done := svc.tasks.UntilCancel(ctx)
	defer done()
	if !r.stale {
		if err := svc.waitCurrent(ctx); err != nil {
			return cluster.Version{}, err
		}
	}
	b, err := svc.captureGroup(ctx, r.Since, r.stale && svc.state.Refusal() != nil)
	if err != nil {
		return cluster.Version{}, err
	}
	defer b.close()
	if err := r.fits(svc.coord.View(), b.sum.History.Group); err != nil {
		return cluster.Version{}, err
	}
	v := b.sum.Version()
	out := bufio.NewWriterSize(w, 64<<10)
	if err := b.write(ctx, out); err != nil {
		return cluster.Version{}, err
	}
	return v, nil
}

// captureGroup captures all shards, and finds out which slots the group had at that moment. If the
// slots change meanwhile, it starts again. For rescue, see file.
func (svc *Service) captureGroup(
	ctx context.Context, since cluster.Version, rescue bool,
) (*file, error) {
	for {
		slots, err := svc.slots(svc.state.Load())
		if err != nil {
			return nil, err
		}
		b, err := svc.capture(ctx, since)
		if err != nil {
			return nil, err
		}
		b.rescue = rescue
		if !rescue && svc.state.Load().Term == nil {
			err = svc.coversSlots(ctx, b.sum.Version())
		}
		now := cluster.SlotSet{}
		if err == nil { // an error: the node changed its group, and the captures may be a mixture
			now, err = svc.slots(svc.state.Load())
		}
		if err == nil && now.Equal(slots) {
			b.sum.Slots = slots
			b.leaveOutSplits(svc.coord.View())
			return b, nil
		}
		b.close()
		if err != nil {
			return nil, err
		}
	}
}

// coversSlots makes sure that the view that a replica knows is not older than what it has captured.
// A replica hears of records from its primary, and of slots from the coordinator. If it did not
// know of new slots, their records would be missing in the restored store.
func (svc *Service) coversSlots(ctx context.Context, v cluster.Version) error {
	unsure := func(what string, err error) error {
		return &kverr.OpError{Op: "backup", Heals: true,
			Err:  errors.Join(fmt.Errorf("%w: %s", kverr.ErrRecovering, what), err),
			Hint: "wait for the link, back up another member, or let this one take over by force"}
	}
	if svc.state.Load().Machine.State == replica.Stale {
		if ok, err := svc.isCommitted(ctx, v); !ok {
			return unsure("what it holds may not be on every member in sync", err)
		}
	} else if err := svc.waitCommitted(ctx, v); err != nil {
		return err
	}
	// What the primary has reported as committed came with the version of its view.
	served, _ := svc.link.ServedBy()
	ctx, cancel := svc.cfg.WithTimeout(ctx, svc.cfg.ProposeTimeout)
	defer cancel()
	if err := svc.state.WaitRoutes(ctx, served); err != nil {
		return unsure("it has not heard yet which slots the group has", err)
	}
	return nil
}

// slots returns the slots of the group that this node can back up in the given state. It
// returns an error if the node can back up nothing.
func (svc *Service) slots(s *state.Snapshot) (cluster.SlotSet, error) {
	fail := func(heals bool, hint string, err error) (cluster.SlotSet, error) {
		return cluster.SlotSet{}, &kverr.OpError{Op: "backup", Err: err, Hint: hint, Heals: heals}
	}
	g, m, listed := routing.Membership(svc.coord.View(), svc.state.Member())
	switch s.Machine.State {
	case replica.Primary, replica.Draining, replica.Following, replica.Resyncing, replica.Stale:
	case replica.Fenced:
		return fail(true, "wait for the lease, or back up a replica", kverr.ErrFenced)
	case replica.Joining:
		return fail(true, "wait until it follows, or back up another member",
			fmt.Errorf("%w: it has no data of its group yet", kverr.ErrRecovering))
	case replica.Failed:
		return fail(false, "back up another member", kverr.Both(kverr.ErrStorage, s.Cause))
	case replica.Closed:
		return cluster.SlotSet{}, kverr.ErrClosed
	default:
		return fail(false, "back up the primary of a group, or a replica",
			fmt.Errorf("%w: this node belongs to no group (it is %v)",
				kverr.ErrInvalid, s.Machine.State))
	}
	switch {
	case !listed || g.ID != s.Machine.Group || g.ID != svc.engine.Base().History.Group:
		return fail(true, "try again when that is done",
			fmt.Errorf("%w: this node is changing its group", kverr.ErrRecovering))
	case !m.InSync:
		return fail(true, "wait until it is in sync, or back up another member",
			fmt.Errorf("%w: this node is not in sync", kverr.ErrRecovering))
	}
	return g.Slots, nil
}

// file is a backup that is being written.
type file struct {
	svc      *Service
	sum      checkpoint.Summary
	captures []storage.Capture // nil once closed
	rescue   bool              // the captures count, even if they are not known to be committed
	since    cluster.Version   // on which the store's captures build; zero if they are full
	horizon  cluster.LSN       // the highest of the store's shards
	fromLog  bool              // the log has replaced the store's captures
	keys     *keyFilter        // gets the keys that are written; may be nil
	// emptied marks the shards that are full in an incremental file, because the log has emptied
	// them.
	emptied [cluster.NumShards]bool
}

// capture captures all shards.
func (svc *Service) capture(ctx context.Context, since cluster.Version) (*file, error) {
	if since.LSN() > svc.engine.Base().LSN && svc.state.Load().Term == nil {
		// A replica may not have applied that version yet.
		group := svc.state.Load().Machine.Group
		still := func() bool {
			s := svc.state.Load()
			return s.Term == nil && s.Machine.Group == group
		}
		if err := svc.link.WaitApplied(ctx, since, still); err != nil && err != kverr.ErrLookAgain {
			return nil, err
		}
	}
	return svc.snapshot(since)
}

// snapshot captures all shards as they are now.
func (svc *Service) snapshot(since cluster.Version) (*file, error) {
	b, err := svc.snapshotStore(since)
	if errors.Is(err, storage.ErrHorizon) {
		if b := svc.exactSnapshot(since); b != nil {
			return b, nil
		}
	}
	return b, err
}

// snapshotStore is snapshot with only the tombstones that the store has.
func (svc *Service) snapshotStore(since cluster.Version) (*file, error) {
	e, ok := svc.cfg.Engine.(storage.Snapshotter)
	if !ok {
		return nil, fmt.Errorf("%w: the engine (%T) takes no snapshots",
			kverr.ErrInvalid, svc.cfg.Engine)
	}
	var base storage.Base
	var captures []storage.Capture
	err := svc.tasks.Do(func() (err error) {
		base, captures, err = e.Snapshot(since.LSN())
		return err
	})
	if errors.Is(err, storage.ErrHorizon) {
		return nil, fmt.Errorf(
			"%w: deletions since %v are not known any more; make a full backup: %w",
			kverr.ErrVersionGone, since, err)
	}
	if err != nil {
		return nil, snapshotFault(err)
	}
	b := &file{svc: svc, captures: captures, since: since,
		sum: checkpoint.Summary{History: base.History, Since: since.LSN(), LSN: base.LSN}}
	for i, c := range captures {
		captures[i], b.horizon = filteredCapture{c}, max(b.horizon, c.Horizon())
	}
	if !since.IsZero() && (since.LSN() > base.LSN || !replog.IsPartOf(base.History, since)) {
		b.close()
		return nil, fmt.Errorf("%w: %v is not in the history of this node; make a full backup",
			kverr.ErrVersionGone, since)
	}
	return b, nil
}

func (b *file) close() {
	for _, c := range b.captures {
		if c != nil {
			c.Close()
		}
	}
	b.captures = nil
}

// waitCommitted waits until only a forced failover could still drop the record of that version.
func (svc *Service) waitCommitted(ctx context.Context, v cluster.Version) error {
	limit := groupTimeout(svc.cfg)
	wctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	t := time.NewTicker(pollEvery)
	defer t.Stop()
	for {
		ok, err := svc.isCommitted(wctx, v)
		if ok || err != nil {
			return err
		}
		select {
		case <-t.C:
		case <-wctx.Done():
			if ctx.Err() != nil {
				return context.Cause(ctx)
			}
			return &kverr.OpError{Op: "backup", Heals: true,
				Err: fmt.Errorf("%w: LSN %d is not known to be on every member in sync after %v",
					kverr.ErrRecovering, v.LSN(), limit),
				Hint: "find out what delays the replicas or the primary, then back up again"}
		}
	}
}

// isCommitted reports whether the record of a version is known to be on every member in sync. On a
// primary it may wait for that. An error means that waiting longer is of no use.
func (svc *Service) isCommitted(ctx context.Context, v cluster.Version) (bool, error) {
	s := svc.state.Load()
	told := svc.link.CommitTold()
	h := svc.engine.Base().History
	switch s.Machine.State {
	case replica.Closed:
		return false, kverr.ErrClosed
	case replica.Failed:
		return false, kverr.Both(kverr.ErrStorage, s.Cause)
	case replica.Opening, replica.Unassigned, replica.Joining:
		return false, fmt.Errorf("%w: this node has left its group", kverr.ErrRecovering)
	}
	if !replog.IsPartOf(h, v) {
		return false, fmt.Errorf("%w: a failover has dropped what was being backed up; do it again",
			kverr.ErrVersionGone)
	}
	switch s.Machine.State {
	case replica.Primary, replica.Draining:
		return s.Term != nil && s.Term.Wait(ctx, v.LSN()) == nil, nil
	case replica.Following, replica.Resyncing, replica.Stale:
		// What a primary reported counts only if this store has taken over that primary's history.
		// Only then does its LSN mean the same record here.
		last, _ := h.Last()
		return told.Epoch == last.Epoch && told.LSN >= v.LSN(), nil
	}
	return false, nil
}

// snapshotFault returns the error of a backup whose engine has failed or was closed.
func snapshotFault(err error) error {
	switch {
	case errors.Is(err, kverr.ErrClosed):
		return err
	case errors.Is(err, storage.ErrClosed):
		return kverr.ErrClosed
	}
	return kverr.Both(kverr.ErrStorage, err)
}
