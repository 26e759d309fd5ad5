package node

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/record"
)

// callsLevel is the feature level from which all nodes know receipts, evictable entries, and the
// requests that came with them.
const callsLevel = 3

// hasLevel reports whether the cluster is at callsLevel.
func (n *Node) hasLevel() bool { return n.isAtLevel(callsLevel) }

func (n *Node) isAtLevel(level uint32) bool {
	return n.routes.Load().Level >= level || n.coord.View().Level >= level
}

// needLevel returns ErrInvalid unless the cluster is at callsLevel. what names the call or option.
// A new cluster raises its level by itself just after its founding, and a node that has just started
// may have no view yet. So needLevel waits for as long as a request waits for a primary.
func (n *Node) needLevel(ctx context.Context, what string) error {
	return n.needLevelOf(ctx, callsLevel, what)
}

// needLevelOf is needLevel for any level.
func (n *Node) needLevelOf(ctx context.Context, level uint32, what string) error {
	if n.isAtLevel(level) {
		return nil
	}
	retry := n.newRequestRetry(0)
	wait, cancel := context.WithTimeout(ctx, retry.limit())
	defer cancel()
	err := n.waitState(wait, func(*snapshot) bool { return n.isAtLevel(level) })
	v := n.coord.View()
	switch {
	case err == nil || errors.Is(err, kverr.ErrClosed):
		return err
	case len(v.Nodes) == 0:
		return fmt.Errorf("%w: this node has not heard of its cluster yet", kverr.ErrNoOwner)
	}
	return kverr.Both(fmt.Errorf("%w: %s needs feature level %d, and the cluster is at level %d; "+
		"a new cluster gets there once all its hosts run, an upgraded one by cluster.SetLevel",
		kverr.ErrInvalid, what, level, v.Level), ctx.Err())
}

// needLevelFor is needLevel for a block of a backup, if older releases cannot read its records.
func (n *Node) needLevelFor(ctx context.Context, block []byte) error {
	if n.hasLevel() {
		return nil
	}
	for len(block) > 0 {
		r, size, err := record.Decode(block)
		if err != nil {
			break // the staging store reports it
		}
		if r.Evictable || record.Hidden(r.Slot, r.Key) {
			return n.needLevel(ctx, "a backup with receipts or evictable entries")
		}
		block = block[size:]
	}
	return nil
}

// NeedLevel is needLevel for calls that package kv puts together.
func (n *Node) NeedLevel(ctx context.Context, what string) error { return n.needLevel(ctx, what) }

// tellLevel reports which feature level this node knows, until the cluster is at that level. The
// coordinator raises the level only when every node has reported that it knows it. tellLevel
// repeats the report once per lease, because a coordinator keeps reports in memory only, and
// another one may lead by now.
func (n *Node) tellLevel(ctx context.Context) error {
	k, ok := n.coord.(cluster.Knower)
	if !ok {
		return nil
	}
	// The coordinator takes reports only from processes that it knows.
	if n.waitState(ctx, func(*snapshot) bool { return n.announced() }) != nil {
		return nil
	}
	every := n.cfg.Lease()
	again := time.NewTimer(every)
	defer again.Stop()
	for n.coord.View().Level < cluster.MaxLevel {
		tctx, cancel := n.cfg.WithTimeout(ctx, every)
		// An error needs no reaction. A leader of an older release refuses the call, and a new
		// leader gets the report next time.
		_ = k.Know(tctx, n.cfg.ID, n.inc, cluster.MaxLevel)
		cancel()
		again.Reset(every)
		select {
		case <-again.C:
		case <-ctx.Done():
			return nil
		}
	}
	return nil
}
