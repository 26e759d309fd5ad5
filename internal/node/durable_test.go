//go:build heavy

package node

import (
	"testing"
	"testing/synctest"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/node/insync"
	"github.com/hessonite/kv/internal/node/state"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/replica"
)

// fakeDisk is an engine of which a test says how far it has committed.
type fakeDisk struct {
	storage.Durable
	lsn cluster.LSN
}

func (d *fakeDisk) Base() storage.Base { return storage.Base{LSN: d.lsn} }

// The first writers of a term find it before the state that names it is published. What is
// committed in between counts: nobody may come after them whose commit would wake them.
func TestCommitBeforeTheReignIsPublished(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := &fakeDisk{}
		c := cluster.NewMemory()
		defer c.Close()
		n := bareNode().on(c)
		n.engine, n.disk, n.ring = disk, disk, openRing(1<<20, 0, 1)
		n.health = newHealthWatch(n)
		n.state.Identity.Store(&mP)
		n.state.Store(&state.Snapshot{Machine: replica.Machine{State: replica.Primary}})
		d := &driver{n: n, m: replica.Machine{State: replica.Primary},
			term: insync.NewTerm(groupOf(1), mP, n.ring, true, epoch0)}
		mustAppend(t, n.ring, rec("k", 1))
		wrote := waiting(t.Context(), d.term, 1)
		disk.lsn = 1
		n.committed(1, nil)
		isWaiting(t, wrote)
		d.publish(nil)
		if err := <-wrote; err != nil {
			t.Fatal(err)
		}
	})
}
