package serve

import (
	"errors"
	"testing"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/clock"
	"github.com/hessonite/kv/internal/codec"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/request"
	"github.com/hessonite/kv/internal/node/wire"
	"github.com/hessonite/kv/internal/storage/memory"
	"github.com/hessonite/kv/internal/testing/synctest"
	"github.com/hessonite/kv/internal/wait"
	"github.com/hessonite/kv/transport"
)

// forwarded returns the request for a write that another node has forwarded.
func forwarded(local bool, ops ...request.Op) transport.Frame {
	return frame(encoded(func(e *codec.Encoder) {
		e.U8(uint8(reqWrite))
		e.U64(0)
		e.U64(0)
		e.U64(7)
	}),
		encoded(func(e *codec.Encoder) { e.Bool(local); e.U8(1); request.PutOps(e, ops) }))
}

// outcomeOf returns what the answer to a write says.
func outcomeOf(f transport.Frame) (cluster.Version, error) {
	a := answered{Decoder: codec.Decoder{B: f.Body}}
	if a.Bool() {
		return a.written(nil, nil)
	}
	return a.written(wire.ReadError(&a.Decoder), nil)
}

// In each case the write is in the log exactly once, or not at all until a worker takes it.
func TestWritesAtOnce(t *testing.T) {
	set := request.Op{Kind: request.OpSet, Key: []byte("k"), Value: []byte("v")}
	ifAbsent := request.Op{Kind: request.OpSet, Cond: request.CondAbsent, Key: set.Key}
	type setUp func(n *testNode, c *clock.Skewed)
	replica := func(n *testNode, _ *clock.Skewed) {
		n.state.Serving.Load().Term.Require(cluster.MemberID{Node: "n2"}, time.Now())
	}
	for _, tt := range []struct {
		name     string
		request  transport.Frame
		setUp    setUp
		answered bool
		entries  cluster.LSN
	}{
		{"plain", forwarded(false, set), nil, true, 1},
		{"AckLocal beside a replica", forwarded(true, set), replica, true, 1},
		{"for a replica to acknowledge", forwarded(false, set), replica, false, 0},
		{"a condition", forwarded(false, ifAbsent), nil, false, 0},
		{"a batch", forwarded(false, set, set), nil, false, 0},
		{"an empty key", forwarded(false, request.Op{Kind: request.OpSet}), nil, false, 0},
		{"too few replicas", forwarded(false, set),
			func(n *testNode, _ *clock.Skewed) { n.cfg.MinInSync = 2 }, false, 0},
		{"writers are slowed down", forwarded(false, set),
			func(n *testNode, _ *clock.Skewed) {
				n.state.Serving.Load().Term.Throttle(nil, 1)
			}, false, 0},
		{"the lease is over", forwarded(false, set),
			func(_ *testNode, c *clock.Skewed) { c.Jump(time.Hour) }, false, 1},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n, c := lonePrimary(t)
				if tt.setUp != nil {
					tt.setUp(n, c)
				}
				before := n.ring.Last()
				answer, j, ok := (&atOnce{srv: n.Server}).try(t.Context(), tt.request)
				var want error
				if j.appended != nil {
					answer, _ = n.answerRequest(wait.NewTimeouts(t.Context()), j)
					want = kverr.ErrUnconfirmed
				}
				if got := n.ring.Last() - before; ok != tt.answered || got != tt.entries {
					t.Fatalf("answered: %v, with %d entries in the log", ok, got)
				}
				v, err := outcomeOf(answer)
				if tt.entries > 0 && (!errors.Is(err, want) || v.LSN() != n.ring.Last()) {
					t.Errorf("the answer is %v, %v; want LSN %d, %v", v, err, n.ring.Last(), want)
				}
			})
		})
	}
}

// lonePrimary opens a primary that has taken one write, and returns it with its clock.
func lonePrimary(t *testing.T) (*testNode, *clock.Skewed) {
	coordinator, c := cluster.NewMemory(), clock.NewSkewed(clock.New(), 1)
	t.Cleanup(func() { coordinator.Close() })
	n := openAlone(t, memory.New(memory.Options{}), coordinator, c)
	t.Cleanup(func() { n.Close() })
	if err := n.Assign(t.Context(), cluster.AllSlots()); err != nil {
		t.Fatal(err)
	}
	if _, err := n.Write(t.Context(), []request.Op{{Key: []byte("first")}},
		request.WriteOptions{}); err != nil {
		t.Fatal(err)
	}
	synctest.Wait() // no heartbeat is under way
	return n, c
}
