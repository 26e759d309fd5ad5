//go:build heavy

package kvlock

import (
	"bytes"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/kvtest"
)

// turns takes the lock three times. Each token must be above the one before, and the first one
// above last. It returns the last token.
func turns(t *testing.T, n *kv.Node, last uint64) uint64 {
	t.Helper()
	for range 3 {
		l := acquire(t, n)
		if l.Token() <= last {
			t.Fatalf("token %d follows token %d", l.Token(), last)
		}
		last = l.Token()
		is(t, l.Release(t.Context()), nil)
	}
	return last
}

func backUp(t *testing.T, n *kv.Node) []byte {
	t.Helper()
	var file bytes.Buffer
	_, err := n.Backup(t.Context(), &file, kv.Version{})
	is(t, err, nil)
	return file.Bytes()
}

func restore(t *testing.T, n *kv.Node, file []byte) {
	t.Helper()
	_, err := kv.Restore(t.Context(), n, bytes.NewReader(file))
	is(t, err, nil)
}

// takeAsEarlierRelease takes the lock as commit 532478a does, and returns the token.
func takeAsEarlierRelease(t *testing.T, n *kv.Node) (token uint64, err error) {
	lock, counter := []byte("kvlock:{jobs}jobs:lock"), []byte("kvlock:{jobs}jobs:token")
	_, err = n.Update(t.Context(), counter, func(old kv.Item, b *kv.Batch) error {
		token, _ = strconv.ParseUint(string(old.Value), 10, 64)
		token++
		b.Set(counter, strconv.AppendUint(nil, token, 10))
		b.Set(lock, []byte("earlier"), kv.IfAbsent(), kv.TTL(ttl))
		return nil
	})
	return token, err
}

// turnOfEarlierRelease also frees the lock.
func turnOfEarlierRelease(t *testing.T, n *kv.Node) (uint64, error) {
	token, err := takeAsEarlierRelease(t, n)
	if err == nil {
		err = n.Delete(t.Context(), seek(t, n).keys.lock)
	}
	return token, err
}

func TestTokensRiseAcrossRestores(t *testing.T) {
	alone(t, func(t *testing.T, n *kv.Node) {
		unused := backUp(t, n)
		last := turns(t, n, 0)
		used := backUp(t, n)
		last = turns(t, n, last)
		for _, file := range [][]byte{used, used, unused} {
			time.Sleep(time.Second)
			restore(t, n, file)
			last = turns(t, n, last)
		}
	})
}

func TestTokensRiseAboveStoredCounters(t *testing.T) {
	alone(t, func(t *testing.T, n *kv.Node) {
		ctx, last := t.Context(), uint64(0)
		for range 3 {
			var err error
			last, err = turnOfEarlierRelease(t, n)
			is(t, err, nil)
		}
		is(t, n.Set(ctx, []byte("kvlock:{unused}unused:token"), []byte("1")), nil)
		turns(t, n, last) // the first one deletes the counter
		if deleted, err := DeleteCounters(ctx, n); deleted != 1 || err != nil {
			t.Errorf("%d counters were deleted: %v", deleted, err)
		}
		nothingIsLeft(t, n)
	})
}

func TestCounterThatIsAheadStays(t *testing.T) {
	alone(t, func(t *testing.T, n *kv.Node) {
		is(t, n.Set(t.Context(), seek(t, n).keys.token, []byte("1000000")), nil)
		last := turns(t, n, 1000000)
		_, err := DeleteCounters(t.Context(), n)
		is(t, err, nil)
		turns(t, n, last)
	})
}

func TestTokensRiseWhereverTheSlotGoes(t *testing.T) {
	inCluster(t, func(t *testing.T, c *kvtest.Cluster) {
		ctx, n := within(t, time.Minute), c.Node(outsider)
		slots := cluster.KeySlot([]byte(name)).Shard().Slots()
		last := turns(t, n, 0)
		_, err := c.Node(primary).Split(ctx, slots, []string{kvtest.ID(1)})
		is(t, err, nil)
		last = turns(t, n, last)
		is(t, n.Replicate(ctx, kvtest.ID(1)), nil) // a move
		c.Kill(1)
		last = turns(t, n, last)
		is(t, n.Forget(ctx, kvtest.ID(1)), nil)
		is(t, n.ReleaseSlots(ctx, slots), nil)
		is(t, n.Detach(ctx), nil)
		_, err = n.AssignSlots(ctx, slots)
		is(t, err, nil)
		turns(t, n, last)
	})
}

// The lock is first used when its slot has left the group that was restored.
func TestTokensRiseAfterARestoreAndASplit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		old := kvtest.NewGroup(t, 1).Node(0)
		file := backUp(t, old)
		last := turns(t, old, 0)
		c, ctx := kvtest.NewCluster(t, 2), within(t, time.Minute)
		restore(t, c.Node(0), file)
		_, err := c.Node(0).AssignSlots(ctx, cluster.AllSlots(), kv.Adopt())
		is(t, err, nil)
		is(t, c.Node(1).Replicate(ctx, kvtest.ID(0)), nil)
		shard := cluster.KeySlot([]byte(name)).Shard()
		_, err = c.Node(0).Split(ctx, shard.Slots(), []string{kvtest.ID(1)})
		is(t, err, nil)
		turns(t, c.Node(0), last)
	})
}
