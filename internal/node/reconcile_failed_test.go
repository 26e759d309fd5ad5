//go:build heavy

package node

import (
	"context"
	"testing"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/node/insync"
	"github.com/hessonite/kv/internal/node/receiver"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/replica"
)

type flushingDisk struct {
	fakeDisk
	err error
}

func (d *flushingDisk) Flush(context.Context) error { return d.err }

func failedInAFailover(disk *flushingDisk) (*driver, cluster.View) {
	n, gid := bareNode(), cluster.GroupID{1}
	n.engine, n.disk, n.ring = disk, disk, openRing(1<<20, 0, 1)
	n.receiver, n.drv = &receiver.Receiver{}, newDriver(n)
	n.state.Identity.Store(&mP)
	n.drv.m = replica.Machine{State: replica.Failed, Group: gid, Epoch: 2} // was Sealed
	return n.drv, cluster.View{Version: 5, Groups: map[cluster.GroupID]cluster.Group{gid: {
		ID: gid, Epoch: 1, Members: []cluster.Member{{MemberID: mP, InSync: true}},
		Transition: cluster.Transition{Kind: cluster.Failover, ID: cluster.NewTransitionID()}}}}
}

// The loop of driver.run, with sealIfAsked for reconcile. It must come to rest.
func TestFailedDriverComesToRest(t *testing.T) {
	d, v := failedInAFailover(&flushingDisk{err: storage.ErrDisk})
	for range 10000 {
		d.sealIfAsked(v)
		q, ok := d.next()
		if !ok {
			return
		}
		d.take(q)
	}
	t.Fatal("the driver has posted itself 10000 events, and goes on")
}

// The engine was swapped and ends at 0. The event Reopened has not been taken yet.
func TestFailedNodeGivesNoSeal(t *testing.T) {
	disk := &flushingDisk{}
	d, v := failedInAFailover(disk)
	d.n.led.Store(&insync.Term{})
	mustAppend(t, d.n.ring, rec("k", 1))
	d.n.ring.Ship(1)
	d.sealIfAsked(v)
	if s := d.seal; !s.Transition.IsZero() && (s.LSN > disk.lsn || !s.Restarted) {
		t.Fatalf("a store that ends at %d seals with %+v", disk.lsn, s)
	}
}
