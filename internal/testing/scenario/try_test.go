//go:build heavy

package scenario

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/testing/testcluster"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvtest"
	"github.com/hessonite/kv/transport"
)

// doubtedWrite sends a write through a node of a quartet, and replaces the primary n1 while the
// write waits there. arrives tells whether the replicas have it by then. rival runs at the next
// primary before the write is repeated.
func doubtedWrite(
	t *testing.T, c *kvtest.Cluster, through int, arrives bool,
	write func(context.Context, *kv.Node) error, rival func(*kv.Node),
) error {
	var held atomic.Bool
	held.Store(true)
	c.Network.Intercept(func(from, to cluster.NodeID, p transport.Protocol,
		_ *transport.Frame) transport.Verdict {
		if held.Load() && (p == "replicate" && (to == "n1" || from == "n1" && !arrives) ||
			p == "request" && from != "n1" && to != "n1") {
			return transport.Break
		}
		return transport.Pass
	})
	c.CutCoordinator(0, true)
	ctx, done := within(t, time.Minute), make(chan error, 1)
	go func() { done <- write(ctx, c.Node(through)) }()
	next := 0
	for next == 0 {
		time.Sleep(10 * time.Millisecond)
		for i := 1; i < 3; i++ {
			if c.Node(i).Status().CanWrite {
				next = i
			}
		}
	}
	if through != 0 {
		c.Kill(0)
	}
	rival(c.Node(next))
	held.Store(false)
	c.CutCoordinator(0, false)
	return <-done
}

// The rival's write comes between the two tries. So a second execution would undo it, or conflict
// with it.
func TestWritesOutlastAFailover(t *testing.T) {
	testkit.Slow(t)
	k, mine := []byte("k"), []byte("mine")
	for name, test := range map[string]struct {
		write func(context.Context, *kv.Node) error
		err   error  // if it comes after the rival's write
		value string // likewise
	}{
		"Set": {func(ctx context.Context, n *kv.Node) error {
			return n.Set(ctx, k, mine)
		}, nil, "mine"},
		"Delete": {func(ctx context.Context, n *kv.Node) error {
			return n.Delete(ctx, k)
		}, nil, ""},
		"CompareAndSet": {func(ctx context.Context, n *kv.Node) error {
			return n.CompareAndSet(ctx, k, []byte("v"), mine)
		}, kv.ErrConflict, "7"},
		"Write": {func(ctx context.Context, n *kv.Node) error {
			var b kv.Batch
			b.Set(k, mine)
			b.Set([]byte("another slot"), make([]byte, 2000))
			_, err := n.Write(ctx, &b)
			return err
		}, nil, "mine"},
	} {
		for _, through := range []int{0, 3} {
			for _, arrives := range []bool{true, false} {
				t.Run(fmt.Sprint(name, " through ", through, " arrives ", arrives),
					func(t *testing.T) {
						bubble(t, func(t *testing.T) {
							c := quartet(t)
							err := doubtedWrite(t, c, through, arrives, test.write,
								func(n *kv.Node) {
									must(t, n.Set(t.Context(), k, []byte("7")))
								})
							wantErr, want := test.err, test.value
							if arrives {
								wantErr, want = nil, "7"
							}
							got, _ := c.Node(3).Get(t.Context(), k, kv.Linearizable())
							if !errors.Is(err, wantErr) || errors.Is(err, kv.ErrUnconfirmed) ||
								string(got) != want {
								t.Errorf("got %v and %q, want %v and %q", err, got, wantErr, want)
							}
						})
					})
			}
		}
	}
}

// The log of the next primary has lost the entry, so that primary must not guess.
func TestWriteThatHasLeftTheLogStaysUnconfirmed(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c, k := quartet(t), []byte("count")
		add := func(ctx context.Context, n *kv.Node) error {
			var b kv.Batch
			b.Add(k, 1)
			_, err := n.Write(ctx, &b)
			return err
		}
		err := doubtedWrite(t, c, 3, true, add, func(n *kv.Node) { fill(t, n, "more", 20, 1<<20) })
		got, _ := c.Node(3).Get(t.Context(), k, kv.Linearizable())
		if !errors.Is(err, kv.ErrUnconfirmed) || string(got) != "1" {
			t.Errorf("got %v and %q, want ErrUnconfirmed and 1", err, got)
		}
	})
}

// A node that has not written for a long time knows an old position, which no log holds any more.
func TestWriteAfterALongPauseOutlastsAFailover(t *testing.T) {
	testkit.Slow(t)
	for through := 1; through < 4; through++ {
		bubble(t, func(t *testing.T) {
			c := quartet(t)
			must(t, c.Node(through).Set(t.Context(), []byte("k"), nil))
			fill(t, c.Node(0), "more", 20, 1<<20)
			time.Sleep(time.Second)
			hang(c, 0)
			must(t, c.Node(through).Set(within(t, time.Minute), []byte("k"), nil))
		})
	}
}

// The primary is the same for both tries, and the second one gets the sum of the first.
func TestAddOutlastsABrokenConnection(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var answers atomic.Int64
		c := testcluster.NewGroup(t, 2)
		c.Network.Intercept(func(from, _ cluster.NodeID, p transport.Protocol,
			_ *transport.Frame) transport.Verdict {
			if p == "request" && from == "n1" && answers.Add(1)%3 != 0 {
				return transport.Break
			}
			return transport.Pass
		})
		for i := range int64(3) {
			addOne(t, c.Node(1), i+1)
		}
	})
}

// A try that has lost its answer may still arrive, so no later write may replace its receipt.
func TestReceiptOfALostTryIsNotReplaced(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var lose atomic.Bool
		c := testcluster.NewGroup(t, 2)
		c.Network.Intercept(func(from, _ cluster.NodeID, p transport.Protocol,
			_ *transport.Frame) transport.Verdict {
			if p == "request" && from == "n1" && lose.Swap(false) {
				return transport.Break
			}
			return transport.Pass
		})
		for i, want := range []int64{1, 1, 2, 2} {
			lose.Store(i == 1)
			addOne(t, c.Node(1), int64(i+1))
			if got := c.Node(0).Status().Receipts; got != want {
				t.Errorf("%d receipts after %d writes, want %d", got, i+1, want)
			}
		}
	})
}

func TestOnlyReceiptsOfOncePileUp(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := testcluster.NewGroup(t, 2,
			kvtest.WithOptions(func(_ int, o *kv.Options) { o.MaxMemory = 256 << 10 }))
		n, k := c.Node(1), []byte("k")
		addOne(t, n, 1)
		addOne(t, n, 2)
		_, err := n.Update(t.Context(), k, func(_ kv.Item, b *kv.Batch) error {
			b.Add(k, 1)
			return nil
		})
		if s := n.Status(); err != nil || s.Receipts != 1 {
			t.Fatalf("%d receipts after Add and Update: %v", s.Receipts, err)
		}
		wantCount(t, n, 3)
		count := int64(0)
		for ; err == nil; count++ {
			_, err = n.Add(t.Context(), k, 1, kv.Once(kv.NewRequestID()))
		}
		if got := c.Node(0).Status().Receipts; got != count || !errors.Is(err, kv.ErrFull) ||
			!strings.Contains(err.Error(), fmt.Sprint(count, " receipts")) {
			t.Errorf("%d receipts after %d writes: %v", got, count, err)
		}
	})
}
