//go:build heavy

package scenario

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"sync"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/testing/testcluster"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvtest"
	"github.com/hessonite/kv/replica"
)

// storySteps are the steps of an attempt at which the primary dies, in order. It dies when the step
// is reached for the nth time.
var storySteps = []struct {
	name, step string
	nth        int
}{
	{"before dial", "dial", 1},
	{"after dial", "dialled", 1},
	{"after handshake", "answered", 1},
	{"first block", "block", 1},
	{"middle", "block", 40},
	{"after last block", "received", onceAStream},
	{"before catch-up", "log", 1},
	{"in catch-up", "entries", 1},
	{"before the switch", "caughtup", 1},
	{"in the switch", "install", 1},
	{"after the switch", "installed", 1},
}

// onceAStream stands for the number of streams. That depends on the number of processors, which may
// be another one in a bubble.
const onceAStream = -1

// stage is where the story is played. It has a primary, a replica, and the two ways for the primary
// to die.
type stage struct {
	p, r        *kv.Node
	coordinator cluster.Coordinator
	kill        func() // its connections break, and no node is told
	silence     func() // its connections stay, but carry nothing more
}

// TestReplicaLeavesRecoveryWhenPrimaryDies: the primary dies at each step of an attach. Every time
// the node leaves recovery, and can then be given slots, written and read.
func TestReplicaLeavesRecoveryWhenPrimaryDies(t *testing.T) {
	each := func(kind string, atOnce int, story func(*testing.T, string, int, bool)) {
		var runs errgroup.Group
		runs.SetLimit(atOnce)
		for _, s := range storySteps {
			for _, way := range []string{"closes", "goes silent"} {
				runs.Go(func() error {
					t.Run(fmt.Sprintf("%s/%s/%s", kind, s.name, way), func(t *testing.T) {
						story(t, s.step, s.nth, way == "goes silent")
					})
					return nil
				})
			}
		}
		_ = runs.Wait()
	}
	each("in process", 1, func(t *testing.T, step string, nth int, silent bool) {
		bubble(t, func(t *testing.T) { storyInProcess(t, step, nth, silent) })
	})
	// These mostly wait for deadlines, in real time. Under the race detector, many at once would
	// keep each other starved.
	each("TCP", testkit.BySize(12, 4, 4), storyOverTCP)
}

// trigger stops the replica when it reaches a step for the nth time since the trigger was armed.
type trigger struct {
	step string
	gate *testcluster.Gate

	mu    sync.Mutex
	armed bool
	left  int
}

func newTrigger(step string, nth int) *trigger {
	if nth == onceAStream {
		nth = min(max(runtime.GOMAXPROCS(0)/2, 1), 2)
	}
	return &trigger{step: step, left: nth, gate: newGate()}
}

func (g *trigger) arm() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.armed = true
}

func (g *trigger) pass(step string) error {
	g.mu.Lock()
	hit := g.armed && step == g.step
	if hit {
		g.left--
		hit = g.left == 0
	}
	g.mu.Unlock()
	if hit {
		g.gate.Pass()
	}
	return nil
}

func storyInProcess(t *testing.T, step string, nth int, silent bool) {
	g := newTrigger(step, nth)
	c := newCluster(t, 2, kvtest.WithOptions(func(i int, o *kv.Options) {
		o.SyncPatience = 5 * time.Second
		if i == 1 {
			testcluster.SetStep(o, g.pass)
		}
	}))
	play(t, g, silent, stage{
		p: c.Node(0), r: c.Node(1), coordinator: c.Coordinator,
		kill: func() { c.Kill(0) },
		silence: func() {
			c.CutCoordinator(0, true)
			c.Network.Hang(cluster.NodeID(kvtest.ID(0)), cluster.NodeID(kvtest.ID(1)))
		},
	})
}

// writeUntil gives a replica something to catch up with, however late its sync begins.
func writeUntil(ctx context.Context, p *kv.Node, reached <-chan struct{}) {
	for i := 0; ; i = (i + 1) % 1000 {
		// A busy machine may cost the primary its lease for a moment, so errors do not count.
		_ = p.Set(ctx, key("new", i), value("again", i, 100), kv.AckLocal())
		select {
		case <-time.After(time.Millisecond):
		case <-reached:
			return
		case <-ctx.Done():
			return
		}
	}
}

// play plays the story on a stage.
func play(t *testing.T, g *trigger, silent bool, c stage) {
	p, r, step := c.p, c.r, g.step
	// The replica has earlier data, in slots that it has released.
	ctx := within(t, 10*time.Minute)
	_, err := r.AssignSlots(ctx, cluster.AllSlots())
	must(t, err)
	fill(t, r, "earlier", 100, 32)
	must(t, r.ReleaseSlots(ctx, cluster.AllSlots()))
	must(t, r.Detach(ctx))
	before := dump(t, r)
	if len(before) != 100 {
		t.Fatalf("%d entries of earlier data, want 100", len(before))
	}

	_, err = p.AssignSlots(ctx, cluster.AllSlots())
	must(t, err)
	fill(t, p, "new", 2000, 100)
	g.arm()
	result := make(chan error, 1)
	replicate := func() { result <- r.Replicate(ctx, kvtest.ID(0)) }
	go replicate()
	var writer sync.WaitGroup
	if step == "entries" {
		writer.Go(func() { writeUntil(ctx, p, g.gate.Reached) })
	}
	for pending, reached := result, false; !reached; {
		select {
		case <-g.gate.Reached:
			reached = true
		case <-ctx.Done():
			t.Fatalf("the replica never reached %q: %+v", step, r.Status())
		case err := <-pending:
			// The replica has caught up. The step comes next, or has come already.
			if err == nil && (step == "installed" || step == "entries") {
				result <- nil
				pending = nil
				continue
			}
			// In real time a node has little patience, and a busy machine may need more. The
			// operator tries again.
			if err == nil || r.Status().State != replica.Unassigned {
				t.Fatalf("Replicate ended before %q: %v; %+v", step, err, r.Status())
			}
			go replicate()
		}
	}
	if silent {
		c.silence()
	} else {
		c.kill()
	}
	close(g.gate.Open)
	err = <-result
	writer.Wait()

	switch s := r.Status(); {
	case err == nil || errors.Is(err, kv.ErrUnconfirmed):
		// The replica had caught up before the primary died, and was perhaps confirmed as in sync.
		// So it is a replica with a base, and is not recovering.
		if !slices.Contains([]string{"log", "entries", "caughtup", "install", "installed"}, step) {
			t.Fatalf("the primary died at %q, and Replicate says %v", step, err)
		}
		must(t, r.Wait(ctx, func(s kv.Status) bool { return s.State == replica.Stale }))
		if n := r.Status().Keys; n != 2000 {
			t.Fatalf("%d keys after the switch, want 2000", n)
		}
		res, err := r.Failover(ctx, kv.FailoverOptions{Force: true})
		must(t, err)
		if !res.Lost && step != "installed" {
			t.Logf("forced: %+v", res)
		}
	default:
		if s.State != replica.Unassigned {
			t.Fatalf("%v after Replicate failed with %v", s.State, err)
		}
		if got := dump(t, r); len(got) != len(before) {
			t.Fatalf("%d entries of earlier data left of %d", len(got), len(before))
		}
		// Once the primary is known to be dead, its slots are free.
		if silent {
			c.kill()
		}
		forget(t, r, kvtest.ID(0))
		_, err = r.AssignSlots(ctx, cluster.AllSlots())
		must(t, err)
	}
	must(t, r.Set(ctx, []byte("after"), []byte("all")))
	v, err := r.Get(ctx, []byte("after"), kv.Linearizable())
	must(t, err)
	if string(v) != "all" {
		t.Fatalf("got %q, want the value that was written after the promotion", v)
	}
	if s := r.Status(); s.State != replica.Primary || !s.CanRead || !s.CanWrite || s.State.Info().Recovering {
		t.Fatalf("after the promotion the node should serve, and not be recovering: %+v", s)
	}
}
