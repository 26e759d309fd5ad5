package node

import (
	"bytes"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/node/config"
	"github.com/hessonite/kv/internal/node/replog"
	"github.com/hessonite/kv/internal/record"
	"github.com/hessonite/kv/internal/wait"
	"github.com/hessonite/kv/replica"
)

const testEpoch = 3

// rec is a record of a key with a value of size bytes that depends on the key.
func rec(key string, size int) record.Record {
	return record.Record{Slot: cluster.KeySlot([]byte(key)), Key: []byte(key),
		Value: bytes.Repeat([]byte{key[len(key)-1]}, size)}
}

func mustAppend(t testing.TB, r *replog.Log, recs ...record.Record) cluster.LSN {
	t.Helper()
	lsn, err := r.Append(testEpoch, recs)
	if err != nil {
		t.Fatal(err)
	}
	return lsn
}

func openRing(limit int64, end, first cluster.LSN) *replog.Log {
	r := replog.New(limit, end, false)
	r.OpenGate(testEpoch, first)
	return r
}

// bareNode is a node that serves nothing and runs nothing.
func bareNode() *Node {
	n := &Node{cfg: &config.Config{ID: "n1", Keeper: shortLease{}, Timing: config.Timing{Patience: 1}}, log: hclog.NewNullLogger(),
		tasks: wait.NewTasks(),
		coord: &fleeting{views: []cluster.View{{}}}}
	n.cfg.Coordinator = n.coord
	n.lease = &leaseHolder{n: n, keeper: shortLease{}}
	n.state.Store(&snapshot{machine: replica.Machine{State: replica.Unassigned}})
	n.routes.Store(newRoutes(cluster.View{}))
	return n
}

// shortLease is a keeper whose leases are over at once, so that nobody waits for one.
type shortLease struct{ cluster.Keeper }

func (shortLease) Lease() time.Duration { return time.Microsecond }

// on gives a bare node a coordinator, and the default time for which requests wait.
func (n *Node) on(c cluster.Coordinator) *Node {
	n.coord, n.cfg.Coordinator, n.cfg.Patience = c, c, 0
	n.cfg.Keeper, _ = c.(cluster.Keeper)
	return n
}
