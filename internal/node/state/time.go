package state

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/hessonite/kv/internal/clock/clustertime"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/request"
	"github.com/hessonite/kv/internal/trace"
)

// While the cluster's time is unknown, a request that needs it waits, and all others go on.
// Node.Now cannot wait, so it guesses. A request must not carry a wrong guess into the store.

var errStaleTime = fmt.Errorf("%w: the expiry may come from Node.Now while the cluster's time was "+
	"unknown; derive it from Node.Now again", kverr.ErrRecovering)

// NeedTime waits until the cluster's time is known, within the time-out of a request. Its error
// matches ErrTimeUnknown. The caller holds no lock.
func (sh *Shared) NeedTime(ctx context.Context) error {
	if sh.cfg.Time.IsCurrent() {
		return nil
	}
	defer trace.Begin(ctx, trace.Primary).End()
	waiting, cancel := context.WithTimeout(ctx, sh.RequestTimeout(false))
	defer cancel()
	if why := sh.cfg.Time.Await(waiting); why != nil {
		return kverr.Both(kverr.Both(kverr.ErrTimeUnknown, why), ctx.Err())
	}
	return nil
}

// KnownTime is NeedTime, and returns the time.
func (sh *Shared) KnownTime(ctx context.Context) (time.Time, error) {
	for {
		if err := sh.NeedTime(ctx); err != nil {
			return time.Time{}, err
		} else if now, err := sh.cfg.Time.Now(); err == nil {
			return now, nil
		}
	}
}

// NeedTimeToStamp is NeedTime for the primary of a write with a TTL. A forwarded write waits for
// one round of questions at most, because it would keep other requests from the workers of its
// stream. Its sender tries again.
func (sh *Shared) NeedTimeToStamp(ctx context.Context, forwarded bool) error {
	if !forwarded || sh.cfg.Time.IsCurrent() {
		return sh.NeedTime(ctx)
	} else if err := sh.cfg.Time.Settle(ctx); err != nil {
		return err
	} else if why := sh.cfg.Time.Err(); why != nil {
		return kverr.Both(kverr.ErrTimeUnknown, why)
	}
	return nil
}

// CheckCallersTime waits, on the caller's node, until a write may be sent. A TTL waits here only in
// a dispute, which the primary shares: otherwise the primary may know the time although this node
// does not. An expiry that the caller has chosen is refused if it may come from a wrong guess.
func (sh *Shared) CheckCallersTime(ctx context.Context, ops []request.Op) error {
	t := sh.cfg.Time
	if !slices.ContainsFunc(ops, func(op request.Op) bool { return op.ExpiresAt != 0 }) {
		if t.IsDisputed() && slices.ContainsFunc(ops, func(op request.Op) bool { return op.TTL != 0 }) {
			return sh.NeedTime(ctx)
		}
		return nil
	}
	if _, err := t.Now(); err != nil {
		if err := sh.NeedTime(ctx); err != nil {
			return err
		} else if t.GuessError().Abs() >= clustertime.WrongFrom {
			return errStaleTime
		}
	}
	return sh.CheckExpiries(ops)
}

// CheckExpiries refuses an expiry that has passed, but had not by a recent guess of Node.Now. The
// caller may have asked for the time a while before it writes.
func (sh *Shared) CheckExpiries(ops []request.Op) error {
	behind := -sh.cfg.Time.GuessError()
	if behind < clustertime.WrongFrom {
		return nil
	}
	now := sh.cfg.Latest()
	if slices.ContainsFunc(ops, func(op request.Op) bool {
		return op.ExpiresAt != 0 && op.ExpiresAt <= now && op.ExpiresAt > now-behind.Milliseconds()
	}) {
		return errStaleTime
	}
	return nil
}
