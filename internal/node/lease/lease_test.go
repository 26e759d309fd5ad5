package lease

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/clock"
	"github.com/hessonite/kv/internal/node/config"
	"github.com/hessonite/kv/internal/node/state"
	"github.com/hessonite/kv/internal/wait"
	"github.com/hessonite/kv/replica"
)

const testLease = 3 * time.Second

// fenced is the machine of a primary that waits for its lease.
var fenced = replica.Machine{State: replica.Fenced, Group: cluster.GroupID{1}, Epoch: 1}

// keeper grants every lease that is asked for.
type keeper struct {
	length         atomic.Int64 // of a grant; with 0 the grants are lost
	delay          atomic.Int64 // before an answer arrives
	granted        atomic.Uint64
	resigning      atomic.Bool                  // of the holder
	beat, released atomic.Pointer[cluster.Beat] // the last ones
	open           cluster.Transition           // of the group, in the holder's view
}

// viewer is a coordinator whose view has only the open transition of the holder's group.
type viewer struct {
	cluster.Coordinator
	open cluster.Transition
}

func (v viewer) View() cluster.View {
	return cluster.View{Groups: map[cluster.GroupID]cluster.Group{
		fenced.Group: {ID: fenced.Group, Transition: v.open}}}
}

func (*keeper) Lease() time.Duration { return testLease }

func (k *keeper) Beat(ctx context.Context, b cluster.Beat) (cluster.Grant, error) {
	k.beat.Store(&b)
	g := cluster.Grant{Epoch: b.Epoch, For: time.Duration(k.length.Load())}
	if g.For > 0 {
		k.granted.Store(b.Seq)
	}
	return g, wait.Sleep(ctx, time.Duration(k.delay.Load()))
}

func (k *keeper) Release(_ context.Context, b cluster.Beat) error {
	k.released.Store(&b)
	return nil
}

// running is a Holder without a node. It collects the events for the state machine.
type running struct {
	*Holder
	mu     sync.Mutex
	events []replica.EventKind
	cause  error // of the last event
}

// run starts a holder for a primary, and returns when its first heartbeat is under way or answered.
// The holder ends with the test's bubble.
func run(t *testing.T, k *keeper) *running {
	coord, tasks, h := cluster.NewMemory(), wait.NewTasks(), new(running)
	t.Cleanup(func() {
		tasks.Cancel()
		tasks.Wait()
		coord.Close()
	})
	cfg := &config.Config{ID: "n1", Coordinator: viewer{coord, k.open}, Keeper: k,
		Clock: clock.New()}
	shared := state.New(cfg)
	shared.Store(&state.Snapshot{Machine: fenced})
	h.Holder = New(Env{
		Resigning: k.resigning.Load,
		Config:    cfg, State: shared, Tasks: tasks,
		Resetting: func() bool { return false },
		Granted:   func() {},
		Post: func(e replica.Event, cause error) {
			h.mu.Lock()
			defer h.mu.Unlock()
			h.events, h.cause = append(h.events, e.Kind), cause
		},
	})
	tasks.Go(func(ctx context.Context) { _ = h.Run(ctx) })
	synctest.Wait()
	return h
}

// expect checks whether the lease is valid, and all events so far.
func (h *running) expect(t *testing.T, valid bool, events ...replica.EventKind) {
	t.Helper()
	synctest.Wait()
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.Valid() != valid || !slices.Equal(h.events, events) {
		t.Errorf("valid: %v, events %v; want %v and %v", h.Valid(), h.events, valid, events)
	}
}

// A grant does not count if the lease was released while the heartbeat was under way. The release
// has the higher number, so that the coordinator can tell which of the two came last.
func TestBeatOvertakenByARelease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := new(keeper)
		k.length.Store(int64(testLease))
		k.delay.Store(int64(testLease / 10))
		h := run(t, k)
		h.Release(fenced)
		time.Sleep(testLease / 10)
		h.expect(t, false)
		if beat, release := k.beat.Load(), k.released.Load(); release.Seq <= beat.Seq {
			t.Errorf("the release has the number %d, the heartbeat %d", release.Seq, beat.Seq)
		}
		time.Sleep(testLease / 2) // the next heartbeat counts
		h.expect(t, true, replica.LeaseGranted)
	})
}

// The lease counts from the question, and ends on time while a heartbeat waits for its answer.
func TestLeaseEndsByItsTimer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k, began := new(keeper), time.Now()
		k.length.Store(int64(testLease))
		k.delay.Store(int64(testLease / 10))
		h := run(t, k)
		k.delay.Store(int64(time.Hour))
		time.Sleep(time.Until(began.Add(testLease - time.Millisecond)))
		h.expect(t, true, replica.LeaseGranted)
		time.Sleep(time.Millisecond)
		h.expect(t, false, replica.LeaseGranted, replica.LeaseLost)
		if !errors.Is(h.cause, ErrOver) {
			t.Errorf("the lease was lost because of %v", h.cause)
		}
	})
}

func TestBeatsTellOfTheLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := new(keeper)
		k.length.Store(int64(time.Minute))
		h := run(t, k)
		after := func(length time.Duration) *cluster.Beat {
			k.length.Store(int64(length))
			time.Sleep(testLease)
			synctest.Wait()
			return k.beat.Load()
		}
		if b := after(0); b.Unstretched || b.Answered != k.granted.Load() {
			t.Errorf("with a long lease from heartbeat %d: %+v", k.granted.Load(), b)
		}
		// The leader may have a shorter Lease than this node, and would forget the lease too soon.
		if b := after(testLease); b.Unstretched {
			t.Errorf("with a lease of the node's own length: %+v", b)
		}
		if b := after(cluster.MaxUnstretched); !b.Unstretched {
			t.Errorf("with a short lease: %+v", b)
		}
		k.length.Store(0)
		h.Release(fenced)
		synctest.Wait()
		if b := k.released.Load(); b == nil || b.Answered != k.granted.Load() {
			t.Errorf("the release after the grant to heartbeat %d: %+v", k.granted.Load(), b)
		}
	})
}

func TestShorterLeaseThanItsOwnIsRenewedInTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := new(keeper)
		k.length.Store(int64(testLease / 10))
		h := run(t, k)
		for range 100 {
			time.Sleep(testLease / 50)
			if !h.Valid() {
				t.Fatal("the lease has run out")
			}
		}
	})
}

func TestBeatsNameTheOpenTransition(t *testing.T) {
	for _, kind := range []cluster.TransitionKind{cluster.Failover, cluster.HandOver} {
		synctest.Test(t, func(t *testing.T) {
			k := &keeper{open: cluster.Transition{Kind: kind, ID: cluster.NewTransitionID()}}
			run(t, k)
			if b := k.beat.Load(); b.Transition != k.open.ID || !b.Unstretched {
				t.Errorf("during a %v: %+v", kind, b)
			}
		})
	}
}

func TestResigningPrimaryIsSilent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := new(keeper)
		k.length.Store(int64(testLease))
		h := run(t, k)
		last := k.beat.Load()
		k.resigning.Store(true)
		if time.Sleep(2 * testLease); h.Valid() || k.beat.Load() != last {
			t.Errorf("it has sent %+v", k.beat.Load())
		}
		k.resigning.Store(false)
		if time.Sleep(testLease); !h.Valid() {
			t.Error("it does not ask for the lease again")
		}
	})
}
