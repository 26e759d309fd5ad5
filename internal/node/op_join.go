package node

import (
	"context"
	"errors"
	"fmt"
	"time"
	"unicode/utf8"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/routing"
	"github.com/hessonite/kv/internal/node/state"
	"github.com/hessonite/kv/replica"
	"github.com/hessonite/kv/transport"
)

// Join makes this node a member of the group with that name. If there is no such group, the node
// opens it with all slots that nobody owns. Otherwise it follows the group's primary.
//
// Join returns nil once the node leads the group or is in sync in it, also if that was so before
// the call. Until then it tries again, as long as ctx lasts and the error may pass. So several
// nodes may start with the same call at the same time, and again after a restart.
func (op *operator) Join(ctx context.Context, name string) error {
	if name == "" || len(name) > cluster.MaxName || !utf8.ValidString(name) {
		return &kverr.OpError{Op: "join",
			Err: fmt.Errorf("%w: the name of a group is UTF-8 of 1 to %d bytes, not %.300q",
				kverr.ErrInvalid, cluster.MaxName, name)}
	}
	done, err := op.operation("join")
	if err != nil {
		return err
	}
	defer done()
	if err := op.state.Wait(ctx,
		func(s *state.Snapshot) bool { return s.Machine.State != replica.Opening }); err != nil {
		return kverr.InOp("join", "", op.state.Explained(err))
	}
	began := time.Now()
	told := causes{log: op.log, since: began}
	for pause := op.cfg.RetryMin; ; pause = min(2*pause, op.cfg.RetryMax) {
		err := op.joinOnce(ctx, name)
		switch {
		case err == nil:
			return nil
		case errors.Is(err, errNoGroup) &&
			(!op.state.Announced() || time.Since(began) < op.cfg.Lease()):
			// Another node may have opened the group, and this node hears of it in a moment.
		case ctx.Err() != nil, final(err), errors.Is(err, kverr.ErrClosed):
			return op.joinError(ctx, err)
		}
		told.tell("cannot join the group yet", err, "group", name)
		t := time.NewTimer(pause)
		select {
		case <-t.C:
		case <-ctx.Done():
			t.Stop()
			return op.joinError(ctx, kverr.Both(err, ctx.Err()))
		case <-op.drv.done:
			t.Stop()
			return kverr.ErrClosed
		}
	}
}

// joinError turns the error of a step into that of Join. If ctx has ended, it adds what kept the
// coordinator from deciding.
func (op *operator) joinError(ctx context.Context, err error) error {
	e := kverr.OpError{Err: err}
	//nolint:errorlint // not what it wraps
	if step, ok := kverr.InOp("join", "", err).(*kverr.OpError); ok {
		e = *step
	}
	e.Op = "join"
	if ctx.Err() != nil {
		e.Err = op.state.Explained(e.Err)
	}
	return &e
}

// errNoJoin marks an error that no further try can fix.
var errNoJoin = errors.New("this node cannot join")

// errOldView is the error of a try while the node may not know yet what the cluster has decided.
// After a restart of all hosts, that lasts until a majority of the voters is back.
var errOldView = fmt.Errorf("%w, so this node does not know its place in the cluster yet",
	kverr.ErrNoQuorum)

// final reports whether an error of Join stays, however often it tries: a name or the configuration
// is wrong.
func final(err error) bool {
	return errors.Is(err, errNoJoin) || errors.Is(err, errNoGroup) ||
		errors.Is(err, cluster.ErrInvalid) || errors.Is(err, transport.ErrWrongCluster)
}

func (op *operator) joinOnce(ctx context.Context, name string) error {
	s, v := op.state.Load(), op.coord.View()
	if s.Machine.State == replica.Failed {
		return &kverr.OpError{Op: "join",
			Err:  fmt.Errorf("%w: %w: %w", errNoJoin, kverr.ErrStorage, s.Cause),
			Hint: "Reset the node first"}
	}
	if why := op.stray(v); why != nil {
		if !op.state.AnnouncedIn(v) {
			return errOldView
		}
		return &kverr.OpError{Op: "join", Err: kverr.Both(errNoJoin, why)}
	}
	if own, _, listed := routing.Membership(v, op.state.Member()); listed {
		if named, ok := v.GroupNamed(name); ok && own.Continues(named.ID) {
			return op.waitMember(ctx, own.ID)
		}
		if !op.leadsNothing() {
			if !op.state.AnnouncedIn(v) {
				return errOldView
			}
			return &kverr.OpError{Op: "join",
				Err: fmt.Errorf("%w: %w: it belongs to group %q (%s)",
					errNoJoin, kverr.ErrInvalid, own.Name, own.ID),
				Hint: "Detach it first"}
		}
	}
	g, ok := v.GroupNamed(name)
	switch {
	case !op.resettable(v) && !op.state.AnnouncedIn(v):
		return errOldView
	case !op.resettable(v):
		last, _ := op.engine.Base().History.Last()
		return &kverr.OpError{Op: "join",
			Err: fmt.Errorf("%w: %w: it holds data of group %s at epoch %d, "+
				"of which this cluster knows nothing",
				errNoJoin, kverr.ErrInvalid, op.engine.Base().History.Group, last.Epoch),
			Hint: "if the cluster of that data still lives, correct the addresses of its voters; " +
				"if not, AssignSlots with Adopt keeps the data, and Replicate or Reset drops it"}
	case !ok && v.Unowned().IsEmpty():
		return &kverr.OpError{Op: "join",
			Err: noGroup{fmt.Errorf(
				"%w: there is no group %q, and a new one would get no slots; there are %s",
				kverr.ErrInvalid, name, groupNames(v))},
			Hint: "correct the name; AssignSlots with GroupName opens a group without slots"}
	case !ok:
		_, err := op.openGroup(ctx, v.Unowned(), name, false)
		return err
	case g.Primary.IsZero():
		return fmt.Errorf("%w: group %q has no primary; wait for a failover, "+
			"or promote a member by force",
			kverr.ErrNoOwner, name)
	}
	return op.replicate(ctx, g.Primary.Node, false, true)
}

// resettable reports whether the node's data may be dropped without asking. It may if the node
// holds none, or if the view knows the group that it is of. A view that does not know the group is
// that of a new cluster, in which this may be the only copy.
func (op *operator) resettable(v cluster.View) bool {
	return v.Knows(op.engine.Base().History.Group) || op.engine.Stats().Entries == 0
}

// waitMember waits until this node, which the view lists in the group, leads it or is in sync in
// it. It gives up if the view no longer lists the node, if the node has failed, or if the node has
// given up.
func (op *operator) waitMember(ctx context.Context, g cluster.GroupID) error {
	unlisted := false
	err := op.waitPlace(ctx, g, op.receiver.Counts.Done.Load(), func(s *state.Snapshot) bool {
		_, member, listed := routing.Membership(op.coord.View(), op.state.Member())
		unlisted = !listed
		return !listed || s.Machine.State == replica.Failed ||
			s.Machine.State == replica.Unassigned && member.Since <= s.Machine.GaveUp
	})
	if err != nil && unlisted {
		return fmt.Errorf("%w: the view does not list this node any more", kverr.ErrRecovering)
	}
	return err
}
