//go:build heavy

package write_test

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/clock"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/request"
	"github.com/hessonite/kv/internal/node/write"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/memory"
	"github.com/hessonite/kv/internal/testing/testnode"
	"github.com/hessonite/kv/replica"
)

// choosy is an engine that lets a test act after victims were chosen, or fail there.
type choosy struct {
	*memory.Engine
	chosen func([]storage.Victim) error
}

func (e *choosy) Victims(slots *storage.SlotMask, want int64) ([]storage.Victim, error) {
	victims, _ := e.Engine.Victims(slots, want)
	if err := e.chosen(victims); err != nil {
		return nil, err
	}
	return victims, nil
}

// untilChosen fills a cache until it has called chosen once, from the background.
func untilChosen(t *testing.T, chosen func(*testnode.Node, []storage.Victim) error) *testnode.Node {
	coordinator := cluster.NewMemory()
	t.Cleanup(func() { coordinator.Close() })
	e := &choosy{Engine: memory.New(memory.Options{MaxMemory: 1 << 20})}
	n, called := testnode.Alone(t, e, coordinator, clock.New()), false
	t.Cleanup(func() { n.Close() })
	e.chosen = func(victims []storage.Victim) error {
		if called {
			return nil
		}
		called = true
		return chosen(n, victims)
	}
	if err := n.Assign(t.Context(), cluster.AllSlots()); err != nil {
		t.Fatal(err)
	}
	for i := 0; !called; i++ {
		if e.Held() > 1<<20/32*31 {
			t.Fatal("eviction has not begun ahead of the limit")
		}
		op := request.Op{Key: fmt.Appendf(nil, "{t}%d", i), Value: make([]byte, 200),
			Evictable: true}
		if _, err := n.Writes.Write(t.Context(), []request.Op{op},
			request.WriteOptions{}); err != nil &&
			!errors.Is(err, kverr.ErrUnconfirmed) {
			t.Fatal(err)
		}
		synctest.Wait()
	}
	return n
}

func TestKeyWrittenAfterItWasChosenStays(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var victims []storage.Victim
		n := untilChosen(t, func(n *testnode.Node, chosen []storage.Victim) error {
			victims = chosen
			ops := []request.Op{{Key: chosen[0].Key}, {Key: chosen[1].Key, Evictable: true}}
			_, err := n.Writes.Write(t.Context(), ops, request.WriteOptions{})
			return err
		})
		for i, want := range []error{nil, nil, kverr.ErrNotFound} {
			if _, err := n.Reads.Get(t.Context(), victims[i].Key, nil,
				request.ReadOptions{}); !errors.Is(err, want) {
				t.Errorf("victim %d: %v, want %v", i, err, want)
			}
		}
	})
}

func TestFaultWhileVictimsAreChosen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := untilChosen(t, func(*testnode.Node, []storage.Victim) error {
			return storage.ErrCorrupt
		})
		if s := n.State.Load(); s.Machine.State != replica.Failed ||
			!errors.Is(s.Cause, kverr.ErrStorage) {
			t.Errorf("the node is %v: %v", s.Machine.State, s.Cause)
		}
	})
}

// doubting is an engine whose estimate is too low.
type doubting struct{ *memory.Engine }

func (doubting) CouldFit(*storage.SlotMask, int) bool { return false }

func TestSmallWriteEvictsWhateverTheEstimate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		coordinator := cluster.NewMemory()
		defer coordinator.Close()
		e := doubting{memory.New(memory.Options{MaxMemory: 1 << 20})}
		n := testnode.Alone(t, e, coordinator, clock.New())
		defer n.Close()
		if err := n.Assign(t.Context(), cluster.AllSlots()); err != nil {
			t.Fatal(err)
		}
		ops := []request.Op{{Key: []byte("k"), Evictable: true}}
		if _, err := n.Writes.Write(t.Context(), ops, request.WriteOptions{}); err != nil {
			t.Fatal(err)
		}
		for size, want := range map[int]bool{64 << 10: true, 65 << 10: false} {
			if _, evicts := write.CacheFor(n.Writes, size); evicts != want {
				t.Errorf("a write of %d bytes evicts: %v", size, evicts)
			}
		}
	})
}
