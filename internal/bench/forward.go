package main

import (
	"context"
	"fmt"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
)

const (
	forwardKeys    = 100_000
	forwardSize    = 100
	forwardWorkers = 64
	forwardOps     = 400_000
	members        = 3
)

// entrance is a member that requests can be sent to, whoever holds their keys.
type entrance struct {
	set setter
	get func(h *hand, k []byte) (size int, err error)
}

// forwardWorks measure requests to a member that need not be the one that holds the key.
func forwardWorks() []work {
	return []work{{
		name: "forward",
		title: fmt.Sprintf("set and get 100 bytes at any of %d members over TCP, %d goroutines",
			members, forwardWorkers),
		lanes: []lane{
			{"kv", func(ctx context.Context, e *env) (figures, error) {
				return forwardKV(ctx, e, false)
			}},
			{"kv, always forwarded", func(ctx context.Context, e *env) (figures, error) {
				return forwardKV(ctx, e, true)
			}},
		},
	}}
}

// through measures sets and then gets, each at a random entrance.
func through(ctx context.Context, e *env, ops int, doors []entrance) (figures, error) {
	keys := e.n(forwardKeys)
	if err := fill(ctx, keys, forwardSize, forwardWorkers, doors[0].set); err != nil {
		return nil, fmt.Errorf("fill: %w", err)
	}
	set := func(h *hand, i int) error {
		return doors[h.rnd.IntN(len(doors))].set(h.ctx, h.someKey(keys), h.value(forwardSize, i))
	}
	get := func(h *hand, _ int) error {
		size, err := doors[h.rnd.IntN(len(doors))].get(h, h.someKey(keys))
		if err == nil && size != forwardSize {
			err = errWrongSize
		}
		return err
	}
	out := figures{}
	for _, part := range []struct {
		name string
		op   func(h *hand, i int) error
	}{{"set ", set}, {"get ", get}} {
		f, err := drive{workers: forwardWorkers, ops: e.n(ops), op: part.op}.run(ctx)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", part.name, err)
		}
		out.take(f, part.name, "", "ops/s", "p50 µs", "p99 µs", "allocs/op", "cpu µs/op",
			"busy cores", "queued threads")
	}
	return out, nil
}

// forwardKV has three groups of one node, each with a third of the slots. Requests go to them, or
// all to a fourth node, which holds nothing.
func forwardKV(ctx context.Context, e *env, always bool) (figures, error) {
	g := newGroup(e, true, false)
	var nodes []*kv.Node
	for i := range members {
		n, err := g.open(ctx, fmt.Sprintf("n%d", i), kv.Options{})
		if err != nil {
			return nil, err
		}
		first, last := i*cluster.NumSlots/members, (i+1)*cluster.NumSlots/members-1
		if _, err := n.AssignSlots(ctx,
			cluster.Slots(cluster.Slot(first), cluster.Slot(last))); err != nil {
			return nil, fmt.Errorf("assign slots %d to %d: %w", first, last, err)
		}
		nodes = append(nodes, n)
	}
	if always {
		n, err := g.open(ctx, "front", kv.Options{})
		if err != nil {
			return nil, err
		}
		nodes = append(nodes, n)
	}
	view := g.coord.View().Version
	for _, n := range nodes {
		if err := n.Wait(ctx, func(s kv.Status) bool { return s.View >= view }); err != nil {
			return nil, fmt.Errorf("wait for the view: %w", err)
		}
	}
	if always {
		nodes = nodes[members:]
	}
	var doors []entrance
	for _, n := range nodes {
		doors = append(doors, entrance{
			set: func(ctx context.Context, k, v []byte) error { return n.Set(ctx, k, v) },
			get: func(h *hand, k []byte) (int, error) {
				v, err := n.Get(h.ctx, k)
				return len(v), err
			},
		})
	}
	return through(ctx, e, forwardOps, doors)
}
