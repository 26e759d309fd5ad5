package write

import (
	"context"
	"errors"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/forward"
	"github.com/hessonite/kv/internal/node/request"
	"github.com/hessonite/kv/internal/node/routing"
	"github.com/hessonite/kv/internal/trace"
	"github.com/hessonite/kv/internal/wait"
)

// Write carries out the operations in order, all or none, as one entry of the log. If the error is
// nil, they have happened, and the returned version is theirs. If the error matches ErrUnconfirmed,
// they may have happened; if the returned version is not zero, it is theirs in that case. After any
// other error they have not happened.
func (srv *Server) Write(
	ctx context.Context, ops []request.Op, o request.WriteOptions,
) (cluster.Version, error) {
	if err := request.CheckOps(ops, o.Request.ReceiptSize()); err != nil {
		return cluster.Version{}, err
	}
	if o.Request.HasID() && o.Hops == 0 && o.Run == nil {
		if err := o.Request.CheckID(ops); err != nil {
			return cluster.Version{}, err
		}
	}
	if len(ops) == 0 {
		return cluster.Version{}, nil
	}
	if o.Hops == 0 { // senders check this
		if err := srv.state.CheckCallersTime(ctx, ops); err != nil {
			return cluster.Version{}, o.Request.Failed(err)
		}
	}
	how := schemeOf(o)
	v, tried, err := srv.writeShort(ctx, ops, o)
	if tried && err == nil {
		return v, nil
	}
	c := srv.newCall(ops, o, how, v)
	defer c.end()
	if !tried {
		v, err = c.try(ctx)
	}
	for err != nil {
		if again, why := c.again(ctx, v, err); !again {
			return c.failed(v, why)
		}
		v, err = c.try(ctx)
	}
	if q := o.Request; how == byReceipt && !v.IsZero() && v == q.Tried {
		q.Sum = q.TriedSum
	}
	return v, nil
}

// scheme tells how a primary finds out whether an earlier try of a write has happened.
type scheme uint8

const (
	noScheme   scheme = iota // this node does not repeat a try whose outcome is unknown
	byPosition               // try.go
	byReceipt                // once.go
)

func schemeOf(o request.WriteOptions) scheme {
	switch {
	case o.Hops > 0: // the sender repeats it
	case o.Request.HasID():
		return byReceipt
	case o.Request == nil && !o.Local:
		return byPosition
	}
	return noScheme
}

// call is a write on its way to a primary, over all its tries.
type call struct {
	srv    *Server
	ops    []request.Op
	o      request.WriteOptions
	scheme scheme
	retry  forward.Retry // for tries that had no effect

	// These are set once a scheme has repeated a try.
	began time.Time
	pause time.Duration
	// These are of byPosition: the first unknown outcome, and the version that the write has if it
	// has happened.
	unsure  error
	version cluster.Version
}

// newCall begins a call. short is the version of a try that has taken the short path, or zero.
func (srv *Server) newCall(
	ops []request.Op, o request.WriteOptions, how scheme, short cluster.Version,
) call {
	if how == byPosition {
		o.Try = request.NewTry()
		o.Try.Own = short
	}
	return call{srv: srv, ops: ops, o: o, scheme: how, retry: srv.peers.NewRetry(o.Hops)}
}

func (c *call) end() {
	switch c.scheme {
	case byPosition:
		c.o.Try.Release()
	case byReceipt:
		c.srv.writeIDs.names.give(c.ops[0].Slot, c.o.Request)
	}
}

// try makes one try, here or at another node.
func (c *call) try(ctx context.Context) (cluster.Version, error) {
	srv := c.srv
	ops := c.ops
	o := c.o
	s := srv.state.Serving.Load()
	// A hand-over or a split holds writes.
	for s != nil && (!s.Write || !ownsAll(s.Writable, ops)) && ownsAll(s.Slots, ops) {
		if err := srv.state.WaitServing(ctx, s); err != nil {
			return cluster.Version{}, err
		}
		s = srv.state.Serving.Load()
	}
	away := s == nil || !ownsAll(s.Slots, routedBy(ops, o.Run))
	if c.scheme == byReceipt {
		srv.prepareTry(o.Request, ops, away)
	}
	switch {
	case away && c.scheme == byPosition:
		return srv.tryThere(ctx, &c.retry, ops, o)
	case away:
		c.retry.Away()
		if err := c.retry.Connect(ctx, ops[0].Slot, o.Hops); err != nil {
			return cluster.Version{}, err
		}
		return srv.forwardWrite(ctx, ops, o)
	case c.scheme == byPosition:
		return srv.tryHere(ctx, s.Term, ops, o)
	}
	return srv.writeHere(ctx, s.Term, ops, o)
}

// maxRepeatPause is the longest pause between two tries. Most of the wait for a new primary is
// within forward.Retry.
const maxRepeatPause = 250 * time.Millisecond

// again follows a try that has returned v and an error. It waits until the next try is due, or
// returns why there is none.
func (c *call) again(ctx context.Context, v cluster.Version, err error) (bool, error) {
	again, err := c.retry.Again(ctx, err)
	switch {
	case again: // the try had no effect
		return true, nil
	case request.IsRefusal(err):
	case c.scheme == byPosition:
		again = c.repeatsByPosition(v, err)
	case c.scheme == byReceipt:
		again, err = c.repeatsByReceipt(ctx, err)
	}
	if !again || c.srv.isLasting(err) {
		return false, err
	}
	defer trace.Begin(ctx, trace.Primary).End()
	if why := c.srv.tasks.Sleep(ctx, c.pause); why != nil {
		return false, also(err, why)
	}
	c.pause = wait.Double(c.pause, time.Millisecond, maxRepeatPause)
	c.retry = c.srv.peers.NewRetry(0)
	if c.endsWithPatience(ctx) {
		c.retry.AwaySince(c.began)
	}
	return true, nil
}

// failed returns the result of a call whose last try has failed. An earlier try may have happened,
// unless a primary has refused the write.
func (c *call) failed(v cluster.Version, err error) (cluster.Version, error) {
	switch refused := request.IsRefusal(err); {
	case c.scheme == byReceipt && refused:
		return cluster.Version{}, err
	case c.scheme == byReceipt: // its tries may have different versions
		return cluster.Version{}, c.o.Request.Failed(err)
	case c.unsure != nil && !refused:
		return c.version, also(c.unsure, err)
	}
	return v, err
}

// isLasting reports whether it is of no use to repeat a write after an error.
func (srv *Server) isLasting(err error) bool {
	var moved *kverr.MovedError
	return errors.Is(err, kverr.ErrVersionGone) || errors.Is(err, kverr.ErrFull) ||
		errors.Is(err, kverr.ErrTooLarge) || errors.Is(err, kverr.ErrCrossGroup) ||
		errors.Is(err, kverr.ErrStorage) && srv.cfg.Standalone || errors.Is(err, errUnreadable) ||
		errors.As(err, &moved) && moved.NodeID != ""
}

// also returns an error that matches err and more.
func also(err, more error) error {
	if errors.Is(err, more) {
		return err
	}
	return kverr.Both(err, more)
}

func ownsAll(m *routing.SlotMap, ops []request.Op) bool {
	for i := range ops {
		if !m.Has(ops[i].Slot) {
			return false
		}
	}
	return true
}
