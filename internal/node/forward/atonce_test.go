//go:build heavy

package forward_test

import (
	"cmp"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/clock"
	"github.com/hessonite/kv/internal/codec"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/forward"
	"github.com/hessonite/kv/internal/node/request"
	"github.com/hessonite/kv/internal/node/wire"
	"github.com/hessonite/kv/internal/testing/testnode"
	"github.com/hessonite/kv/transport"
)

// forwarded returns the request for a write that another node has forwarded.
func forwarded(local bool, ops ...request.Op) transport.Frame {
	return transport.Frame{
		Head: testnode.Encoded(func(e *codec.Encoder) {
			e.U8(uint8(forward.Write))
			e.U64(0)
			e.U64(0)
			e.U64(7)
		}),
		Body: testnode.Encoded(func(e *codec.Encoder) {
			e.Bool(local)
			e.U8(1)
			request.PutOps(e, ops)
		}),
	}
}

// outcomeOf returns what the answer to a write says.
func outcomeOf(f transport.Frame) (v cluster.Version, err error) {
	d := &codec.Decoder{B: f.Body}
	if !d.Bool() {
		err = wire.ReadError(d)
	}
	v = wire.ReadVersion(d)
	return v, cmp.Or(d.End(), err)
}

// In each case the write is in the log exactly once, or not at all until a worker takes it.
func TestWritesAtOnce(t *testing.T) {
	set := request.Op{Kind: request.OpSet, Key: []byte("k"), Value: []byte("v")}
	ifAbsent := request.Op{Kind: request.OpSet, Cond: request.CondAbsent, Key: set.Key}
	type setUp func(n *testnode.Node, c *clock.Skewed)
	replica := func(n *testnode.Node, _ *clock.Skewed) {
		n.State.Serving.Load().Term.Require(cluster.MemberID{Node: "n2"}, time.Now())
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
			func(n *testnode.Node, _ *clock.Skewed) { n.Config.MinInSync = 2 }, false, 0},
		{"writers are slowed down", forwarded(false, set),
			func(n *testnode.Node, _ *clock.Skewed) {
				n.State.Serving.Load().Term.Throttle(nil, 1)
			}, false, 0},
		{"the lease is over", forwarded(false, set),
			func(_ *testnode.Node, c *clock.Skewed) { c.Jump(time.Hour) }, false, 1},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n, c := testnode.LonePrimary(t)
				if tt.setUp != nil {
					tt.setUp(n, c)
				}
				before := n.Log.Last()
				answer, ok, later := forward.TryAtOnce(t.Context(), n.Peers, tt.request)
				var want error
				if later {
					want = kverr.ErrUnconfirmed
				}
				if got := n.Log.Last() - before; ok != tt.answered || got != tt.entries {
					t.Fatalf("answered: %v, with %d entries in the log", ok, got)
				}
				v, err := outcomeOf(answer)
				if tt.entries > 0 && (!errors.Is(err, want) || v.LSN() != n.Log.Last()) {
					t.Errorf("the answer is %v, %v; want LSN %d, %v", v, err, n.Log.Last(), want)
				}
			})
		})
	}
}
