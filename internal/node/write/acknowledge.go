package write

import (
	"cmp"
	"context"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/admit"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/insync"
	"github.com/hessonite/kv/internal/node/request"
)

// This file has the rule for acknowledging: wait for the members in sync, then check the lease, and
// then that the members are enough. The package's documentation gives the reasons.

// acknowledge returns nil once the write that was appended at lsn may be called done. Errors match
// ErrUnconfirmed.
func (srv *Server) acknowledge(
	ctx context.Context, r *insync.Term, lsn cluster.LSN, o request.WriteOptions,
) (err error) {
	if srv.disk != nil || !needsNoWait(r, o) {
		defer stepAside(ctx).Leave()
	}
	if o.Local {
		err = r.WaitHere(ctx, lsn)
	} else {
		err = r.Wait(ctx, lsn)
	}
	if err != nil {
		return err
	}
	return srv.stillEntitled(r, lsn, o)
}

// stepAside frees the worker of a forwarded write that only waits for a commit, if it can.
func stepAside(ctx context.Context) admit.Seat {
	seat, _ := admit.Sit(ctx)
	return seat
}

// needsNoWait reports whether acknowledge would not wait, on a primary in memory.
func needsNoWait(r *insync.Term, o request.WriteOptions) bool { return o.Local || r.Solo.Load() }

// stillEntitled is the part of acknowledge that follows the wait.
func (srv *Server) stillEntitled(r *insync.Term, lsn cluster.LSN, o request.WriteOptions) error {
	if !srv.lease.HeldBy(r) && lsn > r.DrainedTo() {
		return kverr.Both(kverr.ErrUnconfirmed, kverr.ErrFenced)
	}
	return srv.stillEnough(r, o)
}

// stillEnough returns an error if the in-sync set has become too small while a write waited.
func (srv *Server) stillEnough(r *insync.Term, o request.WriteOptions) error {
	if !o.Local && !srv.cfg.Enough(r.Copies(srv.cfg.Hosted)) {
		return kverr.Both(kverr.ErrUnconfirmed, kverr.ErrNotEnoughReplicas)
	}
	return nil
}

// answerAppended answers a write that is in the log at lsn. failed is the error of this node's
// store if that could not apply it. Replicas may have the write all the same.
func (srv *Server) answerAppended(
	ctx context.Context, r *insync.Term, lsn cluster.LSN, o request.WriteOptions, failed error,
) (cluster.Version, error) {
	if failed != nil {
		return r.Version(lsn), kverr.Both(kverr.ErrUnconfirmed, failed)
	}
	return r.Version(lsn), srv.acknowledge(ctx, r, lsn, o)
}

// answerUnchanged answers a write that had nothing to append: it changes nothing, or an earlier
// try has done it. The version is that of the newest record that was looked at.
func (srv *Server) answerUnchanged(
	ctx context.Context, r *insync.Term, seen cluster.LSN, o request.WriteOptions,
) (v cluster.Version, err error) {
	if seen > 0 {
		v = insync.VersionAt(srv.engine, r, seen)
	}
	// No entry of its own follows what a run has read early. Its caller must not be left to wait for
	// that: it cannot tell this answer from one that has written, and so could not run again.
	if o.Run != nil && o.Run.Reads {
		seen = max(seen, srv.ring.Last())
	}
	defer stepAside(ctx).Leave()
	if err := srv.lease.Confirm(ctx, r, seen); err != nil ||
		!o.Request.HasID() && !o.Try.Repeated() {
		return v, err
	}
	return v, srv.stillEnough(r, o)
}

// answerRefused returns a refusal. It tells what a key holds, or that it holds nothing. So it has
// to be as reliable as a linearizable read.
func (srv *Server) answerRefused(
	ctx context.Context, r *insync.Term, seen cluster.LSN, refusal error,
) error {
	defer stepAside(ctx).Leave()
	if err := srv.lease.Confirm(ctx, r, seen); err != nil {
		// Whatever the key holds, nothing was written.
		return cmp.Or(kverr.Without(err, kverr.ErrUnconfirmed), kverr.ErrFenced)
	}
	return refusal
}
