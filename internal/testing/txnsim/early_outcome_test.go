//go:build heavy

package txnsim

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/hook"
	"github.com/hessonite/kv/internal/testing/testcluster"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvtest"
	"github.com/hessonite/kv/replica"
)

// These tests let a run read a write early, and then take that write away.

// worker is the node beside a trio that has no copy.
const worker = far + 1

// earlyReads returns how many reads of a node have shown what was not known to be committed.
func earlyReads(n *kv.Node) uint64 { return hook.NodeOf(n).Transactions.Stats().EarlyReads }

// withWorker returns a group of some members with automatic failover, and one more node.
func withWorker(t *testing.T, members int, opts ...kvtest.Option) *kvtest.Cluster {
	c := kvtest.NewCluster(t, members+1,
		append(opts, kvtest.WithCoordinator(cluster.WithAutoFailover(true)))...)
	testcluster.Primary(t, c, leader)
	for i := leader + 1; i < members; i++ {
		testcluster.Follow(t, c, i, leader)
		testcluster.InSync(t, c, i)
	}
	return c
}

// transactWithLocks is Transact, but f gets only runs that take locks. The earlier ones lose.
func transactWithLocks(
	ctx context.Context, n, primary *kv.Node, scratch []byte, f func(*kv.Tx) error,
) error {
	runs := 0
	return n.Transact(ctx, func(tx *kv.Tx) error {
		if runs++; runs > 2 {
			return f(tx)
		}
		_, err := byGet(tx, scratch)
		tx.Set(scratch, nil)
		return errors.Join(err, primary.Set(ctx, scratch, nil))
	})
}

var (
	errDropped = errors.New("the function has seen a write that was dropped")
	notANumber = []byte("text")
)

// waysOut are what a function may do with a value that a failover is about to drop. mark is a key
// of its own, which holds nothing.
var waysOut = map[string]func(tx *kv.Tx, mark []byte) error{
	"success":          func(*kv.Tx, []byte) error { return nil },
	"error":            func(*kv.Tx, []byte) error { return errDropped },
	"panic":            func(*kv.Tx, []byte) error { panic(errDropped) },
	"write":            func(tx *kv.Tx, mark []byte) error { tx.Set(mark, nil); return nil },
	"write of nothing": func(tx *kv.Tx, mark []byte) error { tx.Delete(mark); return nil },
	"refused write":    func(tx *kv.Tx, _ []byte) error { tx.Add(notANumber, 1); return nil },
	"invalid write":    func(tx *kv.Tx, _ []byte) error { tx.Set(nil, nil); return nil },
	"guard":            func(tx *kv.Tx, _ []byte) error { tx.Guard(notANumber, nil); return nil },
}

// doomedCall is a call that reads a key while that has a change which will be dropped.
type doomedCall struct {
	name    string
	node    int
	dropped string // the value; "" is a deletion
	read    reading
	end     func(*kv.Tx, []byte) error

	seen []string // by each run
	err  error
}

func (d *doomedCall) key(what string) []byte { return fmt.Append(nil, what, "/", d.name) }

func doomedCalls() (calls []*doomedCall) {
	for way, end := range waysOut {
		for _, node := range []int{leader, near, worker} {
			for _, dropped := range []string{"new", ""} {
				for how, read := range map[string]reading{"Get": byGet, "Scan": byScan} {
					name := fmt.Sprintf("%s after a %s of %q on node %d", way, how, dropped, node)
					calls = append(calls,
						&doomedCall{name: name, node: node, dropped: dropped, read: read, end: end})
				}
			}
		}
	}
	return calls
}

// run makes the call. Its function reads once begin is closed.
func (d *doomedCall) run(ctx context.Context, c *kvtest.Cluster, begin <-chan struct{}) {
	defer func() {
		if p := recover(); p != nil {
			d.err = fmt.Errorf("panic: %v", p)
		}
	}()
	f := func(tx *kv.Tx) error {
		<-begin
		value, err := d.read(tx, d.key("value"))
		if err != nil {
			return err
		}
		if d.seen = append(d.seen, value); value == "old" {
			return nil
		}
		return d.end(tx, d.key("mark"))
	}
	if n := c.Node(d.node); d.node == worker {
		d.err = transactWithLocks(ctx, n, c.Node(leader), d.key("scratch"), f)
	} else {
		d.err = n.Transact(ctx, f)
	}
}

// The primary is cut off together with one replica, and the other replica takes over. Whatever the
// functions have done with the writes that it lacks, no caller hears of it.
func TestNoOutcomeRestsOnADroppedWrite(t *testing.T) {
	testkit.Slow(t)
	t.Run("in memory", func(t *testing.T) { dropWhatRunsHaveRead(t) })
	t.Run("on disk", func(t *testing.T) { dropWhatRunsHaveRead(t, kvtest.OnDisk()) })
}

func dropWhatRunsHaveRead(t *testing.T, opts ...kvtest.Option) {
	synctest.Test(t, func(t *testing.T) {
		c, ctx, calls := withWorker(t, 3, opts...), testcluster.Within(t, time.Minute), doomedCalls()
		testcluster.Must(t, c.Node(leader).Set(ctx, notANumber, notANumber))
		for _, d := range calls {
			testcluster.Must(t, c.Node(leader).Set(ctx, d.key("value"), []byte("old")))
		}
		awaitLocal(t, c.Node(near), notANumber)
		var callers sync.WaitGroup
		begin := make(chan struct{})
		for _, d := range calls {
			callers.Go(func() { d.run(ctx, c, begin) })
		}
		synctest.Wait()

		strand(c, true)
		for _, d := range calls {
			var b kv.Batch
			if b.Delete(d.key("value")); d.dropped != "" {
				b.Set(d.key("value"), []byte(d.dropped))
			}
			_, err := c.Node(leader).Write(ctx, &b, kv.AckLocal())
			testcluster.Must(t, err)
		}
		synctest.Wait()
		close(begin)
		c.WaitState(far, replica.Primary)
		strand(c, false)
		callers.Wait()

		for _, d := range calls {
			_, marked := c.Node(far).Get(ctx, d.key("mark"))
			if d.err != nil || !slices.Equal(slices.Compact(d.seen), []string{d.dropped, "old"}) ||
				!errors.Is(marked, kv.ErrNotFound) {
				t.Errorf("%s: the runs see %q, the call returns %v, and a Get of its mark %v",
					d.name, d.seen, d.err, marked)
			}
		}
		awaitRest(t, c)
	})
}

// strand cuts the primary and its near replica off from the far one and from the coordinator.
func strand(c *kvtest.Cluster, cut bool) {
	for _, i := range []int{leader, near} {
		if c.CutCoordinator(i, cut); cut {
			c.Network.Partition(nodeID(i), nodeID(far))
		}
	}
	if !cut {
		c.Network.Heal()
	}
}

// A lone primary dies before its flush, and comes back without the write that a worker has read.
func TestNoOutcomeRestsOnAWriteThatACrashHasLost(t *testing.T) {
	testkit.Slow(t)
	synctest.Test(t, func(t *testing.T) {
		var flush once
		var fails atomicError
		c := withWorker(t, 1, kvtest.OnDisk(), kvtest.WithOptions(func(_ int, o *kv.Options) {
			testcluster.SetCommit(o, func() error { flush.reached(); return fails.Load() })
		}))
		ctx, key, primary := testcluster.Within(t, time.Minute), []byte("key"), c.Node(leader)
		testcluster.Must(t, primary.Set(ctx, key, []byte("old")))
		var others sync.WaitGroup
		defer others.Wait()
		var seen []string
		err := transactWithLocks(ctx, c.Node(1), primary, []byte("scratch"), func(tx *kv.Tx) error {
			first, read := seen == nil, make(chan struct{})
			if first {
				flush.set(func() { <-read })
				others.Go(func() { _ = primary.Set(ctx, key, []byte("new")) })
				synctest.Wait()
			}
			value, err := byGet(tx, key)
			if seen = append(seen, value); first {
				fails.Store(errors.New("the power has failed"))
				close(read)
				c.Kill(leader)
				fails.Store(nil)
				c.Restart(leader)
			}
			return err
		})
		if err != nil || !slices.Equal(seen, []string{"new", "old"}) {
			t.Errorf("the runs see %q, and the call returns %v", seen, err)
		}
	})
}

type atomicError struct {
	mu  sync.Mutex
	err error
}

func (a *atomicError) Store(err error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.err = err
}

func (a *atomicError) Load() error {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.err
}

// Another group knows nothing of the first one's log, so nothing there pays the debt.
func TestRunPaysBeforeASecondGroup(t *testing.T) {
	for _, next := range []string{"read", "commit"} {
		t.Run(next, func(t *testing.T) {
			onStage(t, func(s *stage) {
				s.Network.Partition(nodeID(home), nodeID(homeReplica))
				s.must(s.Node(home).Set(s.ctx, s.a, []byte("1"), kv.AckLocal()))
				values := make(chan string, 2)
				result := s.start(func() error {
					return s.Node(home).Transact(s.ctx, func(tx *kv.Tx) error {
						value, err := byGet(tx, s.a)
						if values <- value; next == "commit" {
							tx.Set(s.b, []byte(value))
						} else if value, err = byGet(tx, s.b); err == nil {
							values <- value
						}
						return err
					})
				})
				s.wantWaiting(result)
				intents := hook.NodeOf(s.Node(away)).Transactions.Stats().Intents
				if len(values) != 1 || intents > 0 {
					s.t.Errorf("with a debt, the run has %d values, and %d intents", len(values),
						intents)
				}
				_, err := s.Node(away).Get(s.ctx, s.b)
				if !errors.Is(err, kv.ErrNotFound) {
					s.t.Errorf("with a debt, the other group's key gives %v", err)
				}
				s.release(result)
			})
		})
	}
}

// The write that the run has read is committed in the end, but the term or its slots have changed.
// The call neither fails for that, nor writes twice.
func TestDebtOutlastsAHandOverAndASplit(t *testing.T) {
	for name, change := range map[string]func(s *trio) error{
		"hand-over": func(s *trio) error { return s.Node(leader).HandOver(s.ctx, kvtest.ID(near)) },
		"split": func(s *trio) error {
			_, err := s.Node(leader).Split(s.ctx, slotsAround(s.z), []string{kvtest.ID(far)})
			return err
		},
	} {
		for _, writes := range []bool{false, true} {
			t.Run(fmt.Sprint(name, ", writes=", writes), func(t *testing.T) {
				inTrio(t, func(s *trio) {
					s.holdLog(far)
					s.set(s.z, "new", kv.AckLocal())
					var first sync.Once
					s.must(s.Node(leader).Transact(s.ctx, func(tx *kv.Tx) error {
						value, err := byGet(tx, s.z)
						first.Do(func() {
							if value != "new" || !s.isHeld(far) {
								s.t.Errorf("the run has not read early: %q", value)
							}
							s.releaseLog()
							s.must(change(s))
						})
						if writes {
							tx.Set(s.z, []byte(value+"+"))
						}
						return err
					}))
					want := map[bool]string{false: "new", true: "new+"}[writes]
					if got, err := s.Node(leader).Get(s.ctx, s.z); string(got) != want {
						s.t.Errorf("the key holds %q: %v", got, err)
					}
				})
			})
		}
	}
}

// The answer to a commit is lost, and comes from the next primary. That one would say that the term
// of the debt has ended, so the run must not ask.
func TestCommitPaysTheDebt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ctx, key := withWorker(t, 3), testcluster.Within(t, time.Minute), []byte("key")
		primary := c.Node(leader)
		var first sync.Once
		var operator sync.WaitGroup
		defer operator.Wait()
		err := transactWithLocks(ctx, c.Node(worker), primary, []byte("scratch"), func(tx *kv.Tx) error {
			first.Do(func() {
				c.Network.Partition(nodeID(far), nodeID(leader))
				testcluster.Must(t, primary.Set(ctx, key, []byte("new"), kv.AckLocal()))
				operator.Go(func() {
					time.Sleep(time.Millisecond) // both replicas have the commit by then
					c.Kill(leader)
					c.Network.Heal()
				})
			})
			value, err := byGet(tx, key)
			tx.Set(key, []byte(value+"+"))
			return err
		})
		got, _ := c.Node(worker).Get(ctx, key)
		if err != nil || string(got) != "new+" || earlyReads(c.Node(worker)) == 0 {
			t.Errorf("after %d early reads the key holds %q: %v", earlyReads(c.Node(worker)), got, err)
		}
	})
}
