//go:build heavy

package txnsim

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/testing/testcluster"
	"github.com/hessonite/kv/kvtest"
)

// These tests put a write between two steps of a read within one node. They use the disk, because
// reads in memory take the locks of their shards anyway.

// once is something that happens the next time that the store reaches a step.
type once struct{ f atomic.Pointer[func()] }

func (o *once) set(f func()) { o.f.Store(&f) }

func (o *once) reached() {
	if f := o.f.Swap(nil); f != nil {
		(*f)()
	}
}

// watchedStore is a store on disk that tells a test of its steps.
type watchedStore struct {
	storage.Durable
	beforeLock, beforeCurrent, beforeGetMany, beforeCommit, afterKeys once
}

func (e *watchedStore) Lock(s cluster.Shard) {
	e.beforeLock.reached()
	e.Durable.Lock(s)
}

func (e *watchedStore) Current(slot cluster.Slot, key []byte) (storage.Entry, bool) {
	e.beforeCurrent.reached()
	return e.Durable.Current(slot, key)
}

func (e *watchedStore) GetMany(keys []storage.Key, bytes int) ([]storage.Entry, error) {
	e.beforeGetMany.reached()
	return e.Durable.GetMany(keys, bytes)
}

func (e *watchedStore) Keys(
	ctx context.Context, r storage.Range, reverse bool, f func(key []byte) bool,
) error {
	defer e.afterKeys.reached()
	return e.Durable.Keys(ctx, r, reverse, f)
}

// watchedNode opens a primary whose key index is ready.
func watchedNode(t *testing.T) (context.Context, *kv.Node, *watchedStore) {
	e := &watchedStore{}
	c := kvtest.NewGroup(t, 1, kvtest.OnDisk(), kvtest.WithOptions(func(_ int, o *kv.Options) {
		testcluster.SetCommit(o, func() error { e.beforeCommit.reached(); return nil })
		testcluster.Hooks(o).Engine = func(inner storage.Engine) storage.Engine {
			e.Durable = inner.(storage.Durable)
			return e
		}
	}))
	ctx := testcluster.Within(t, time.Minute)
	testcluster.Must(t, scanTwice(ctx, c.Node(0), func() {}))
	return ctx, c.Node(0), e
}

// scanTwice fails if two scans of one run differ.
func scanTwice(ctx context.Context, n *kv.Node, between func()) error {
	var differ error // outlasts a run that is lost afterwards
	err := n.ReadTransact(ctx, func(tx *kv.ReadTx) error {
		var found [2]int
		for i := range found {
			for _, err := range tx.Scan(nil) {
				if found[i]++; err != nil {
					return err
				}
			}
			between()
		}
		if found[0] != found[1] {
			differ = errors.New("the second scan of a run finds a phantom")
		}
		return nil
	})
	return errors.Join(err, differ)
}

func TestScanMeetsAWriteAfterItsLookAtTheIndex(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, n, e := watchedNode(t)
		set := errors.New("no key was set")
		e.afterKeys.set(func() { set = n.Set(ctx, []byte("new"), nil) })
		testcluster.Must(t, scanTwice(ctx, n, func() {}))
		testcluster.Must(t, set)
	})
}

// The write has passed the conflict table and is not in the log yet: it saves an entry for a
// snapshot. The test runs in real time, because the scan then waits for a mutex.
func TestScanWaitsForAWriteThatHasPassedTheTable(t *testing.T) {
	ctx, n, e := watchedNode(t)
	written, scanned, goOn := make(chan struct{}), make(chan error, 1), make(chan struct{})
	free := sync.OnceFunc(func() { close(goOn) })
	testcluster.Must(t, n.Snapshot(ctx, nil, func(*kv.ReadTx) error {
		defer close(written)
		e.beforeCurrent.set(func() {
			e.beforeLock.set(free)
			go func() { scanned <- scanTwice(ctx, n, func() { free(); <-written }) }()
			select {
			case <-goOn:
			case <-ctx.Done():
			}
		})
		return n.Set(ctx, []byte("new"), nil)
	}))
	select {
	case err := <-scanned:
		testcluster.Must(t, err)
	case <-ctx.Done():
		t.Fatal("the scan has not ended")
	}
}

func TestReadWaitsForAPendingWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, n, e := watchedNode(t)
		key, set := []byte("key"), make(chan error, 1)
		e.beforeCommit.set(func() { time.Sleep(10 * time.Millisecond) })
		go func() { set <- n.Set(ctx, key, []byte("1")) }()
		synctest.Wait()
		testcluster.Must(t, n.Transact(ctx, func(tx *kv.Tx) error {
			old, err := tx.Get(key)
			tx.Set(key, append(old, '2'))
			return ignoreAbsence(err)
		}))
		testcluster.Must(t, <-set)
		if got, err := n.Get(ctx, key); string(got) != "12" {
			t.Errorf("the key holds %q, %v", got, err)
		}
	})
}

// A read waits for the disk if any of its keys has a pending write.
func TestReadWaitsOnlyForItsOwnShards(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const commitTime = 10 * time.Millisecond
		ctx, n, e := watchedNode(t)
		below, written, above := []byte("b"), []byte("c"), []byte("a")
		if lo, mid, hi := cluster.KeySlot(below).Shard(), cluster.KeySlot(written).Shard(),
			cluster.KeySlot(above).Shard(); lo >= mid || mid >= hi {
			t.Fatalf("the shards %d, %d and %d do not ascend", lo, mid, hi)
		}
		testcluster.Must(t, errors.Join(n.Set(ctx, below, nil), n.Set(ctx, above, nil)))
		set := make(chan error, 1)
		e.beforeCommit.set(func() { time.Sleep(commitTime) })
		go func() { set <- n.Set(ctx, written, []byte("1")) }()
		synctest.Wait()
		read := func(keys ...[]byte) (items []kv.Item, took time.Duration) {
			began := time.Now()
			testcluster.Must(t, n.ReadTransact(ctx, func(tx *kv.ReadTx) (err error) {
				items, err = tx.GetMany(keys)
				return err
			}))
			return items, time.Since(began)
		}
		if _, took := read(below, above); took > 0 {
			t.Errorf("a read of other shards has waited for %v", took)
		}
		if items, took := read(below, written, above); string(items[1].Value) != "1" {
			t.Errorf("after %v, a read finds %q in the written key", took, items[1].Value)
		}
		testcluster.Must(t, <-set)
	})
}

func TestSnapshotMeetsAWriteBeforeItsLookAtTheStore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, n, e := watchedNode(t)
		key, set := []byte("key"), errors.New("no key was set")
		testcluster.Must(t, n.Set(ctx, key, []byte("old")))
		testcluster.Must(t, n.Snapshot(ctx, nil, func(tx *kv.ReadTx) error {
			e.beforeGetMany.set(func() { set = n.Set(ctx, key, []byte("new")) })
			if got, err := tx.Get(key); string(got) != "old" {
				t.Errorf("the snapshot has %q, %v", got, err)
			}
			return set
		}))
	})
}
