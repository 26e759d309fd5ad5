//go:build heavy

package apitest

import (
	"bytes"
	"context"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/hessonite/kv/internal/hook"
	"github.com/hessonite/kv/internal/node/wire"
	"github.com/hessonite/kv/kvtest"
	"github.com/hessonite/kv/transport"
)

// txMessage is the kind of a message of package txn, by its number in the protocol.
type txMessage byte

const (
	aRead    txMessage = 1
	aCheck   txMessage = 3
	aLock    txMessage = 5
	aPin     txMessage = 6
	aPrepare txMessage = 7
	aCommit  txMessage = 9
	aResolve txMessage = 10
	anAsk    txMessage = 11
	aForget  txMessage = 12
	aWrite   txMessage = 0xff // a forwarded write, such as the commit within one group
)

const hopsAndSlot = 3 // bytes of a request before the message

func kindOfRequest(f transport.Frame) txMessage {
	const reqWrite, reqMessage, reqOnce = 2, 8, 9
	switch f.Head[0] {
	case reqWrite:
		return aWrite
	case reqMessage, reqOnce:
		return txMessage(f.Body[hopsAndSlot])
	}
	return 0
}

// messageFault is what happens to the messages of one kind from one node to another one.
type messageFault struct {
	kind     txMessage
	from, to int
	open     chan struct{} // they wait until it is closed; nil: the first answer is lost
	breaks   bool          // only the first one waits, and its sender's stream breaks
	seen     atomic.Int32
}

// hold keeps messages from arriving until release. Others overtake them.
func (r *txRig) hold(kind txMessage, from, to int) *messageFault {
	return r.plan(&messageFault{kind: kind, from: from, to: to, open: make(chan struct{})})
}

func (f *messageFault) release() { close(f.open) }

// delayForGood breaks the stream of the next such message, for its sender. The message arrives all
// the same after release, as it may through a node that forwards it.
func (r *txRig) delayForGood(kind txMessage, from, to int) *messageFault {
	return r.plan(&messageFault{kind: kind, from: from, to: to, open: make(chan struct{}),
		breaks: true})
}

// loseAnswer breaks the stream when the answer to the next such message arrives.
func (r *txRig) loseAnswer(kind txMessage, from, to int) *messageFault {
	return r.plan(&messageFault{kind: kind, from: from, to: to})
}

func (r *txRig) plan(f *messageFault) *messageFault {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.faults = append(r.faults, f)
	return f
}

func (r *txRig) faultFor(kind txMessage, from int, to string) *messageFault {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, f := range slices.Backward(r.faults) {
		if f.kind == kind && f.from == from && kvtest.ID(f.to) == to {
			return f
		}
	}
	return nil
}

// faultyTransport applies the faults of a rig to the requests of one node.
type faultyTransport struct {
	transport.Transport
	rig  *txRig
	node int
}

func (t faultyTransport) Dial(
	ctx context.Context, to transport.Peer, p transport.Protocol,
) (transport.Stream, error) {
	s, err := t.Transport.Dial(ctx, to, p)
	if err != nil || p != wire.ProtoRequest {
		return s, err
	}
	return &faultyStream{Stream: s, of: t, turn: make(chan struct{}, 1)}, nil
}

type faultyStream struct {
	transport.Stream
	of     faultyTransport
	turn   chan struct{} // one Send at a time; a mutex would stop the virtual clock
	doomed sync.Map      // the IDs of requests whose answers get lost
}

func (s *faultyStream) Send(ctx context.Context, f transport.Frame) error {
	r := s.of.rig
	switch fault := r.faultFor(kindOfRequest(f), s.of.node, string(s.Peer().ID)); {
	case fault == nil:
	case fault.breaks:
		if fault.seen.Add(1) == 1 {
			s.deliverLate(fault, f)
			return s.Close()
		}
	case fault.open != nil:
		fault.seen.Add(1)
		r.tasks.Go(func() {
			select {
			case <-fault.open:
				_ = s.send(ctx, f)
			case <-ctx.Done():
			}
		})
		return nil
	case fault.seen.Add(1) == 1:
		s.doomed.Store(string(f.Head[len(f.Head)-8:]), true)
	}
	return s.send(ctx, f)
}

// deliverLate hands a message of package txn to its primary once the fault is released.
func (s *faultyStream) deliverLate(fault *messageFault, f transport.Frame) {
	r, body := s.of.rig, bytes.Clone(f.Body[hopsAndSlot:])
	r.tasks.Go(func() {
		select {
		case <-fault.open:
			svc := hook.NodeOf(r.Node(fault.to)).Transactions
			_, _ = svc.Answer(r.ctx, body)
		case <-r.ctx.Done():
		}
	})
}

func (s *faultyStream) send(ctx context.Context, f transport.Frame) error {
	s.turn <- struct{}{}
	defer func() { <-s.turn }()
	return s.Stream.Send(ctx, f)
}

func (s *faultyStream) Recv(ctx context.Context) (transport.Frame, error) {
	f, err := s.Stream.Recv(ctx)
	if _, lost := s.doomed.Load(string(f.Head)); lost {
		_ = s.Close()
		return transport.Frame{}, errPlanned
	}
	return f, err
}
