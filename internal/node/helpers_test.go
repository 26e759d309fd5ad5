//go:build heavy

package node

import (
	"bytes"
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/clock"
	"github.com/hessonite/kv/internal/node/config"
	"github.com/hessonite/kv/internal/node/insync"
	"github.com/hessonite/kv/internal/node/lease"
	"github.com/hessonite/kv/internal/node/replog"
	"github.com/hessonite/kv/internal/node/sender"
	"github.com/hessonite/kv/internal/node/state"
	"github.com/hessonite/kv/internal/node/uplink"
	"github.com/hessonite/kv/internal/storage/record"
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
	n := &Node{cfg: &config.Config{ID: "n1", Keeper: shortLease{}, Clock: clock.New(),
		Timing: config.Timing{Patience: 1}}, log: hclog.NewNullLogger(),
		tasks: wait.NewTasks(),
		coord: &fleeting{views: []cluster.View{{}}}}
	n.Operator = newOperator(n)
	n.cfg.Coordinator = n.coord
	n.state = state.New(n.cfg)
	n.link = uplink.New(n.cfg, n.state)
	n.lease = lease.New(lease.Env{Config: n.cfg, State: n.state, Tasks: n.tasks})
	n.sender = sender.New(sender.Env{Config: n.cfg, State: n.state, Tasks: n.tasks})
	n.state.Store(&state.Snapshot{Machine: replica.Machine{State: replica.Unassigned}})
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

func mid(name string) cluster.MemberID {
	return cluster.MemberID{Node: cluster.NodeID(name),
		Store: cluster.StoreID{name[0], name[len(name)-1]}}
}

var (
	mP     = mid("P")
	epoch0 = time.Unix(1000, 0)
)

// groupOf is a group at a version whose in-sync set is P and the others.
func groupOf(version uint64, others ...cluster.MemberID) cluster.Group {
	g := cluster.Group{ID: cluster.GroupID{1}, Version: version, Epoch: testEpoch, First: 1,
		Primary: mP,
		Members: []cluster.Member{{MemberID: mP, InSync: true}}}
	for _, m := range others {
		g.Members = append(g.Members, cluster.Member{MemberID: m, InSync: true})
	}
	return g
}

// waiting starts a wait and returns its result; it has begun to wait, or has ended, when waiting
// returns. In a bubble.
func waiting(ctx context.Context, g *insync.Term, lsn cluster.LSN) <-chan error {
	out := make(chan error, 1)
	go func() { out <- g.Wait(ctx, lsn) }()
	synctest.Wait()
	return out
}

func isWaiting(t testing.TB, c <-chan error) {
	t.Helper()
	synctest.Wait()
	select {
	case err := <-c:
		t.Fatalf("it ended: %v", err)
	default:
	}
}
