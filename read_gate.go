package kv

import (
	"context"
	"errors"
	"fmt"

	"golang.org/x/sync/semaphore"

	"github.com/hessonite/kv/internal/hook"
)

// This file has the gate that the large queries of a host share. hook.Gated says what the methods
// do.

var (
	_ hook.Gated = readerDoor{}
	_ hook.Gated = txDoor{}
)

func (d readerDoor) TryEnter() bool { return d.r.n.queryGate().TryAcquire(1) }
func (d readerDoor) Enter() error   { return d.r.n.enterGate(d.r.ctx) }
func (d readerDoor) Leave()         { d.r.n.queryGate().Release(1) }

func (d txDoor) TryEnter() bool { return d.tx.n.queryGate().TryAcquire(1) }
func (d txDoor) Enter() error   { return d.tx.n.enterGate(d.tx.t.Context()) }
func (d txDoor) Leave()         { d.tx.n.queryGate().Release(1) }

func (d readerDoor) Reserve(had, wanted int) error { return d.r.n.reserveForLoop(had, wanted) }
func (d txDoor) Reserve(had, wanted int) error     { return d.tx.n.reserveForLoop(had, wanted) }

func (n *Node) reserveForLoop(had, wanted int) error {
	if !hook.HostOf(n).Memory.ReserveForLoop(int64(had), int64(wanted)) {
		return errLoopsFull
	}
	return nil
}

var errLoopsFull = fmt.Errorf("%w: the loops over large queries hold too much memory; let each "+
	"follow the order of one index, read pages with List, or raise Options.MemoryBudget",
	ErrOverloaded)

func (n *Node) queryGate() *semaphore.Weighted { return hook.HostOf(n).Memory.Queries }

// enterGate waits for a place until the deadline of ctx, or for Options.Patience if it has none.
func (n *Node) enterGate(ctx context.Context) error {
	waiting := ctx
	_, hasDeadline := ctx.Deadline()
	if !hasDeadline {
		var cancel context.CancelFunc
		waiting, cancel = context.WithTimeout(ctx, n.n.Transactions.State.RequestTimeout(false))
		defer cancel()
	}
	err := n.queryGate().Acquire(waiting, 1)
	if err == nil || errors.Is(err, context.Canceled) {
		return err
	}
	if hasDeadline {
		return fmt.Errorf("%w (%w)", errGateFull, err)
	}
	return errGateFull
}

var errGateFull = fmt.Errorf("%w: too many large queries run at once; narrow them, or raise "+
	"Options.MemoryBudget", ErrOverloaded)
