package testcluster

import (
	"context"
	"sync/atomic"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/kvtest"
)

// Index stands in for the key index of a node in memory. Its build goes as far as the test says.
type Index struct {
	storage.Engine
	Keeps  atomic.Int64 // calls of KeepIndex
	status atomic.Pointer[storage.IndexStatus]
}

// Indexes returns an Index for each of n nodes, and the option that puts them in place. configure
// may change further options.
func Indexes(n int, configure ...func(*kv.Options)) ([]Index, kvtest.Option) {
	all := make([]Index, n)
	return all, kvtest.WithOptions(func(i int, o *kv.Options) {
		Hooks(o).Engine = func(e storage.Engine) storage.Engine {
			all[i].Engine = e
			return &all[i]
		}
		for _, f := range configure {
			f(o)
		}
	})
}

// Build makes the index one whose build has passed so many of 1,000 keys.
func (x *Index) Build(done int64) {
	x.status.Store(&storage.IndexStatus{State: storage.IndexBuilding, Done: done, Total: 1000})
}

// Finish makes the index ready.
func (x *Index) Finish() { x.status.Store(&storage.IndexStatus{State: storage.IndexReady}) }

// Index implements storage.KeyIndex.
func (x *Index) Index() storage.IndexStatus {
	if s := x.status.Load(); s != nil {
		return *s
	}
	return storage.IndexStatus{}
}

// KeepIndex implements storage.KeyIndex.
func (x *Index) KeepIndex() {
	x.Keeps.Add(1)
	x.status.CompareAndSwap(nil, &storage.IndexStatus{State: storage.IndexBuilding, Total: 1000})
}

// Keys implements storage.KeyIndex. It leaves scans to the slots.
func (x *Index) Keys(context.Context, storage.Range, bool, func([]byte) bool) error {
	return storage.ErrNoIndex
}
