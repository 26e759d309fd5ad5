//go:build heavy

package kvhost_test

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/private"
	tc "github.com/hessonite/kv/internal/testing/testcluster"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvhost"
	"github.com/hessonite/kv/kvtest"
	"github.com/hessonite/kv/replica"
)

func wantProbes(t *testing.T, h *kvhost.Host, live, ready int) {
	t.Helper()
	for path, want := range map[string]int{"/livez": live, "/readyz": ready} {
		w := httptest.NewRecorder()
		h.Health().ServeHTTP(w, httptest.NewRequest(http.MethodGet, path, nil))
		if w.Code != want {
			t.Errorf("%s answers %d, want %d: %s", path, w.Code, want, w.Body)
		}
	}
}

// addOne adds one to a counter through a node, and checks the sum.
func addOne(t *testing.T, n *kv.Node, want int64) {
	t.Helper()
	if got, err := n.Add(tc.Within(t, time.Minute), []byte("n"), 1); err != nil || got != want {
		t.Fatalf("through %s: %d, %v; want %d", n.Status().ID, got, err, want)
	}
}

// readOnly returns an option by which the commits of a host fail while sick names its index.
func readOnly(sick *atomic.Int64) kvtest.Option {
	sick.Store(-1)
	return kvtest.WithHostOptions(func(i int, o *kvhost.Options) {
		private.Of(&o.Node).Disk.Commit = func() error {
			if sick.Load() == int64(i) {
				return syscall.EROFS
			}
			return nil
		}
	})
}

func TestFailedReplicaServesAndIsReopened(t *testing.T) {
	testkit.Slow(t)
	kvtest.Bubble(t, func(t *testing.T) {
		c := kvtest.NewHosts(t, 3)
		full := (c.Primary([]byte("n")) + 1) % 3
		h, n := c.Host(full), c.Node(full)
		store, seen := n.Status().StoreID, make(chan error, 8)
		go func() {
			for _, err := range n.Watch(t.Context(), []byte("n"), kv.Start) {
				seen <- err
			}
		}()
		c.FillDisk(full, 0)
		time.Sleep(2 * time.Second)
		addOne(t, n, 1)
		if s := n.Status(); s.State != replica.Failed {
			t.Fatalf("the replica on a full disk is %v", s.State)
		}
		addOne(t, n, 2)
		wantProbes(t, h, http.StatusOK, http.StatusServiceUnavailable)
		ctx := tc.Within(t, time.Second)
		if err := h.Ready(ctx); ctx.Err() == nil || !errors.Is(err, kv.ErrDisk) {
			t.Errorf("Ready does not wait, or does not name the disk: %v", err)
		}

		c.HealDisk(full)
		c.Ready()
		addOne(t, n, 3)
		if s := n.Status(); s.State != replica.Following || s.StoreID != store {
			t.Errorf("the replica is %v with store %v, which was %v", s.State, s.StoreID, store)
		}
		wantProbes(t, h, http.StatusOK, http.StatusOK)
		for range 3 {
			tc.Must(t, <-seen)
		}
	})
}

// No other member could take over, so the coordinator begins no failover by itself.
func TestReopenedPrimaryLeavesItsEpoch(t *testing.T) {
	kvtest.Bubble(t, func(t *testing.T) {
		var sick atomic.Int64
		c := kvtest.NewHosts(t, 1, readOnly(&sick))
		n := c.Node(0)
		addOne(t, n, 1)
		epoch := n.Status().Epoch
		sick.Store(0)
		if err := n.Set(t.Context(), []byte("lost"), nil); !errors.Is(err, kv.ErrUnconfirmed) {
			t.Fatalf("a write to a read-only disk: %v", err)
		}
		sick.Store(-1)
		c.Ready()
		if s := n.Status(); s.Epoch <= epoch {
			t.Errorf("the primary serves in epoch %d again", s.Epoch)
		}
		addOne(t, n, 2)
	})
}

func TestStoppedVoterFailsLivez(t *testing.T) {
	kvtest.Bubble(t, func(t *testing.T) {
		var broken atomic.Bool
		c := kvtest.NewHosts(t, 1, kvtest.WithHostOptions(func(_ int, o *kvhost.Options) {
			private.Of(&o.Node).Voter.BeforeWrite = func() error {
				if broken.Load() {
					return syscall.EROFS
				}
				return nil
			}
		}))
		broken.Store(true)
		_ = c.Host(0).Pause(tc.Within(t, time.Second))
		wantProbes(t, c.Host(0), http.StatusServiceUnavailable, http.StatusServiceUnavailable)
	})
}
