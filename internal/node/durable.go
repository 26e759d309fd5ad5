package node

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/feature"
	"github.com/hessonite/kv/internal/kverr"
)

// An engine on disk commits later than Apply returns. This file deals with the consequences. A
// record is acknowledged and shown only once it is committed. Code that builds on the end of the
// store first waits until everything that was applied is committed.

// committing is called by the engine when it begins to commit the log up to an LSN. A primary sends
// these records now, so that all disks work side by side. The commit point still waits for its own.
func (n *Node) committing(lsn cluster.LSN) {
	n.health.disk.Sent(lsn, time.Now())
	if n.lease.SendEarly.Load() {
		n.ring.ShipEarly(lsn)
	}
}

// committed is called by the engine after each transaction, with the LSN that is committed, or with
// the fault that ended all committing.
func (n *Node) committed(lsn cluster.LSN, fault error) {
	if fault != nil {
		n.fault(kverr.Both(kverr.ErrStorage, fault))
		return
	}
	n.health.disk.Arrived(lsn, time.Now())
	n.ring.Ship(lsn)
	if r := n.state.Load().Term; r != nil {
		r.CommittedHere(lsn)
	}
	n.link.BaseAdvanced()
	if a := n.link.Link(); a != nil {
		a.WakeAck()
	}
}

// flush waits until everything that was applied is committed.
func (n *Node) flush(ctx context.Context) error {
	if n.disk == nil {
		return nil
	}
	fctx, cancel := context.WithTimeout(ctx, n.cfg.InstallTimeout)
	defer cancel()
	if err := n.disk.Flush(fctx); err != nil {
		if ctx.Err() != nil { // the caller ran out of time, which is no fault of the disk
			return fmt.Errorf("flush the store: %w", ctx.Err())
		}
		return kverr.Both(kverr.ErrStorage, err)
	}
	n.ring.Ship(n.engine.Base().LSN)
	return nil
}

// flushed is flush, but reports an error as a storage fault.
func (n *Node) flushed() {
	if err := n.flush(n.tasks.Context()); err != nil && n.tasks.Context().Err() == nil {
		n.fault(err)
	}
}

// tellDisk passes on what the store of a member has to know of a view.
func (n *Node) tellDisk(v cluster.View) {
	if n.disk == nil || n.cfg.Standalone {
		return
	}
	if v.Level >= feature.Floor { // until then, the host may have to go back to an older release
		n.disk.AllowChecksums()
	}
	// An older view, as a voter has it while it starts, may list other members.
	if g, ok := v.GroupOf(n.cfg.ID); ok && v.Nodes[n.cfg.ID].Incarnation == n.inc {
		n.disk.SetAlone(!slices.ContainsFunc(g.Members, func(m cluster.Member) bool {
			return m.Node != n.cfg.ID && !m.Joining
		}))
	}
}
