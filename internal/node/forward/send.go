package forward

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/admit"
	"github.com/hessonite/kv/internal/codec"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/conn"
	"github.com/hessonite/kv/internal/node/routing"
	"github.com/hessonite/kv/internal/node/wire"
	"github.com/hessonite/kv/internal/trace"
	"github.com/hessonite/kv/replica"
	"github.com/hessonite/kv/transport"
)

// errLost is the error of a read whose connection was lost. Writes never get it: they are
// unconfirmed then.
var errLost = errors.New("the connection was lost")

// peerNotServing is an error of another node. It also matches ErrNoPrimary, so that the request
// waits.
type peerNotServing struct{ error }

func (e *peerNotServing) Unwrap() error        { return e.error }
func (e *peerNotServing) Is(target error) bool { return target == kverr.ErrNoPrimary }

// maxHops is how often a request may be forwarded: once to the primary that the view names, and
// once more by that node.
const maxHops = 2

// Kind tells what a request is about.
type Kind uint8

// The kinds of requests. Their numbers are part of the protocol.
const (
	Get Kind = iota + 1
	Write
	Scan   // a page of a scan, slot by slot
	Select // likewise, with options, or a count
	GetMany
	Split
	Sorted      // a page in key order
	Message     // of package txn
	MessageOnce // likewise, and not sent again if it may have arrived
	kinds
)

// traced is a flag beside the kind. The head of the answer then goes on with the request's waits.
const traced Kind = 0x80

// isSentOnce reports whether a request whose answer is lost is unconfirmed. Others are sent again.
func (k Kind) isSentOnce() bool { return k == Write || k == MessageOnce }

// Target returns the node to which a request is forwarded, or an error that says why it is not.
func (srv *Server) Target(
	slot cluster.Slot, hops uint8, localOnly bool,
) (routing.Target, error) {
	s := srv.state.Load()
	if s.Machine.State == replica.Closed {
		return routing.Target{}, kverr.ErrClosed
	}
	if err := srv.state.Refusal(); err != nil {
		return routing.Target{}, err
	}
	r := srv.state.Routes.Load()
	t, ok := r.To(slot)
	if !ok {
		t, ok = srv.state.LatestRoutes().To(slot)
	}
	switch {
	case !ok && srv.cfg.Hosted && (len(r.Targets) == 0 || len(srv.coord.View().Former) == 0):
		// The first owner of the slot is yet to come.
		return routing.Target{}, kverr.Both(&kverr.MovedError{Slot: slot}, kverr.ErrNoPrimary)
	case !ok:
		return routing.Target{}, &kverr.MovedError{Slot: slot}
	case t.Node == "": // the group has no primary at the moment
		err := kverr.Both(&kverr.MovedError{Slot: slot}, kverr.ErrNoPrimary)
		if why := srv.coord.View().Groups[t.Group].Copied(); why != nil {
			err = fmt.Errorf("%w: %w", err, why)
		}
		return routing.Target{}, err
	case t.Node == srv.cfg.ID:
		return routing.Target{}, &notServing{srv.whyNot(slot), s}
	case localOnly:
		return routing.Target{}, &kverr.MovedError{Slot: slot, NodeID: t.Node, Addr: t.Addr}
	case hops >= maxHops:
		return routing.Target{}, fmt.Errorf(
			"%w: the request was forwarded %d times; retry when the views agree",
			kverr.ErrNoOwner, hops)
	case srv.cfg.Transport == nil:
		return routing.Target{}, &kverr.MovedError{Slot: slot, NodeID: t.Node, Addr: t.Addr}
	}
	return t, nil
}

// whyNot returns why this node does not serve a slot although the view names it as the slot's
// primary.
func (srv *Server) whyNot(slot cluster.Slot) error {
	for _, g := range srv.state.BarredSlots() {
		if g.Slots.Has(slot) {
			return fmt.Errorf("%w: slot %d was given to group %s; see Status.GivenAway",
				kverr.ErrNoOwner, slot, g.To)
		}
	}
	s := srv.state.Load()
	switch s.Machine.State {
	case replica.Closed:
		return kverr.ErrClosed
	case replica.Failed:
		return kverr.Both(kverr.ErrStorage, s.Cause)
	case replica.Fenced, replica.Draining, replica.Primary:
		if why := srv.coord.View().Groups[s.Machine.Group].Dispute(); why != nil {
			return kverr.Both(kverr.ErrFenced, why)
		}
		return fmt.Errorf("%w: slot %d; the node waits for its lease", kverr.ErrFenced, slot)
	case replica.Joining:
		return fmt.Errorf("%w: slot %d", kverr.ErrRecovering, slot)
	}
	return fmt.Errorf("%w: slot %d; this node is %v", kverr.ErrNoOwner, slot, s.Machine.State)
}

// requestHead is the length of a request's header: its kind, the time that is left, the version of
// the sender's view, and its ID.
const requestHead = 1 + 8 + 8 + 8

// NewRequest returns an encoder with space for the header, and for a body with size bytes of keys
// and values.
func NewRequest(size int) *codec.Encoder {
	return &codec.Encoder{B: make([]byte, requestHead, requestHead+64+size)}
}

// Answered is the answer to a request, with the frame that it arrived in.
type Answered struct {
	codec.Decoder
	frame transport.Frame
	Came  bool // false: the answer was lost, or the request was not sent
}

// Release releases the frame. Nothing that was decoded from it may be used afterwards.
func (a *Answered) Release() { a.frame.Release() }

// Call sends a request and waits for the answer. If an answer came, its remaining fields can be
// decoded next, even if Call returns an error.
func (srv *Server) Call(
	ctx context.Context, t routing.Target, kind Kind, e *codec.Encoder,
) (Answered, error) {
	return srv.CallWrite(ctx, t, kind, admit.Claim{}, func() *codec.Encoder { return e })
}

// CallWrite is Call for a request that waits while the connection is behind, unless it claims no
// bytes. It is encoded only after that, so that the wait costs no copy.
func (srv *Server) CallWrite(
	ctx context.Context, t routing.Target, kind Kind, claim admit.Claim,
	encode func() *codec.Encoder,
) (d Answered, err error) {
	if err := ctx.Err(); err != nil {
		return d, err // not a byte of it was sent
	}
	var flags Kind
	if timer := trace.BeginAt(ctx, trace.Network, string(t.Node)); timer.On() {
		defer func() { timer.EndWith(d.frame.Head[min(8, len(d.frame.Head)):]) }()
		flags = traced
	}
	c, err := srv.conns.Get(ctx, t)
	if err != nil {
		return d, notDialled(t, err)
	}
	if claim.Bytes > 0 {
		began := time.Now()
		if err := c.Admit(ctx, claim); err != nil {
			return d, err
		}
		defer func() {
			c.Answered(claim)
			if err != nil && ctx.Err() == context.Canceled {
				c.NoteQuit(claim, time.Since(began))
			}
		}()
	}
	w, err := srv.send(ctx, c, kind|flags, encode())
	if claim.Bytes > 0 {
		c.Sent(claim)
	}
	if err != nil {
		return d, err
	}
	switch d.frame, err = c.Await(ctx, w); {
	case err == nil:
	case err != ctx.Err():
		return d, lost(kind, t, err)
	case kind.isSentOnce():
		return d, kverr.Both(kverr.ErrUnconfirmed, err)
	default:
		return d, err
	}
	d.B, d.Came = d.frame.Body, true
	if d.Bool() {
		return d, nil
	}
	return d, refusedBy(t, wire.ReadError(&d.Decoder))
}

// send puts the header before a request, and sends it.
func (srv *Server) send(
	ctx context.Context, c *conn.Client, kind Kind, e *codec.Encoder,
) (*conn.Reply, error) {
	timeout := time.Duration(0)
	if dl, ok := ctx.Deadline(); ok {
		if timeout = time.Until(dl); timeout <= 0 {
			return nil, context.DeadlineExceeded // ctx itself may end only a moment later
		}
	}
	h := codec.Encoder{B: e.B[:0:requestHead]}
	h.U8(uint8(kind))
	h.U64(uint64(timeout))
	h.U64(srv.state.Routes.Load().Version)
	return c.Send(ctx, h, e.B[requestHead:])
}

// refusedBy returns the error of a request that another node has answered with err.
func refusedBy(t routing.Target, err error) error {
	switch {
	case errors.Is(err, kverr.ErrUnconfirmed):
	case errors.Is(err, kverr.ErrClosed):
		// The other node is closing, not this one.
		return fmt.Errorf("%w: %w: node %q is closing; retry when the view has changed",
			kverr.ErrNoOwner, kverr.ErrNoPrimary, t.Node)
	case errors.Is(err, kverr.ErrNoOwner) || errors.Is(err, kverr.ErrFenced):
		// The other node knows a later view, which will arrive here too, or it waits for its lease.
		return &peerNotServing{err}
	}
	return err
}

func notDialled(t routing.Target, cause error) error {
	return fmt.Errorf("%w: %w: dial node %q: %w",
		kverr.ErrNoOwner, kverr.ErrNoPrimary, t.Node, cause)
}

// lost returns the error of a request whose answer will not come. A write may have happened. It is
// sent again only in a way that lets the primary find that out (see package write).
func lost(kind Kind, t routing.Target, cause error) error {
	if kind.isSentOnce() {
		return fmt.Errorf("%w: the connection to node %q was lost: %w",
			kverr.ErrUnconfirmed, t.Node, cause)
	}
	return fmt.Errorf("%w: %w to node %q: %w", kverr.ErrNoOwner, errLost, t.Node, cause)
}
