package state

import (
	"context"
	"fmt"

	"github.com/hessonite/kv/internal/clustertime"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/trace"
)

// Until a voter has answered, Node.Now is the host's own clock. A request must not carry such a time
// into the store once the host has found its cluster.

var (
	errNoTime    = fmt.Errorf("%w: no voter has told this host the time yet", kverr.ErrNoOwner)
	errStaleTime = fmt.Errorf("%w: this host's clock is wrong, and the expiry may come from it; "+
		"derive the expiry from Node.Now again", kverr.ErrRecovering)
)

// NeedTime waits until a voter has told this host the time, within the time-out of a request.
func (sh *Shared) NeedTime(ctx context.Context) error {
	if sh.cfg.Time.IsKnown() {
		return nil
	}
	defer trace.Begin(ctx).End(trace.Primary)
	waiting, cancel := context.WithTimeout(ctx, sh.RequestTimeout(false))
	defer cancel()
	if sh.cfg.Time.Confirm(waiting) != nil {
		return kverr.Both(errNoTime, ctx.Err())
	}
	return nil
}

// CheckCallersTime is NeedTime for a write whose caller has already chosen a time. If it has had to
// wait, it fails unless the host's clock turns out to be right.
func (sh *Shared) CheckCallersTime(ctx context.Context) error {
	t := sh.cfg.Time
	if t.IsKnown() {
		return nil
	} else if err := sh.NeedTime(ctx); err != nil {
		return err
	} else if t.Wall().Sub(t.Latest()).Abs() >= clustertime.WrongFrom {
		return errStaleTime
	}
	return nil
}
