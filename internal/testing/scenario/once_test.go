//go:build heavy

package scenario

import (
	"errors"
	"fmt"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/testing/testcluster"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvtest"
	"github.com/hessonite/kv/replica"
	"github.com/hessonite/kv/transport"
)

// addOne adds 1 to the key "k", and checks the sum.
func addOne(t *testing.T, n *kv.Node, want int64, opts ...kv.WriteOption) {
	t.Helper()
	if got, err := n.Add(within(t, time.Minute), []byte("k"), 1, opts...); got != want || err != nil {
		t.Fatalf("the sum is %d, %v; want %d", got, err, want)
	}
}

func wantCount(t *testing.T, n *kv.Node, want int) {
	t.Helper()
	got, err := n.Get(within(t, time.Minute), []byte("k"), kv.Linearizable())
	if string(got) != strconv.Itoa(want) {
		t.Fatalf("the count is %s, %v; want %d", got, err, want)
	}
}

func wantTooOld(t *testing.T, n *kv.Node, once kv.WriteOption) {
	t.Helper()
	_, err := n.Add(within(t, time.Minute), []byte("k"), 1, once)
	if !errors.Is(err, kv.ErrUnconfirmed) || !errors.Is(err, kv.ErrVersionGone) {
		t.Fatalf("a write that is too old: %v", err)
	}
}

// shiftedWall puts the wall clock of a node ahead by a duration, which the test may change.
func shiftedWall(node int, by *atomic.Int64) kvtest.Option {
	return kvtest.WithOptions(func(i int, o *kv.Options) {
		if i == node {
			testcluster.SetWall(o, func() time.Time { return time.Now().Add(time.Duration(by.Load())) })
		}
	})
}

// An Add at the primary leaves no receipt. If that primary is replaced before it has an answer, the
// next one looks for the write in its history.
func TestAddAtAPrimaryThatIsReplaced(t *testing.T) {
	for _, arrives := range []bool{true, false} {
		t.Run(fmt.Sprint("the replica has it: ", arrives),
			func(t *testing.T) {
				bubble(t, func(t *testing.T) {
					c := testcluster.NewGroup(t, 2)
					addOne(t, c.Node(0), 1)
					c.CutCoordinator(0, true)
					c.Network.Intercept(func(from, _ cluster.NodeID, p transport.Protocol,
						_ *transport.Frame) transport.Verdict {
						if p == "replicate" && (from == "n2" || !arrives) {
							return transport.Break
						}
						return transport.Pass
					})
					sum := make(chan string, 1)
					go func() {
						sum <- fmt.Sprint(c.Node(0).Add(within(t, time.Minute), []byte("k"), 10))
					}()
					c.WaitStatus(1, "primary", func(s kv.Status) bool { return s.CanWrite })
					between, want := int64(2), "12 <nil>"
					if arrives {
						between, want = 12, "11 <nil>"
					}
					addOne(t, c.Node(1), between)
					c.Network.Intercept(nil)
					c.CutCoordinator(0, false)
					if got := <-sum; got != want {
						t.Errorf("Add returned %s, want %s", got, want)
					}
					wantCount(t, c.Node(1), 12)
				})
			})
	}
}

// A receipt answers only when the in-sync set has it. Until then a failover may drop the write.
func TestOnceWaitsForItsReceipt(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := testcluster.NewGroup(t, 2)
		c.Network.Stall("n1", "n2")
		done, refused := kv.Once(kv.NewRequestID()), kv.Once(kv.NewRequestID())
		for range 2 {
			for _, err := range []error{
				c.Node(0).Set(within(t, time.Millisecond), []byte("a"), nil, done),
				c.Node(0).Persist(within(t, time.Millisecond), []byte("b"), refused),
			} {
				if !errors.Is(err, kv.ErrUnconfirmed) || errors.Is(err, kv.ErrNotFound) {
					t.Errorf("without the replica: %v", err)
				}
			}
		}
	})
}

// Every member drops receipts when their time is over, and leaves no tombstones. The IDs stay
// refused, even if the clock then goes back.
func TestReceiptsAreDropped(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var engines [2]storage.Engine
		var ahead atomic.Int64
		c := testcluster.NewGroup(t, 2, kvtest.WithOptions(func(i int,
			o *kv.Options) {
			testcluster.Hooks(o).Engine = func(e storage.Engine) storage.Engine {
				engines[i] = e
				return e
			}
			testcluster.SetWall(o, func() time.Time {
				return time.Now().Add(time.Duration(ahead.Load()))
			})
		}))
		after := func(d time.Duration, hidden int64) {
			t.Helper()
			ahead.Store(int64(d))
			time.Sleep(21 * time.Second)
			for i, e := range engines {
				if s := e.Stats(); s.Hidden != hidden || s.Tombstones != 0 || s.Entries != 1 {
					t.Fatalf("%v later node %d has %+v, want %d hidden", d, i, s, hidden)
				}
			}
		}
		used, unused := kv.Once(kv.NewRequestID()), kv.Once(kv.NewRequestID())
		addOne(t, c.Node(0), 1, used)
		addOne(t, c.Node(0), 2) // leaves no receipt
		for i := range int64(3) {
			addOne(t, c.Node(1), 3+i) // these share one
		}
		after(0, 2)
		after(6*time.Minute, 2) // the cutoff, and the receipt of Once
		addOne(t, c.Node(1), 1, used)
		wantTooOld(t, c.Node(1), unused)
		after(1000*time.Hour, 1)
		ahead.Store(0)
		c.Kill(0)
		wantTooOld(t, c.Node(1), used)
		addOne(t, c.Node(1), 6, kv.Once(kv.NewRequestID())) // the cutoff has not followed the clock
	})
}

// Add does not need clocks that agree, even when it has to be sent again.
func TestAddWithClocksThatDiffer(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var ahead, answers atomic.Int64
		c := testcluster.NewGroup(t, 2, shiftedWall(0, &ahead))
		c.Network.Intercept(func(from, _ cluster.NodeID, p transport.Protocol,
			_ *transport.Frame) transport.Verdict {
			if p == "request" && from == "n1" && answers.Add(1) == 2 {
				return transport.Break
			}
			return transport.Pass
		})
		for i, d := range []time.Duration{time.Hour, -time.Hour} {
			ahead.Store(int64(d))
			answers.Store(0)
			addOne(t, c.Node(1), int64(i+1))
			wantTooOld(t, c.Node(1), kv.Once(kv.NewRequestID()))
		}
	})
}

// A receipt goes where its data goes: into a sync, and away with a slot that is emptied.
func TestReceiptsGoWithTheirData(t *testing.T) {
	bubble(t, func(t *testing.T) {
		shortLog := func(_ int, o *kv.Options) { o.LogBytes, o.JournalBytes = 1<<20, -1 }
		c := newCluster(t, 3, kvtest.WithOptions(shortLog))
		once, ctx := kv.Once(kv.NewRequestID()), within(t, time.Minute)
		addOne(t, primary(t, c, 0), 1, once)
		fill(t, c.Node(0), "pushes it out of the log", 30, 100<<10)
		n := follow(t, c, 1, 0)
		must(t, c.Node(0).HandOver(ctx, "n2"))
		addOne(t, n, 1, once)
		slot := cluster.KeySlot([]byte("k"))
		for _, move := range [][2]int{{1, 2}, {2, 1}} {
			must(t, c.Node(move[0]).ReleaseSlots(ctx, cluster.Slots(slot, slot)))
			settle(t, c)
			_, err := c.Node(move[1]).AssignSlots(ctx, cluster.Slots(slot, slot))
			must(t, err)
		}
		addOne(t, n, 1)
		addOne(t, n, 2, once)
	})
}

// A new cluster on Raft gets to the level at once. A host that died before would hold it back.
func TestNewClusterCanCountAtOnce(t *testing.T) {
	testkit.Slow(t)
	for _, dir := range []string{"", t.TempDir()} {
		bubble(t, func(t *testing.T) {
			c := newRaftCluster(t, 3, dir, true)
			lead := c.joined()
			time.Sleep(400 * time.Millisecond)
			c.kill(lead)
			ctx, n := within(t, time.Minute), c.nodes[(lead+1)%3]
			must(t, n.Set(ctx, []byte("k"), nil, kv.Once(kv.NewRequestID())))
		})
	}
}

// A clock that was ahead for a while leaves a cutoff in the future. Later receipts lie behind it, and
// must not pile up until that time.
func TestReceiptsAfterAClockWasAhead(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var ahead atomic.Int64
		c := kvtest.NewGroup(t, 2, shiftedWall(0, &ahead))
		ahead.Store(int64(24 * time.Hour))
		addOne(t, c.Node(1), 1)
		time.Sleep(80 * time.Second)
		ahead.Store(0)
		// A shard at rest may keep one small block of dead records. With fewer receipts, that block
		// would decide whether the test passes.
		for i := range int64(1000) {
			addOne(t, c.Node(1), 2+i)
		}
		before := c.Node(1).Status().Memory
		time.Sleep(150 * time.Second)
		for i := range 2 {
			if s := c.Node(i).Status(); s.Receipts != 0 || s.Memory > before/3 {
				t.Errorf("node %d still holds %d receipts, and %d of %d bytes",
					i, s.Receipts, s.Memory, before)
			}
		}
	})
}

// Receipts are not written or dropped on a disk that has no room, where that would fail the node.
func TestReceiptsOnAFullDisk(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var free, ahead atomic.Int64
		free.Store(1 << 40)
		n := kvtest.NewGroup(t, 1, onDisk(func(_ int, o *kv.Options) {
			testcluster.SetFree(o, func() (int64, error) { return free.Load(), nil })
			testcluster.SetWall(o, func() time.Time {
				return time.Now().Add(time.Duration(ahead.Load()))
			})
		})).Node(0)
		addOne(t, n, 1, kv.Once(kv.NewRequestID()))
		free.Store(1 << 20)
		time.Sleep(3 * time.Second)
		err := n.Persist(within(t, time.Second), []byte("none"), kv.Once(kv.NewRequestID()))
		ahead.Store(int64(time.Hour))
		time.Sleep(11 * time.Second)
		if s := n.Status().State; !errors.Is(err, kv.ErrFull) || s != replica.Primary {
			t.Errorf("the node is %v, and the refusal was: %v", s, err)
		}
	})
}
