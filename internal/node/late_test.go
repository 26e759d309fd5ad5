//go:build heavy

package node

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/clock"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/request"
	"github.com/hessonite/kv/internal/node/state"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/memory"
	"github.com/hessonite/kv/replica"
)

// late is a coordinator that takes a command, answers that it cannot be reached, and has it decided
// later.
type late struct {
	cluster.Coordinator
	cluster.Keeper
	mu   sync.Mutex
	keep func(cluster.Command) bool
	kept []cluster.Command
}

func newLate(t *testing.T) *late {
	c := cluster.NewMemory(cluster.WithLease(cluster.MaxLease))
	t.Cleanup(func() { c.Close() })
	return &late{Coordinator: c, Keeper: c.(cluster.Keeper)}
}

func (l *late) Propose(ctx context.Context, c cluster.Command) (cluster.View, error) {
	l.mu.Lock()
	keep := l.keep != nil && l.keep(c)
	if keep {
		l.kept = append(l.kept, c)
	}
	l.mu.Unlock()
	if keep {
		return cluster.View{}, fmt.Errorf("%w: the answer is lost", cluster.ErrUnavailable)
	}
	return l.Coordinator.Propose(ctx, c)
}

// lose lets the answers to some commands be lost from now on. The node proposes all the while.
func (l *late) lose(which func(cluster.Command) bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.keep = which
}

// arrive has the first command that was kept decided.
func (l *late) arrive(t *testing.T) {
	t.Helper()
	l.mu.Lock()
	c := l.kept[0]
	l.kept, l.keep = l.kept[1:], nil
	l.mu.Unlock()
	if _, err := l.Coordinator.Propose(t.Context(), c); err != nil {
		t.Error(err)
	}
}

// counting is an engine that lets something happen before it first counts a slot.
type counting struct {
	storage.Engine
	slot cluster.Slot
	then func()
}

func (e *counting) Count(slot cluster.Slot) int {
	if f := e.then; f != nil && slot == e.slot {
		e.then = nil
		f()
	}
	return e.Engine.Count(slot)
}

// Slots are emptied before they are asked for. An earlier request for them may be decided
// meanwhile: what is written in them from then on stays.
func TestClearingSparesWhatIsServed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLate(t)
		key := []byte("k")
		slot := cluster.KeySlot(key)
		e := &counting{Engine: memory.New(memory.Options{}), slot: slot}
		n := openAlone(t, e, l, clock.New())
		defer n.Close()
		rest := cluster.AllSlots().Minus(cluster.Slots(slot, slot))
		if _, err := n.Operator.AssignSlots(t.Context(), rest, "", true); err != nil {
			t.Fatal(err)
		}
		l.lose(func(c cluster.Command) bool { _, ok := c.(cluster.AddSlots); return ok })
		if _, err := n.Operator.AssignSlots(t.Context(), cluster.AllSlots(), "",
			false); !errors.Is(err, kverr.ErrNoQuorum) {
			t.Fatal(err)
		}
		e.then = func() {
			l.arrive(t)
			if err := n.state.WaitRoutes(t.Context(), l.View().Version); err != nil {
				t.Error(err)
			}
			set(t, n, string(key), 0)
		}
		if _, err := n.Operator.AssignSlots(t.Context(), cluster.AllSlots(), "",
			false); err != nil {
			t.Error(err)
		}
		if v, err := n.Reads.Value(t.Context(), key, nil, request.ReadOptions{}); err != nil ||
			string(v) != "v" {
			t.Errorf("an acknowledged write is gone: %q, %v", v, err)
		}
	})
}

// A request for slots that was given up for lost may be the one that is decided, after another was
// made. It still says what is kept.
func TestLateOpeningKeepsItsData(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLate(t)
		e := memory.New(memory.Options{})
		n := openAlone(t, e, l, clock.New())
		defer n.Close()
		if _, err := n.Operator.AssignSlots(t.Context(), cluster.AllSlots(), "", true); err != nil {
			t.Fatal(err)
		}
		set(t, n, "k", 0)
		if err := n.Operator.ReleaseSlots(t.Context(), cluster.AllSlots()); err != nil {
			t.Fatal(err)
		}
		if err := n.Operator.Detach(t.Context()); err != nil {
			t.Fatal(err)
		}
		l.lose(func(c cluster.Command) bool { _, ok := c.(cluster.OpenGroup); return ok })
		if _, err := n.Operator.AssignSlots(t.Context(), cluster.AllSlots(), "",
			true); !errors.Is(err, kverr.ErrNoQuorum) {
			t.Fatal(err)
		}
		if _, err := n.Operator.AssignSlots(t.Context(), cluster.Slots(0, 0), "",
			false); !errors.Is(err, kverr.ErrNoQuorum) {
			t.Fatal(err)
		}
		l.arrive(t)
		if err := n.state.Wait(t.Context(), func(s *state.Snapshot) bool {
			return s.Machine.State == replica.Primary || s.Machine.State == replica.Failed
		}); err != nil {
			t.Error(err)
		}
		if v, err := n.Reads.Value(t.Context(), []byte("k"), nil,
			request.ReadOptions{}); err != nil || string(v) != "v" {
			t.Errorf("%q, %v; the node has failed: %v", v, err, n.state.Load().Cause)
		}
	})
}

// An operator has said that what a node holds in slots counts. That is said of what there was at
// that time: when the request is decided after another group has owned the slots, it is refused.
func TestLateAdoptionIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLate(t)
		n := openAlone(t, memory.New(memory.Options{}), l, clock.New())
		defer n.Close()
		assign := func(slots cluster.SlotSet) error {
			_, err := n.Operator.AssignSlots(t.Context(), slots, "", true)
			return err
		}
		if err := assign(cluster.AllSlots()); err != nil {
			t.Fatal(err)
		}
		some := cluster.Slots(0, 99)
		if err := n.Operator.ReleaseSlots(t.Context(), some); err != nil {
			t.Fatal(err)
		}
		l.lose(func(c cluster.Command) bool { _, ok := c.(cluster.AddSlots); return ok })
		if err := assign(some); !errors.Is(err, kverr.ErrNoQuorum) {
			t.Fatal(err)
		}
		l.ownedByAnother(t, some)
		if _, err := l.Coordinator.Propose(t.Context(), l.kept[0]); !errors.Is(err,
			cluster.ErrStaleCommand) {
			t.Errorf("the node serves what others have overwritten: %v", err)
		}
	})
}

// ownedByAnother lets another group own slots for a moment.
func (l *late) ownedByAnother(t *testing.T, slots cluster.SlotSet) {
	t.Helper()
	other := cluster.NodeInfo{ID: "other", Incarnation: 1, Store: cluster.NewStoreID()}
	id := cluster.NewGroupID()
	for _, c := range []func(cluster.View) cluster.Command{
		func(cluster.View) cluster.Command { return cluster.Announce{Node: other} },
		func(v cluster.View) cluster.Command {
			return cluster.OpenGroup{View: v.Version, Group: id, Node: other.MemberID(),
				Reign: cluster.NewReignID(), First: 1, Slots: slots}
		},
		func(v cluster.View) cluster.Command {
			return cluster.ReleaseSlots{On: v.Groups[id].On(), Slots: slots, End: 7}
		},
	} {
		if _, err := l.Coordinator.Propose(t.Context(), c(l.View())); err != nil {
			t.Fatal(err)
		}
	}
}

// A request that was taken for lost is decided just before the next one for the same slots. Both
// succeed.
func TestLateRequestIsNoConflict(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLate(t)
		n := openAlone(t, memory.New(memory.Options{}), l, clock.New())
		defer n.Close()
		some := cluster.Slots(0, 99)
		if _, err := n.Operator.AssignSlots(t.Context(), cluster.AllSlots(), "", true); err != nil {
			t.Fatal(err)
		}
		if err := n.Operator.ReleaseSlots(t.Context(), some); err != nil {
			t.Fatal(err)
		}
		l.lose(func(c cluster.Command) bool { _, ok := c.(cluster.AddSlots); return ok })
		if _, err := n.Operator.AssignSlots(t.Context(), some, "", true); !errors.Is(err,
			kverr.ErrNoQuorum) {
			t.Fatal(err)
		}
		done := false
		l.lose(func(c cluster.Command) bool {
			if _, ok := c.(cluster.AddSlots); ok && !done {
				done = true
				if _, err := l.Coordinator.Propose(t.Context(), l.kept[0]); err != nil {
					t.Errorf("the first request, late: %v", err)
				}
			}
			return false
		})
		if _, err := n.Operator.AssignSlots(t.Context(), some, "", true); err != nil {
			t.Error(err)
		}
	})
}
