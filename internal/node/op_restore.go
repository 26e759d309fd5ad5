package node

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"time"

	"github.com/hessonite/kv/checkpoint"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/groupid"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/state"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/replica"
)

// A restore is a reset that puts other data in the place of what is dropped. First it reads all
// files into a staging store, to the last byte. The node continues with its present data meanwhile;
// a standalone node serves it. Nothing is touched until the last file has proved to be whole, and
// the files to fit together.
//
// Then the coordinator decides the end of the old store, as for a reset. From then on the node has
// another store ID, so nobody takes it for what it was. The driver then installs the staged data in
// one step. Nothing can interfere with that, because only the driver changes the node's state. The
// old data is there until then, and stays if the install fails.
//
// The restored store has a history of its own, with one term, of a group that nobody knows. So no
// version and no replica of the group that was backed up is taken for one of the restored store.
// The group that is opened on it begins above its last LSN.

// RestoreResult reports what was restored.
type RestoreResult struct {
	Version cluster.Version // of the data, in the history of the group that was backed up
	Slots   cluster.SlotSet // slots of that group at that version
	Entries int64           // entries in the store now
	Bytes   int64           // bytes of records that were read from the files
	Cluster string          // that the last file names
}

// Restore replaces the node's data by that of the files: a full backup, and any number of
// incremental ones on top.
func (op *operator) Restore(ctx context.Context, files []io.Reader) (RestoreResult, error) {
	done, err := op.operation("restore")
	if err != nil {
		return RestoreResult{}, err
	}
	defer done()
	ctx, stop := op.tasks.UntilCancel(ctx)
	defer stop()
	rs := &restoring{op: op}
	defer rs.drop()
	if err := rs.run(ctx, files); err != nil {
		return RestoreResult{}, kverr.InOp("restore", "", kverr.ClosedOr(ctx, err))
	}
	op.log.Info("restored", "version", rs.result.Version.String(), "entries", rs.result.Entries,
		"bytes", rs.result.Bytes, "files", len(files))
	return rs.result, nil
}

// restoring is the state of a running restore.
type restoring struct {
	op      *operator
	staging storage.Staging
	last    checkpoint.Summary // of the last file that was read
	at      storage.ShardLSNs  // of the last file that has each shard
	result  RestoreResult
}

func (rs *restoring) run(ctx context.Context, files []io.Reader) error {
	op := rs.op
	if err := op.MayRestore(ctx); err != nil {
		return err
	}
	for i, r := range files {
		if err := rs.read(ctx, r); err != nil {
			if len(files) > 1 {
				err = fmt.Errorf("file %d: %w", i+1, err)
			}
			return err
		}
	}
	if err := op.tasks.Do(rs.catchUpShards); err != nil {
		return restoreFault(err)
	}
	// A view from before this process may lack the node's membership.
	if err := op.state.WaitView(ctx, op.state.AnnouncedIn); err != nil {
		return kverr.Both(kverr.ErrUnconfirmed, err)
	}
	if err := op.MayRestore(ctx); err != nil { // the node's state may have changed meanwhile
		return err
	}
	if err := op.cfg.Hooks.At("restore"); err != nil {
		return err
	}
	err := rs.replace(ctx)
	if op.cfg.Standalone && op.state.Load().Machine.State == replica.Unassigned {
		// If the install failed, this serves what the node held before.
		if serr := rs.serve(ctx); serr != nil {
			err = errors.Join(err, fmt.Errorf("%w: the node does not serve its data yet: %w",
				kverr.ErrUnconfirmed, serr))
		}
	}
	return err
}

// MayRestore returns nil if the node's data may be replaced in its present state. Otherwise the
// error says how the node gets into such a state. It waits for a node that is still opening.
func (op *operator) MayRestore(ctx context.Context) error {
	if err := op.state.Wait(ctx,
		func(s *state.Snapshot) bool { return s.Machine.State != replica.Opening }); err != nil {
		return err
	}
	s := op.state.Load()
	fail := func(err error, heals bool, hint string) error {
		return &kverr.OpError{Op: "restore", Err: err, Hint: hint, Heals: heals}
	}
	switch state := s.Machine.State; state {
	case replica.Unassigned:
		if g, ok := op.coord.View().GroupOf(op.cfg.ID); ok {
			return fail(fmt.Errorf("%w: the view still lists this node in group %v", kverr.ErrBusy,
				g.ID),
				true, "wait until its detachment is decided")
		}
		return nil
	case replica.Primary, replica.Fenced, replica.Draining:
		if op.cfg.Standalone {
			return nil
		}
		return fail(fmt.Errorf("%w: this node leads a group (it is %v)", kverr.ErrInvalid, state),
			false,
			"restore into a node without a group: hand over and Detach this one, "+
				"or Reset it if it is the only member")
	case replica.Failed:
		return fail(kverr.Both(kverr.ErrStorage, s.Cause), false, "Reset the node first")
	case replica.Closed:
		return kverr.ErrClosed
	default:
		return fail(fmt.Errorf("%w: this node follows a primary (it is %v)", kverr.ErrInvalid,
			state), false,
			"Detach it first; other members of its group keep their data and go on without it")
	}
}

// read reads one file into the staging store.
func (rs *restoring) read(ctx context.Context, r io.Reader) error {
	in := checkpoint.NewBackupReader(r, checkpoint.Limits{})
	for {
		at := in.Summary()
		sec, err := in.Next()
		sum := in.Summary()
		switch {
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case sum.Complete:
			rs.last = sum
			rs.result.Version, rs.result.Slots = sum.Version(), sum.Slots
			rs.result.Cluster = sum.Cluster
			rs.result.Bytes += sum.Totals.Bytes
			return nil
		case errors.Is(err, checkpoint.ErrCheckpoint):
			return kverr.Both(kverr.ErrBadBackup, err)
		case err != nil:
			return fmt.Errorf("read a backup: %w", err)
		}
		if sec.Kind == checkpoint.BlockSection {
			if err := rs.op.syncLimit.Wait(ctx, len(sec.Data)); err != nil {
				return context.Cause(ctx)
			}
		}
		if err := rs.op.tasks.Do(func() error { return rs.take(&sec, &sum) }); err != nil {
			return restoreFault(&checkpoint.FileError{Offset: at.Size, Section: at.Sections,
				Err: err})
		}
	}
}

// restoreFault translates an error of the staging store for the caller of Restore.
func restoreFault(err error) error {
	switch {
	case errors.Is(err, storage.ErrCorrupt):
		return kverr.Both(kverr.ErrBadBackup, err)
	case errors.Is(err, storage.ErrFull):
		return kverr.Both(kverr.ErrFull, err)
	case errors.Is(err, storage.ErrClosed):
		return kverr.Both(kverr.ErrClosed, err)
	}
	return err
}

// take adds one section of a file to the staging store.
func (rs *restoring) take(sec *checkpoint.Section, sum *checkpoint.Summary) error {
	switch sec.Kind {
	case checkpoint.HeaderSection:
		if err := rs.continues(sum); err != nil {
			return err
		}
		if rs.staging == nil {
			return rs.stage(sum)
		}
	case checkpoint.SlotsSection:
		// A file from just after a split may end at a record that both groups have.
		if lacks := sum.Slots.Minus(rs.last.Slots); sum.Since > 0 && !lacks.IsEmpty() &&
			sum.History.Group != rs.last.History.Group {
			return fmt.Errorf("%w: the file before it is of another group, and lacks slots %s",
				kverr.ErrBadBackup, lacks)
		}
	case checkpoint.ShardSection:
		if sum.LSN < rs.last.LSN {
			return fmt.Errorf("%w: it ends at LSN %d, the file before it at %d; "+
				"give the files in the order in which they were made",
				kverr.ErrBadBackup, sum.LSN, rs.last.LSN)
		}
		kind := storage.StageFull
		if sec.Shard.Kind == checkpoint.Delta {
			kind = storage.StageDelta
		}
		rs.at[sec.Shard.Shard] = sec.Shard.LSN
		return rs.staging.Begin(sec.Shard.Shard, kind, sec.Shard.LSN, sec.Shard.Horizon, false)
	case checkpoint.BlockSection:
		return rs.staging.Block(sec.Shard.Shard, sec.Data, nil)
	case checkpoint.ShardEndSection:
		return rs.staging.End(sec.Shard.Shard)
	}
	return nil
}

// catchUpShards brings the shards to the last file's LSN that it has left out, as unchanged.
func (rs *restoring) catchUpShards() error {
	for i, lsn := range rs.at {
		shard := cluster.Shard(i)
		if lsn < rs.last.LSN {
			if err := rs.staging.Begin(shard, storage.StageDelta, rs.last.LSN, 0,
				false); err != nil {
				return err
			}
			if err := rs.staging.End(shard); err != nil {
				return err
			}
		}
	}
	return nil
}

// continues checks that a file fits on top of those before it: what they hold must be a part of its
// history, and there must be no gap.
func (rs *restoring) continues(next *checkpoint.Summary) error {
	last := &rs.last
	switch {
	case rs.staging == nil && next.Since != 0:
		return fmt.Errorf("%w: it is incremental, since LSN %d; begin with a full backup",
			kverr.ErrBadBackup, next.Since)
	case rs.staging == nil:
		return nil
	case !slices.ContainsFunc(next.History.Reigns, func(r cluster.Reign) bool {
		return r.Group == last.History.Group // an ancestor
	}) && next.History.Group != last.History.Group:
		return fmt.Errorf("%w: it is of group %v, the file before it of group %v",
			kverr.ErrBadBackup, next.History.Group, last.History.Group)
	case next.Since > last.LSN:
		return fmt.Errorf("%w: it is since LSN %d, the file before it ends at %d; "+
			"a file between them is missing",
			kverr.ErrBadBackup, next.Since, last.LSN)
	case next.Exact && next.Since != last.LSN:
		return fmt.Errorf("%w: it fits only on top of LSN %d, the file before it ends at %d; "+
			"leave out the files between them", kverr.ErrBadBackup, next.Since, last.LSN)
	case next.History.Common(last.History, math.MaxUint64, last.LSN) < last.LSN:
		return fmt.Errorf("%w: a failover has dropped a part of what the file before it holds",
			kverr.ErrBadBackup)
	}
	return nil
}

// stage creates the staging store.
func (rs *restoring) stage(first *checkpoint.Summary) (err error) {
	p := storage.StagePlan{Bytes: max(0, first.Bytes)}
	p.History = cluster.History{Group: groupid.Restored(rs.op.cfg.Latest()),
		Reigns: []cluster.Reign{{Epoch: 1, ID: cluster.NewReignID(), First: 1}}}
	for i := range p.Kinds {
		p.Kinds[i] = storage.StageFull
	}
	rs.staging, err = rs.op.engine.Stage(p)
	return err
}

func (rs *restoring) drop() {
	if rs.staging != nil {
		_ = rs.op.tasks.Do(func() error { rs.staging.Drop(); return nil })
	}
}

// replace puts the staged data in the place of the node's data. When it returns, it is known
// whether that has happened. An error that matches ErrUnconfirmed leaves open only whether the node
// gets another store ID.
func (rs *restoring) replace(ctx context.Context) error {
	op := rs.op
	if op.cfg.Standalone {
		// No other node takes part in the decision, so it takes only moments. It must not stop
		// half-way, because then nobody would serve.
		var cancel context.CancelFunc
		ctx, cancel = op.briefly(ctx)
		defer cancel()
	}
	with := &replacement{put: rs.put}
	order := op.orderReset(with)
	if err := op.tryReset(ctx); err != nil {
		if !errors.Is(err, kverr.ErrUnconfirmed) {
			op.resetting.Store(nil) // refused: all is as it was
			op.lease.Kick()
			return err
		}
		if order.with.CompareAndSwap(with, keepData) {
			return err
		}
	}
	op.drv.kick()
	select {
	case err := <-order.done:
		return err
	case <-op.drv.done:
	case <-ctx.Done():
		if order.with.CompareAndSwap(with, keepData) {
			return kverr.Both(kverr.ErrUnconfirmed, context.Cause(ctx))
		}
	}
	select { // the data is being installed, or the node is closed
	case err := <-order.done:
		return err
	case <-op.drv.done:
	}
	select { // an outcome that came before the close counts
	case err := <-order.done:
		return err
	default:
		return kverr.ErrClosed
	}
}

// put installs the staged data. The driver calls it while nothing else uses the store.
func (rs *restoring) put() error {
	op := rs.op
	if err := op.cfg.Hooks.At("replace"); err != nil {
		return err
	}
	if err := op.recordRestore(rs.staging.History().Group, rs.last.Slots); err != nil {
		return err
	}
	if err := rs.staging.Install(rs.last.LSN); err != nil {
		return restoreFault(fmt.Errorf("install what was restored: %w", err))
	}
	err := op.cfg.Hooks.At("installed")
	if err == nil {
		err = op.finishRestore()
	}
	if err != nil {
		op.fault(err)
		return err
	}
	rs.result.Entries = op.engine.Stats().Entries
	return nil
}

// serve opens a group with all slots, on the data that a standalone node holds now.
func (rs *restoring) serve(ctx context.Context) error {
	ctx, cancel := rs.op.briefly(ctx)
	defer cancel()
	_, err := rs.op.openGroup(ctx, cluster.AllSlots(), "", true)
	return err
}

// briefly returns a context for a step that must not be cancelled in the middle. It does not end
// with ctx, but has a deadline.
func (op *operator) briefly(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.WithoutCancel(ctx),
		op.cfg.InstallTimeout+op.cfg.ProposeTimeout+10*time.Second)
}

// replacement is what takes the place of the data in a reset. The driver calls put. If put fails,
// it must not have dropped anything, unless the storage itself has failed.
type replacement struct{ put func() error }

var (
	// keepData takes the place of a restore's data if the restore is given up before its outcome is
	// known. If the reset is then decided after all, the node has another store ID and the data
	// that it had.
	keepData = &replacement{put: func() error { return nil }}
	// carriedOut marks an order that the driver carries out or has carried out. Its replacement can
	// no longer be changed.
	carriedOut = &replacement{}
)

// orderReset makes the order for a reset, or takes over an earlier one whose outcome is still open.
// with takes the place of the data; nil means that nothing does.
func (op *operator) orderReset(with *replacement) *resetOrder {
	for {
		order := &resetOrder{to: cluster.NewStoreID(), done: make(chan error, 1)}
		order.with.Store(with)
		if op.resetting.CompareAndSwap(nil, order) {
			return order
		}
		if order = op.resetting.Load(); order == nil {
			continue
		}
		if earlier := order.with.Load(); earlier != carriedOut &&
			order.with.CompareAndSwap(earlier, with) {
			return order
		}
		select { // the driver carries it out at this moment, and its caller no longer waits
		case <-order.done:
		case <-op.drv.done:
			// The outcome of the earlier order must not pass for that of this one.
			return &resetOrder{to: order.to, done: make(chan error, 1)}
		}
	}
}

// carryOut returns what to put in the place of the data. From here on nobody can change that. The
// order may be nil.
func (o *resetOrder) carryOut() *replacement {
	if o == nil {
		return nil
	}
	return o.with.Swap(carriedOut)
}
