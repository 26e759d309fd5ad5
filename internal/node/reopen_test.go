//go:build heavy

package node

import (
	"context"
	"testing"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/node/insync"
	"github.com/hessonite/kv/internal/node/receiver"
	"github.com/hessonite/kv/internal/wait"
)

// reopenedDisk has lost the last record that its node has appended, and its identity.
type reopenedDisk struct{ fakeDisk }

func (*reopenedDisk) StoreID() cluster.StoreID    { return cluster.StoreID{7} }
func (*reopenedDisk) Fault() error                { return nil }
func (*reopenedDisk) Flush(context.Context) error { return nil }

func TestReopenedNodeSealsAsRestarted(t *testing.T) {
	disk, n := &reopenedDisk{}, bareNode()
	n.engine, n.disk, n.ring = disk, disk, openRing(1<<20, 0, 1)
	n.drv, n.receiver, n.tasks = &driver{n: n}, &receiver.Receiver{}, wait.NewTasks()
	defer n.tasks.Cancel()
	n.led.Store(&insync.Term{})
	n.receiver.Counts.Done.Add(1)
	mustAppend(t, n.ring, rec("k", 1))

	n.drv.startAnew()
	id := cluster.NewTransitionID()
	if s := n.sealAt(id); !s.Restarted || s.LSN != 0 || n.state.Member().Store != disk.StoreID() {
		t.Errorf("%v gives the seal %+v", n.state.Member(), s)
	}
	if n.receiver.Counts.Done.Add(1); n.sealAt(id).Restarted {
		t.Error("a node that has caught up again counts as restarted")
	}
}
