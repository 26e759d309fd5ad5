//go:build heavy

package node

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/node/request"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/replica"
	"github.com/hessonite/kv/transport"
)

// slowPair is two nodes in a bubble, whose link the test makes slow: 1 MB a second, and 100 ms one
// way.
func slowPair(t *testing.T) (*nodePair, func(), *transport.Network) {
	network := transport.NewNetwork()
	g := openPair(t, network.Node("n1"), network.Node("n2"))
	return g, func() {
		network.Rate("n1", "n2", 1_000_000)
		network.Delay("n1", "n2", 100*time.Millisecond)
	}, network
}

// put writes values side by side, as one batch, and fails unless every member in sync has them.
func (g *nodePair) put(values ...[]byte) {
	g.Helper()
	ctx, cancel := context.WithTimeout(g.Context(), time.Hour)
	defer cancel()
	var ops []request.Op
	for i, v := range values {
		ops = append(ops, request.Op{Key: fmt.Appendf(nil, "{k}%d", i), Value: v})
	}
	if _, err := g.primary.Writes.Write(ctx, ops, request.WriteOptions{}); err != nil {
		g.Errorf("write: %v", err)
	}
}

// InStep checks that the replica follows, that it has everything, and that it has never been
// anything else since it had made so many moves.
func (g *nodePair) inStep(moves uint64, version uint64) {
	g.Helper()
	p, r := g.primary.Status(), g.replica.Status()
	if r.Machine.State != replica.Following || r.LSN != p.LSN {
		g.Errorf("the replica is %v at %d of %d", r.Machine.State, r.LSN, p.LSN)
	}
	if r.Transitions != moves {
		g.Errorf("the replica made %d moves", r.Transitions-moves)
	}
	if len(p.Replicas) != 1 || !p.Replicas[0].InSync {
		g.Errorf("the replica is not in sync: %+v", p.Replicas)
	}
	if v := g.coordinator.View().Version; v != version {
		g.Errorf("the view changed %d times", v-version)
	}
}

func batchOf(total, each int) (values [][]byte) {
	for range total / each {
		values = append(values, make([]byte, each))
	}
	return values
}

var largeWrites = []struct {
	name   string
	values [][]byte
	took   time.Duration // at least, on the slow link
}{
	{"batch of 1 MB", batchOf(1_000_000, 1000), time.Second},
	{"12 MB", batchOf(12_000_000, 12_000_000), 12 * time.Second},
	{"64 MiB", batchOf(64<<20, 64<<20), 67 * time.Second},
}

// A replica in step stays so, and counts, while the one record that it is sent takes longer than
// all timeouts.
func TestSlowLinkKeepsAReplicaInStep(t *testing.T) {
	testkit.Slow(t)
	for _, c := range largeWrites {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				g, slow, _ := slowPair(t)
				g.follow()
				time.Sleep(time.Second)
				slow()
				moves, version := g.replica.Status().Transitions, g.coordinator.View().Version
				began := time.Now()
				g.put(c.values...)
				if took := time.Since(began); took < c.took {
					t.Errorf("the write took %v, on a link that needs %v", took, c.took)
				}
				g.put([]byte("small"))
				g.inStep(moves, version)
			})
		})
	}
}

func TestSlowLinkCompletesAFirstSync(t *testing.T) {
	for _, c := range largeWrites {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				g, slow, _ := slowPair(t)
				g.put(c.values...)
				slow()
				ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
				defer cancel()
				if err := g.replica.Operator.Replicate(ctx, "n1", false); err != nil {
					t.Fatal(err)
				}
				if s := g.replica.Status(); s.SyncsFailed != 0 || s.LSN != g.primary.Status().LSN {
					t.Errorf("%d failed syncs, at %d", s.SyncsFailed, s.LSN)
				}
			})
		})
	}
}

// Who receives nothing is taken out after LagTimeout, however much it has to say: readers make it
// send probes all the while.
func TestSilentMemberIsRemovedThoughItProbes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, _, network := slowPair(t)
		g.follow()
		time.Sleep(time.Second)
		network.Partition("n1", "n2")
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		for range 20 {
			g.replica.tasks.Go(func(context.Context) {
				for ctx.Err() == nil {
					rctx, done := context.WithTimeout(ctx, 20*time.Millisecond)
					_ = g.replica.link.WaitFresh(rctx, time.Millisecond)
					done()
					time.Sleep(time.Millisecond)
				}
			})
		}
		began := time.Now()
		g.put([]byte("v"))
		if took := time.Since(began); took < 3*time.Second || took > 7*time.Second {
			t.Errorf("a write waited %v for a member that receives nothing, want LagTimeout", took)
		}
	})
}

// A member in step that is stuck while bytes come in hangs on them for as long as they come, and no
// longer.
func TestStalledMemberIsRemovedInTheMiddleOfARecord(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, slow, network := slowPair(t)
		g.follow()
		time.Sleep(time.Second)
		slow()
		began := time.Now()
		time.AfterFunc(20*time.Second, func() { network.Stall("n1", "n2") })
		g.put(make([]byte, 64<<20))
		if took := time.Since(began); took < 24*time.Second || took > 30*time.Second {
			t.Errorf("the write took %v; bytes came for 20 s", took)
		}
		if m, _ := g.coordinator.View().Groups[g.primary.state.Load().Machine.Group].Member(
			cluster.NodeID("n2")); m.InSync {
			t.Error("a member that receives nothing is in sync")
		}
	})
}

// A forwarded request waits for as long as its context allows, in both directions.
func TestSlowLinkForwardsLargeValues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, slow, _ := slowPair(t)
		g.follow()
		slow()
		moves, version := g.replica.Status().Transitions, g.coordinator.View().Version
		key, value := []byte("k"), make([]byte, 12_000_000)
		if _, err := g.replica.Writes.Write(t.Context(), []request.Op{{Key: key, Value: value}},
			request.WriteOptions{}); err != nil {
			t.Errorf("forwarded write: %v", err)
		}
		it, err := g.replica.Reads.Get(t.Context(), key, nil,
			request.ReadOptions{Linearizable: true})
		if err != nil || len(it.Value) != len(value) {
			t.Errorf("forwarded read: %d bytes, %v", len(it.Value), err)
		}
		g.inStep(moves, version)
	})
}

// What has come of a value is shown as it comes, once, also if it is sent twice.
func TestSlowLinkShowsHowFarASyncIs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, slow, network := slowPair(t)
		const size = 64 << 20
		g.put(make([]byte, size))
		slow()
		done := make(chan error)
		go func() { done <- g.replica.Operator.Replicate(t.Context(), "n1", false) }()
		read := func(after time.Duration, atLeast, atMost int64) {
			t.Helper()
			time.Sleep(after)
			s := g.replica.Status().Sync
			if s.ReadBytes < atLeast || s.ReadBytes > atMost ||
				time.Since(s.LastIO) > 2*time.Second {
				t.Errorf("%d bytes were read, the last %v ago; want %d to %d", s.ReadBytes,
					time.Since(s.LastIO), atLeast, atMost)
			}
		}
		read(30*time.Second, 27e6, 30e6)
		network.Cut("n1", "n2")
		read(10*time.Second, 27e6, 30e6)
		read(40*time.Second, 45e6, 50e6)
		if err := <-done; err != nil {
			t.Fatal(err)
		}
		read(0, size, size+1000)
	})
}

// A replica gets in step though writers are faster than its link: they are slowed down until it is,
// and only until then.
func TestWritersAreSlowedForAReplicaThatChasesTheLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, slow, _ := slowPair(t)
		slow()
		ctx, cancel := context.WithCancel(t.Context())
		written := make(chan struct{})
		go func() {
			defer close(written)
			for i := 0; ctx.Err() == nil; i++ { // a little more than the link takes
				_, _ = g.primary.Writes.Write(ctx, []request.Op{{Key: fmt.Appendf(nil, "{k}%d",
					i%50), Value: make([]byte, 110_000)}}, request.WriteOptions{})
				time.Sleep(100 * time.Millisecond)
			}
		}()
		time.Sleep(10 * time.Second)
		rctx, done := context.WithTimeout(ctx, 2*time.Minute)
		defer done()
		if err := g.replica.Operator.Replicate(rctx, "n1", false); err != nil {
			t.Errorf("%v; the replica is %v", err, g.replica.Status().Machine)
		}
		if rate := g.primary.Status().WriteRate; rate != 0 {
			t.Errorf("writers are still slowed down to %d bytes a second", rate)
		}
		cancel()
		<-written
	})
}

func TestLeasePassesALargeWriteThatIsSlowedDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, _, _ := slowPair(t)
		write := func(op request.Op) (cluster.Version, error) {
			return g.primary.Writes.Write(t.Context(), []request.Op{op}, request.WriteOptions{})
		}
		lease := request.Op{Key: []byte("lease"), TTL: 60_000, Reserved: true}
		version, err := write(lease)
		if err != nil {
			t.Fatal(err)
		}
		g.primary.state.Serving.Load().Term.Throttle(t, 256<<10)
		written := make(chan struct{})
		go func() {
			defer close(written)
			for range 2 {
				_, _ = write(request.Op{Key: []byte("large"), Value: make([]byte, 2<<20)})
			}
		}()
		time.Sleep(time.Second)
		lease.Cond, lease.Version = request.CondVersion, version
		began := time.Now()
		if _, err := write(lease); err != nil || time.Since(began) > 100*time.Millisecond {
			t.Errorf("the renewal took %v, and got %v", time.Since(began), err)
		}
		<-written
	})
}
