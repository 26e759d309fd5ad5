//go:build heavy

package scenario

import (
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	tc "github.com/hessonite/kv/internal/testing/testcluster"
	"github.com/hessonite/kv/kvtest"
	"github.com/hessonite/kv/replica"
	"github.com/hessonite/kv/transport"
)

// heldCommit is a group of three on disk, in which node 0 leads and is committing an Add.
type heldCommit struct {
	*kvtest.Cluster
	outcome chan error // ends the commit
	added   chan error // gets the result of the Add
}

var earlyKey = []byte("counter")

func holdCommit(t *testing.T, through int, opts ...kvtest.Option) *heldCommit {
	h := &heldCommit{outcome: make(chan error), added: make(chan error, 1)}
	var hold atomic.Bool
	h.Cluster = tc.NewGroup(t, 3, append(opts, kvtest.OnDisk(),
		kvtest.WithOptions(func(i int, o *kv.Options) {
			tc.SetCommit(o, func() error {
				if i == 0 && hold.Swap(false) {
					return <-h.outcome
				}
				return nil
			})
		}))...)
	t.Cleanup(func() { close(h.outcome) })
	ctx := within(t, time.Minute)
	_, err := h.Node(through).Add(ctx, earlyKey, 1)
	must(t, err)
	time.Sleep(time.Second) // for a grant at the highest feature level
	hold.Store(true)
	go func() {
		_, err := h.Node(through).Add(ctx, earlyKey, 1)
		h.added <- err
	}()
	time.Sleep(10 * time.Millisecond)
	return h
}

// ahead returns by how many records a replica's store is ahead of the primary's.
func (h *heldCommit) ahead(i int) int {
	return int(h.Node(i).Status().LSN) - int(h.Node(0).Status().LSN)
}

func TestDisksCommitSideBySide(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := holdCommit(t, 0)
		if h.ahead(1) != 1 || h.ahead(2) != 1 {
			t.Errorf("the replicas are %d and %d records ahead, want 1", h.ahead(1), h.ahead(2))
		}
		if len(h.added) > 0 {
			t.Fatal("the write was answered before the primary's disk had it")
		}
		h.outcome <- nil
		must(t, <-h.added)
	})
}

// A primary that restarts must lead again then, so no replica may hold more.
func TestNothingIsSentEarlyWithoutAutoFailover(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := holdCommit(t, 0, kvtest.WithCoordinator(cluster.WithAutoFailover(false)))
		if h.ahead(1) != 0 {
			t.Errorf("the replica is %d records ahead", h.ahead(1))
		}
		h.outcome <- nil
		must(t, <-h.added)
	})
}

func TestPrimaryWaitsForAVersionThatAReplicaShows(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h, ctx := holdCommit(t, 0), within(t, time.Minute)
		shown, err := h.Node(1).Lookup(ctx, earlyKey, kv.Stale(time.Second))
		if err != nil || string(shown.Value) != "2" {
			t.Fatalf("the replica shows %q, %v", shown.Value, err)
		}
		go func() {
			time.Sleep(10 * time.Millisecond)
			h.outcome <- nil
		}()
		got, err := h.Node(0).Get(ctx, earlyKey, kv.AtLeast(shown.Version))
		if err != nil || string(got) != "2" {
			t.Errorf("the primary shows %q, %v", got, err)
		}
		must(t, <-h.added)
	})
}

func TestReplicaThatIsAheadComesBackByTheLog(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := holdCommit(t, 0)
		before := h.Node(0).Status()
		var cut atomic.Bool
		h.Network.Intercept(func(
			_, to cluster.NodeID, p transport.Protocol, _ *transport.Frame,
		) transport.Verdict {
			if string(to) == kvtest.ID(1) && p == "replicate" && !cut.Swap(true) {
				return transport.Break
			}
			return transport.Pass
		})
		h.WaitStatus(1, "a lost link", func(s kv.Status) bool { return s.State != replica.Following })
		time.Sleep(200 * time.Millisecond) // for its offer
		h.outcome <- nil
		must(t, <-h.added)
		h.WaitState(1, replica.Following)
		now := h.Node(0).Status()
		if now.SyncsLog == before.SyncsLog || now.SyncsFull != before.SyncsFull {
			t.Errorf("%d syncs by the log and %d in full, want one and none",
				now.SyncsLog-before.SyncsLog, now.SyncsFull-before.SyncsFull)
		}
	})
}

// The replicas keep what the primary has lost. The write happens once, and the primary gets it.
func TestPrimaryLosesWhatItHasSent(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := holdCommit(t, 1)
		h.outcome <- errors.New("the power is gone")
		must(t, <-h.added)
		h.Kill(0)
		h.Restart(0)
		tc.Settle(t, h.Cluster)
		synctest.Wait()
		for i := range h.Len() {
			got, err := h.Node(i).Get(within(t, time.Minute), earlyKey, kv.Stale(time.Second))
			if err != nil || string(got) != "2" {
				t.Errorf("node %d has %q, %v", i, got, err)
			}
		}
		tc.Same(t, h.Node(0), h.Node(h.Primary()))
	})
}

// The successor has the whole log, but the primary's disk never gets its end. The next term must
// not begin within what the successor holds.
func TestHandOverWhileTheLastCommitFails(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h, ctx := holdCommit(t, 1), within(t, time.Minute)
		ended := make(chan error, 1)
		go func() { ended <- h.Node(0).HandOver(ctx, "") }()
		h.WaitState(0, replica.Draining)
		h.WaitStatus(0, "the end of the drain",
			func(s kv.Status) bool { return s.State != replica.Draining })
		time.Sleep(100 * time.Millisecond)
		h.outcome <- errors.New("the disk is broken")
		if err := <-ended; err == nil {
			t.Error("the hand-over has happened")
		}
		must(t, <-h.added)
		for i := 1; i < h.Len(); i++ {
			if s := h.Node(i).Status(); s.State == replica.Failed {
				t.Errorf("node %d has failed: %v", i, s.Reason)
			}
		}
		if got, err := h.Node(2).Get(ctx, earlyKey); err != nil || string(got) != "2" {
			t.Errorf("the counter is %q, %v", got, err)
		}
	})
}
