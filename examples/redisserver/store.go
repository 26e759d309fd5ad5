package main

import (
	"context"
	"errors"

	"github.com/hessonite/kv"
)

// storeLevel is the feature level that a node needs for the calls of store.
const storeLevel = 3

// store holds the calls of kv.Node that an upgraded cluster refuses until its level is raised.
type store interface {
	Update(context.Context, []byte, updateFunc, ...kv.WriteOption) (kv.Version, error)
	GetMany(context.Context, [][]byte, ...kv.ReadOption) ([]kv.Item, error)
	Count(context.Context, []byte, ...kv.ScanOption) (int, error)
}

type updateFunc = func(old kv.Item, b *kv.Batch) error

// store returns the node, or its fallback. It asks for the level first, because a call would wait
// for seconds before it is refused.
func (s *server) store() store {
	if s.cfg.clustered() && s.node.View().Level < storeLevel {
		return fallback{s}
	}
	return s.node
}

// fallback is a store for every feature level, as far as the commands need one. It stores the same
// values as the node, but never repeats a write whose outcome is unknown.
type fallback struct{ s *server }

// add stands for Node.Add, which needs the level too. It is an update, and takes its turn as one.
func (f fallback) add(
	ctx context.Context, key []byte, by int64, opts []kv.WriteOption,
) (sum int64, err error) {
	err = f.s.turns.update(ctx, f, key, func(old kv.Item, b *kv.Batch) (err error) {
		e := cellOf(old)
		sum, err = e.add(by)
		e.writeTo(b, key)
		return err
	}, opts)
	return sum, err
}

// Update takes every conflict for the work of another writer. So the conditions that fill adds must
// hold for the entry that it got.
func (f fallback) Update(
	ctx context.Context, key []byte, fill updateFunc, opts ...kv.WriteOption,
) (kv.Version, error) {
	for {
		old, err := f.s.node.Lookup(ctx, key, readOf(f.s)...)
		if err != nil && !errors.Is(err, kv.ErrNotFound) {
			return kv.Version{}, err
		}
		var b kv.Batch
		b.Require(key, old.Version)
		if err := fill(old, &b); err != nil || b.Len() == 1 {
			return old.Version, err
		}
		v, err := f.s.node.Write(ctx, &b, opts...)
		if !lost(err) {
			return v, err
		}
	}
}

// GetMany reads key by key: each value was there at some moment of the call.
func (f fallback) GetMany(
	ctx context.Context, keys [][]byte, opts ...kv.ReadOption,
) (items []kv.Item, err error) {
	items = make([]kv.Item, len(keys))
	for i, key := range keys {
		items[i], err = f.s.node.Lookup(ctx, key, opts...)
		if err != nil && !errors.Is(err, kv.ErrNotFound) {
			return nil, err
		}
	}
	return items, nil
}

func (f fallback) Count(ctx context.Context, prefix []byte, opts ...kv.ScanOption) (int, error) {
	n := 0
	for _, err := range f.s.node.Scan(ctx, prefix, opts...) {
		if err != nil {
			return 0, err
		}
		n++
	}
	return n, nil
}
