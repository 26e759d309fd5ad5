//go:build heavy

package kvlock

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/kvtest"
	"github.com/hessonite/kv/transport"
)

const (
	name    = "jobs"
	ttl     = 10 * time.Second
	latency = time.Millisecond
	atOnce  = 40 * latency // some round trips, in virtual time
)

// The nodes of inCluster. Node 2 is another replica.
const (
	primary  = 0
	follower = 1
	outsider = 3 // in no group
)

var places = map[string]int{"primary": primary, "replica": follower, "outsider": outsider}

// inCluster runs f in virtual time, with a group of three and a node that only forwards.
func inCluster(t *testing.T, f func(t *testing.T, c *kvtest.Cluster)) {
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.NewCluster(t, 4, kvtest.WithCoordinator(cluster.WithAutoFailover(true)),
			kvtest.WithNetwork(transport.NewNetwork(transport.WithLatency(latency))))
		for i := range outsider {
			is(t, c.Node(i).Join(within(t, time.Minute), "main"), nil)
		}
		time.Sleep(2 * time.Second) // the feature level rises
		f(t, c)
	})
}

// everywhere runs f with the index of each kind of node, in a cluster of its own.
func everywhere(t *testing.T, f func(t *testing.T, c *kvtest.Cluster, i int)) {
	for place, i := range places {
		t.Run(place, func(t *testing.T) {
			inCluster(t, func(t *testing.T, c *kvtest.Cluster) { f(t, c, i) })
		})
	}
}

// alone runs f in virtual time, with a standalone node.
func alone(t *testing.T, f func(t *testing.T, n *kv.Node)) {
	synctest.Test(t, func(t *testing.T) {
		n, err := kv.Open(t.Context(), kv.Options{})
		is(t, err, nil)
		t.Cleanup(func() { _ = n.Close() })
		f(t, n)
	})
}

func id(i int) cluster.NodeID { return cluster.NodeID(kvtest.ID(i)) }

func within(t *testing.T, d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), d)
	t.Cleanup(cancel)
	return ctx
}

func is(t testing.TB, got, want error) {
	t.Helper()
	if !errors.Is(got, want) {
		t.Fatalf("got the error %v, want %v", got, want)
	}
}

func tookAtMost(t *testing.T, since time.Time, limit time.Duration) {
	t.Helper()
	took := time.Since(since)
	t.Logf("%v of virtual time", took)
	if took > limit {
		t.Fatalf("want at most %v", limit)
	}
}

func acquire(t *testing.T, n *kv.Node) *Lock {
	t.Helper()
	l, err := Acquire(within(t, time.Minute), n, name, ttl)
	is(t, err, nil)
	return l
}

func seek(t *testing.T, n *kv.Node) *seeker {
	t.Helper()
	s, err := newSeeker(n, name, ttl)
	is(t, err, nil)
	return s
}

func isFree(t *testing.T, n *kv.Node) {
	t.Helper()
	_, err := n.Get(t.Context(), seek(t, n).keys.lock, kv.Linearizable())
	is(t, err, kv.ErrNotFound)
}

func writeGuarded(ctx context.Context, n *kv.Node, l *Lock) error {
	var b kv.Batch
	l.Guard(&b)
	b.Set([]byte("{jobs}next"), []byte("1"))
	_, err := n.Write(ctx, &b)
	return err
}

// expire does to a lock what a primary does whose wall clock jumps ahead.
func expire(t *testing.T, l *Lock) {
	t.Helper()
	is(t, l.claim.node.Delete(t.Context(), l.claim.keys.lock), nil)
}
