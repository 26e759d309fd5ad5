//go:build heavy

package node

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/clock"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/insync"
	"github.com/hessonite/kv/internal/node/request"
	"github.com/hessonite/kv/internal/node/state"
	"github.com/hessonite/kv/internal/storage/memory"
	"github.com/hessonite/kv/internal/testing/testkit"
)

// lossy is a coordinator that releases of slots do not reach while lose says so.
type lossy struct {
	cluster.Coordinator
	cluster.Keeper
	mu    sync.Mutex
	lose  func(cluster.ReleaseSlots) bool
	tried []cluster.ReleaseSlots
}

func (l *lossy) Propose(ctx context.Context, c cluster.Command) (cluster.View, error) {
	if r, ok := c.(cluster.ReleaseSlots); ok {
		l.mu.Lock()
		l.tried = append(l.tried, r)
		lose := l.lose
		l.mu.Unlock()
		if lose(r) {
			return cluster.View{}, fmt.Errorf("%w: the answer is lost", cluster.ErrUnavailable)
		}
	}
	return l.Coordinator.Propose(ctx, c)
}

func (l *lossy) tries() []cluster.ReleaseSlots {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.tried
}

// alone is a primary of all slots whose releases may be lost.
func alone(t *testing.T) (*lossy, *Node) {
	t.Helper()
	c := cluster.NewMemory(cluster.WithLease(cluster.MaxLease))
	l := &lossy{Coordinator: c, Keeper: c.(cluster.Keeper),
		lose: func(cluster.ReleaseSlots) bool { return false }}
	t.Cleanup(func() { l.Close() })
	n := openAlone(t, memory.New(memory.Options{}), l, clock.New())
	t.Cleanup(func() { n.Close() })
	if _, err := n.Operator.AssignSlots(t.Context(), cluster.AllSlots(), "", true); err != nil {
		t.Fatal(err)
	}
	return l, n
}

func set(t *testing.T, n *Node, key string, ttl int64) {
	t.Helper()
	if _, err := n.Writes.Write(t.Context(), []request.Op{{Kind: request.OpSet, Key: []byte(key),
		Value: []byte("v"), TTL: ttl}}, request.WriteOptions{}); err != nil {
		t.Fatal(err)
	}
}

// A release that is lost comes to an end without anything else happening: the same command is
// proposed until the view has moved on.
func TestLostReleaseIsRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, n := alone(t)
		healed := time.Now().Add(time.Minute)
		l.lose = func(cluster.ReleaseSlots) bool { return time.Now().Before(healed) }
		low := cluster.Slots(0, 8191)
		if err := n.Operator.ReleaseSlots(t.Context(), low); !errors.Is(err,
			kverr.ErrUnconfirmed) || !errors.Is(err, kverr.ErrNoQuorum) {
			t.Fatalf("while it is lost: %v", err)
		}
		if took := time.Since(healed.Add(-time.Minute)); took > 10*time.Second {
			t.Errorf("the call took %v", took)
		}
		if n.state.Serving.Load().Slots.Any(low) {
			t.Error("the slots are served, and may be another's at any moment")
		}
		if _, err := n.Operator.AssignSlots(t.Context(), low, "", true); !errors.Is(err,
			kverr.ErrBusy) {
			t.Errorf("slots that are on their way out are assigned: %v", err)
		}
		time.Sleep(2 * time.Minute)
		if free := l.View().Unowned(); !free.Equal(low) {
			t.Errorf("free: %v", free)
		}
		tried := l.tries()
		for _, c := range tried {
			if c.On != tried[0].On || c.End != tried[0].End || !c.Slots.Equal(tried[0].Slots) {
				t.Errorf("%+v after %+v: it is another command", c, tried[0])
			}
		}
		if len(tried) < 3 {
			t.Errorf("%d tries", len(tried))
		}
		if _, err := n.Operator.AssignSlots(t.Context(), low, "", true); err != nil ||
			!n.state.Serving.Load().Slots.Any(low) {
			t.Errorf("assigned again: %v", err)
		}
	})
}

// A release whose version of the group is gone is refused for ever. The next try is for the new
// version; the slots are held back all the while.
func TestReleaseThatIsOvertaken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, n := alone(t)
		first, last := cluster.Slots(0, 0), cluster.Slots(100, 200)
		l.lose = func(c cluster.ReleaseSlots) bool {
			if len(l.tried) == 1 {
				if _, err := l.Coordinator.Propose(context.Background(),
					cluster.ReleaseSlots{On: c.On, Slots: last}); err != nil {
					t.Error(err)
				}
			}
			return n.state.Serving.Load().Slots.Any(first)
		}
		if err := n.Operator.ReleaseSlots(t.Context(), first); err != nil {
			t.Fatal(err)
		}
		if free := l.View().Unowned(); !free.Equal(first.Union(last)) || len(l.tries()) != 2 {
			t.Errorf("free: %v after %d tries", free, len(l.tries()))
		}
	})
}

// Two causes hold the same slots back. That one has ended does not end the other.
func TestHeldSlotsAreASet(t *testing.T) {
	var s state.Holds
	r := &insync.Term{Group: cluster.GroupID{1}, Epoch: 1}
	on := cluster.On{Group: r.Group, Epoch: 1, Version: 5}
	at := func(version uint64) cluster.View {
		return cluster.View{Groups: map[cluster.GroupID]cluster.Group{r.Group: {ID: r.Group,
			Epoch: 1, Version: version}}}
	}
	open, refused := &state.Hold{Slots: cluster.Slots(0, 10),
		Term: r}, &state.Hold{Slots: cluster.Slots(5, 20), Term: r}
	s.Add(open)
	s.Add(refused)
	s.Try(open, cluster.ReleaseSlots{On: on, Slots: open.Slots}, on, true)
	s.Leave(open)
	s.Leave(refused)
	before := s.Settle(at(5))
	if got := s.Of(r); !got.Equal(open.Slots) {
		t.Errorf("held: %v", got)
	}
	if !s.Of(&insync.Term{}).IsEmpty() {
		t.Error("another term holds them back")
	}
	if after := s.Settle(at(6)); after == before || !s.Of(r).IsEmpty() {
		t.Errorf("held once it is known: %v", s.Of(r))
	}
}

// Nothing is written to slots that are released: neither by a writer nor by the clock. So the view
// can say where they were left.
func TestReleasedSlotsStayAsTheyAre(t *testing.T) {
	testkit.Slow(t)
	synctest.Test(t, func(t *testing.T) {
		l, n := alone(t)
		set(t, n, "{a}stays", int64(time.Minute/time.Millisecond))
		for i := range 1000 { // more than one look at what has expired
			set(t, n, fmt.Sprintf("{a}%d", i), int64(time.Minute/time.Millisecond))
		}
		set(t, n, "{b}goes", int64(2*time.Minute/time.Millisecond))
		a, b := cluster.KeySlot([]byte("{a}")), cluster.KeySlot([]byte("{b}"))
		end := n.ring.Last()
		if err := n.Operator.ReleaseSlots(t.Context(), cluster.Slots(a, a)); err != nil {
			t.Fatal(err)
		}
		if f := l.View().Former; len(f) != 1 || f[0].End != end {
			t.Errorf("the view says %+v, the log ended at %d", f, end)
		}
		time.Sleep(5 * time.Minute)
		synctest.Wait()
		if got := n.engine.Count(a); got != 1001 {
			t.Errorf("%d entries are left in the released slot", got)
		}
		if got := n.engine.Count(b); got != 0 {
			t.Errorf("%d entries are left in the other", got)
		}
	})
}

// A primary that was stopped for longer than its lease acknowledges nothing, also not what it alone
// has to have.
func TestLocalWriteOfAnOverdueLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		coordinator := cluster.NewMemory()
		defer coordinator.Close()
		c := clock.NewSkewed(clock.New(), 1)
		n := openAlone(t, memory.New(memory.Options{}), coordinator, c)
		defer n.Close()
		if _, err := n.Operator.AssignSlots(t.Context(), cluster.AllSlots(), "", true); err != nil {
			t.Fatal(err)
		}
		synctest.Wait() // a beat that is under way would be answered after the jump
		c.Jump(time.Minute)
		_, err := n.Writes.Write(t.Context(), []request.Op{{Kind: request.OpSet, Key: []byte("k"),
			Value: []byte("v")}}, request.WriteOptions{Local: true})
		if !errors.Is(err, kverr.ErrUnconfirmed) || !errors.Is(err, kverr.ErrFenced) {
			t.Errorf("acknowledged: %v", err)
		}
	})
}

// What a node holds of the slots' last owner counts if it is all of it. Where nobody knows, an
// operator decides.
func TestAdoptable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, n := alone(t)
		set(t, n, "{a}1", 0)
		set(t, n, "{b}1", 0)
		a := cluster.KeySlot([]byte("{a}"))
		if err := n.Operator.ReleaseSlots(t.Context(), cluster.Slots(a, a+1)); err != nil {
			t.Fatal(err)
		}
		left := l.View().Former[0]
		ruled := n.led.Load()
		for _, c := range []struct {
			what       string
			end        cluster.LSN
			slots      cluster.SlotSet
			led        *insync.Term
			kept, open bool
		}{
			{"all of it", 2, cluster.Slots(a, a), nil, true, false},
			{"a part of it", 3, cluster.Slots(a, a), nil, false, false},
			{"nobody knows", 0, cluster.Slots(a, a), nil, false, true},
			{"nobody knows, and there is nothing", 0, cluster.Slots(a+1, a+1), nil, false, false},
			{"this process wrote it", 0, cluster.Slots(a, a), ruled, true, false},
		} {
			n.led.Store(c.led)
			left.End = c.end
			got, err := n.Operator.adoptable(cluster.View{Former: []cluster.FormerOwner{left}},
				c.slots)
			var op *kverr.OpError
			if open := errors.As(err, &op) && errors.Is(err, kverr.ErrInvalid) &&
				errors.Is(err, errNoJoin) && op.Hint != ""; open != c.open || err != nil && !open {
				t.Errorf("%s: %v", c.what, err)
			}
			if want := (cluster.SlotSet{}); c.kept && !slotsOf(got).Equal(c.slots) || !c.kept &&
				!slotsOf(got).Equal(want) {
				t.Errorf("%s: %v is kept", c.what, slotsOf(got))
			}
		}
	})
}
