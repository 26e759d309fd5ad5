//go:build heavy

package nodetest

import (
	"context"
	"testing"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/node"
	tc "github.com/hessonite/kv/internal/testing/testcluster"
	"github.com/hessonite/kv/kvtest"
)

const indexPatience = 4 * time.Second // SyncPatience

// indexRig is a group of three whose primary has an index, which a scan has just read.
type indexRig struct {
	*kvtest.Cluster
	t     *testing.T
	index []tc.Index
}

func newIndexRig(t *testing.T, opts ...kvtest.Option) *indexRig {
	index, held := tc.Indexes(3, func(o *kv.Options) { o.SyncPatience = indexPatience })
	r := &indexRig{kvtest.NewGroup(t, 3, append(opts, held)...), t, index}
	index[0].Finish()
	scanPrefix(t, r.Node(0))
	return r
}

func scanPrefix(t *testing.T, n *kv.Node) {
	t.Helper()
	for _, err := range n.Scan(t.Context(), []byte("user:")) {
		tc.Must(t, err)
	}
}

// start runs a command in the background. Its channel gets the time that the command took.
func (r *indexRig) start(do func(context.Context) error) <-chan time.Duration {
	took := make(chan time.Duration, 1)
	go func() {
		began := time.Now()
		if err := do(r.t.Context()); err != nil {
			r.t.Error(err)
		}
		took <- time.Since(began)
	}()
	return took
}

// takes checks that a command took so long, or up to 200 ms longer.
func (r *indexRig) takes(took <-chan time.Duration, want time.Duration) {
	r.t.Helper()
	if got := <-took; got < want || got > want+200*time.Millisecond {
		r.t.Errorf("the command took %v, want %v", got, want)
	}
}

func (r *indexRig) handOver(ctx context.Context) error { return r.Node(0).HandOver(ctx, "n2") }

func (r *indexRig) split(ctx context.Context) error {
	_, err := r.Node(2).Split(ctx, cluster.Shard(0).Slots(), []string{"n2"}) // it is forwarded
	return err
}

func eachPlannedChange(t *testing.T, f func(*indexRig, func(context.Context) error)) {
	for name, do := range map[string]func(*indexRig, context.Context) error{
		"hand-over": (*indexRig).handOver, "split": (*indexRig).split,
	} {
		t.Run(name, func(t *testing.T) {
			kvtest.Bubble(t, func(t *testing.T) {
				r := newIndexRig(t)
				f(r, func(ctx context.Context) error { return do(r, ctx) })
			})
		})
	}
}

func TestPlannedChangeWaitsForTheIndex(t *testing.T) {
	eachPlannedChange(t, func(r *indexRig, do func(context.Context) error) {
		took, key := r.start(do), tc.KeyIn(cluster.Shard(0).Slots())
		for second := range int64(6) { // longer than the timeout
			time.Sleep(time.Second)
			tc.Must(r.t, r.Node(0).Set(tc.Within(r.t, time.Millisecond), key, nil))
			want := kv.IndexStatus{State: kv.IndexBuilding, Done: 100 * second, Total: 1000,
				Percent: float64(10 * second)}
			if got := r.Node(1).Status().Index; got != want {
				r.t.Errorf("the replica's index is %+v, want %+v", got, want)
			}
			if s := r.Node(0).Status(); !s.Replicas[0].IndexAwaited {
				r.t.Errorf("the primary gives no reason for the wait: %+v", s.Replicas)
			}
			r.index[1].Build(100 * (second + 1))
		}
		r.index[1].Finish()
		r.takes(took, 6*time.Second)
	})
}

func TestPlannedChangeGoesOnAtHalfItsTime(t *testing.T) {
	eachPlannedChange(t, func(r *indexRig, do func(context.Context) error) {
		r.takes(r.start(func(context.Context) error { return do(tc.Within(r.t, 2*time.Second)) }),
			time.Second)
	})
}

// A build that finds no room may begin again and again.
func TestPlannedChangeGivesUpOnABuildThatGainsNothing(t *testing.T) {
	eachPlannedChange(t, func(r *indexRig, do func(context.Context) error) {
		r.index[1].Build(500)
		took := r.start(do)
		for second := range int64(5) {
			time.Sleep(time.Second)
			r.index[1].Build(100 * second)
		}
		r.takes(took, indexPatience)
	})
}

func TestHandOverPrefersAReplicaWithAnIndex(t *testing.T) {
	kvtest.Bubble(t, func(t *testing.T) {
		r := newIndexRig(t)
		took := r.start(func(ctx context.Context) error { return r.Node(0).HandOver(ctx, "") })
		time.Sleep(time.Second)
		r.index[2].Finish()
		r.takes(took, time.Second)
		if p := r.Primary(); p != 2 {
			t.Errorf("node %d leads", p)
		}
	})
}

func TestShutdownWaitsForNoIndex(t *testing.T) {
	kvtest.Bubble(t, func(t *testing.T) {
		r := newIndexRig(t)
		waiting := make(chan error)
		go func() { waiting <- r.handOver(t.Context()) }() // nor for a command that does
		time.Sleep(time.Second)
		r.takes(r.start(r.Node(0).Shutdown), 0)
		if err := <-waiting; err == nil {
			t.Error("a closed node has handed over")
		}
	})
}

func TestNoWaitForAnIndexThatThePrimaryLacks(t *testing.T) {
	kvtest.Bubble(t, func(t *testing.T) {
		r := newIndexRig(t)
		r.index[0].Build(1)
		r.takes(r.start(r.handOver), 0)
	})
}

// starved is a coordinator that reports a scheduling delay.
type starved struct {
	cluster.Coordinator
	cluster.Keeper
}

func (starved) Delays() cluster.Delays { return cluster.Delays{Own: node.StarvedFrom} }

func TestStarvedPrimaryWaitsForNoIndex(t *testing.T) {
	kvtest.Bubble(t, func(t *testing.T) {
		index, held := tc.Indexes(2, func(o *kv.Options) {
			o.Coordinator = starved{o.Coordinator, o.Coordinator.(cluster.Keeper)}
		})
		index[0].Finish()
		index[1].Build(1)
		r := &indexRig{kvtest.NewGroup(t, 2, held), t, index}
		r.takes(r.start(r.handOver), 0)
	})
}

// Only a scan makes replicas keep their indexes. An index that a primary merely has does not, be it
// on disk or from its time as a replica.
func TestIndexesAreKeptOnlyAfterAScan(t *testing.T) {
	kvtest.Bubble(t, func(t *testing.T) {
		index, held := tc.Indexes(2, func(o *kv.Options) { o.LinkTimeout = time.Minute })
		c := kvtest.NewGroup(t, 2, held, kvtest.WithCoordinator(cluster.WithLease(time.Minute)))
		keptDuring := func(d time.Duration) bool {
			time.Sleep(d)
			return index[0].Keeps.Swap(0)+index[1].Keeps.Swap(0) > 0
		}
		index[0].Finish()
		if keptDuring(20*time.Second) || c.Node(0).Status().Replicas[0].IndexAwaited {
			t.Error("an index is kept or awaited before any scan")
		}
		scanPrefix(t, c.Node(0))
		index[1].Finish()
		keptDuring(9 * time.Minute)
		if !keptDuring(20 * time.Second) {
			t.Error("no index is kept nine minutes after a scan")
		}
		keptDuring(time.Minute)
		for i := range 2 {
			if keptDuring(20 * time.Second) {
				t.Errorf("an index is kept ten minutes after the scan, and %d hand-overs", i)
			}
			tc.Must(t, c.Node(i).HandOver(t.Context(), ""))
		}
	})
}
