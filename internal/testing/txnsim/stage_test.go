//go:build heavy

package txnsim

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/testing/testcluster"
	"github.com/hessonite/kv/kvtest"
)

// The nodes of a stage.
const (
	home        = iota // the primary of the key a
	homeReplica        // its replica
	away               // the primary of the keys b and c
	awayReplica
	caller // no member
)

// stage is a cluster of two groups for directed tests. Its links have no delay.
type stage struct {
	*kvtest.Cluster
	t       *testing.T
	ctx     context.Context
	tap     *tap
	a, b, c []byte // in ascending order of their shards
	// allPrepare makes countUp also read another key in both groups. Then the home's group is not
	// the last agent, and prepares too.
	allPrepare bool
}

// onStage runs f in virtual time. Afterwards nothing of any transaction may be left.
func onStage(t *testing.T, f func(s *stage), opts ...kvtest.Option) {
	synctest.Test(t, func(t *testing.T) {
		s := &stage{t: t, ctx: testcluster.Within(t, 10*time.Minute),
			a: keyIn(0), b: keyIn(cluster.NumShards - 2), c: keyIn(cluster.NumShards - 1)}
		s.Cluster = kvtest.NewCluster(t, caller+1,
			append(opts, kvtest.WithCoordinator(cluster.WithAutoFailover(true)))...)
		s.tap = newTap(s.Network, func(string) {})
		testcluster.Primary(t, s.Cluster, home)
		for i := homeReplica; i <= awayReplica; i++ {
			testcluster.Follow(t, s.Cluster, i, home)
		}
		s.split(home, cluster.Slots(cluster.NumSlots/2, cluster.NumSlots-1), away, awayReplica)
		testcluster.InSync(t, s.Cluster, awayReplica)
		f(s)
		s.Network.Heal()
		awaitRest(t, s.Cluster)
	})
}

// inBothCommits runs f on a stage with a last agent, and on one without.
func inBothCommits(t *testing.T, f func(s *stage)) {
	for name, allPrepare := range map[string]bool{"all prepare": true, "last agent": false} {
		t.Run(name, func(t *testing.T) {
			onStage(t, func(s *stage) { s.allPrepare = allPrepare; f(s) })
		})
	}
}

func keyIn(shard cluster.Shard) []byte {
	for i := 0; ; i++ {
		if key := fmt.Append(nil, "key", i); cluster.KeySlot(key).Shard() == shard {
			return key
		}
	}
}

func slotsAround(key []byte) cluster.SlotSet { return cluster.KeySlot(key).Shard().Slots() }

func (s *stage) must(err error) {
	s.t.Helper()
	testcluster.Must(s.t, err)
}

func (s *stage) split(primary int, slots cluster.SlotSet, to ...int) {
	s.t.Helper()
	var ids []string
	for _, i := range to {
		ids = append(ids, kvtest.ID(i))
	}
	_, err := s.Node(primary).Split(s.ctx, slots, ids)
	s.must(err)
	testcluster.Settle(s.t, s.Cluster)
}

// start runs f beside the test. The channel gets its error.
func (s *stage) start(f func() error) <-chan error {
	result := make(chan error, 1)
	go func() { result <- f() }()
	s.t.Cleanup(synctest.Wait)
	return result
}

// stopAt calls f. When the caller sends a step to a node, all that one node sends to another is
// held back from then on, until the network is healed. stopAt returns once that is so.
func (s *stage) stopAt(at step, node, from, to int, f func() error) <-chan error {
	s.t.Helper()
	sprung := make(chan struct{})
	s.tap.on(func(m sighting) bool { return m.step == at && m.from == caller && m.to == node },
		func(sighting) {
			s.Network.Partition(nodeID(from), nodeID(to))
			close(sprung)
		})
	result := s.start(f)
	select {
	case <-sprung:
	case err := <-result:
		s.t.Fatalf("the call has returned before step %d: %v", at, err)
	}
	synctest.Wait()
	return result
}

// hold is stopAt for the request itself.
func (s *stage) hold(at step, node int, f func() error) <-chan error {
	s.t.Helper()
	return s.stopAt(at, node, caller, node, f)
}

// release heals the network, and expects calls to succeed.
func (s *stage) release(results ...<-chan error) {
	s.t.Helper()
	s.Network.Heal()
	for _, result := range results {
		s.must(<-result)
	}
}

// countUp is a transaction of the caller that adds 1 to a, b and c. It counts its runs.
func (s *stage) countUp(runs *int) func() error {
	return func() error {
		return s.Node(caller).Transact(s.ctx, func(tx *kv.Tx) error {
			if *runs++; s.allPrepare {
				_, _ = tx.GetMany([][]byte{keyIn(1), keyIn(cluster.NumShards - 3)})
			}
			for _, key := range [][]byte{s.a, s.b, s.c} {
				tx.Add(key, 1)
			}
			return nil
		})
	}
}

// want expects that default reads of a, b and c give these values. "" stands for none.
func (s *stage) want(values ...string) {
	s.t.Helper()
	for i, key := range [][]byte{s.a, s.b, s.c}[:len(values)] {
		got, err := s.Node(home).Get(s.ctx, key)
		if s.must(ignoreAbsence(err)); string(got) != values[i] {
			s.t.Errorf("%c holds %q, want %q", 'a'+i, got, values[i])
		}
	}
}

// wantWaiting expects that a call has not returned.
func (s *stage) wantWaiting(result <-chan error) {
	s.t.Helper()
	if synctest.Wait(); len(result) > 0 {
		s.t.Fatalf("the call has not waited: %v", <-result)
	}
}
