package main

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"

	kv "github.com/hessonite/kv"
)

const (
	cacheKeys     = 1_000_000
	cacheRequests = 4_000_000 // the first half warms the caches
	cacheBytes    = 16 << 20
	cacheValue    = 100
)

// workload describes a sequence of requests. Keys follow a Zipf distribution.
type workload struct {
	name  string
	skew  float64
	scans bool // the last fifth of each eighth of the requests is for keys that never come again
	moves bool // other keys are popular in each quarter of the requests
}

// evictWorks measure eviction.
func evictWorks() []work {
	hits := work{name: "evict-hits", title: fmt.Sprintf(
		"hit ratio with %s keys, values of %d bytes and MaxMemory %d MiB",
		number(cacheKeys), cacheValue, cacheBytes>>20)}
	for _, w := range []workload{
		{name: "Zipf 0.99", skew: 0.99},
		{name: "Zipf 0.8", skew: 0.8},
		{name: "Zipf 0.99 with scans", skew: 0.99, scans: true},
		{name: "Zipf 0.99, moving", skew: 0.99, moves: true},
	} {
		hits.lanes = append(hits.lanes, lane{w.name, w.measure})
	}
	writes := work{name: "evict-writes", title: "one writer sets new evictable keys of 100 bytes"}
	for _, l := range []struct {
		name  string
		limit int64
		disk  bool
	}{
		{"memory, no limit", 0, false}, {"memory, 64 MiB", 64 << 20, false},
		{"memory, 4 MiB", 4 << 20, false}, {"disk, no limit", 0, true}, {"disk, 4 MiB", 4 << 20, true},
	} {
		writes.lanes = append(writes.lanes, lane{l.name, func(ctx context.Context, e *env) (figures, error) {
			if l.disk {
				return writeCache(ctx, kv.Options{MaxMemory: l.limit, Dir: e.dir}, e.n(50_000))
			}
			return writeCache(ctx, kv.Options{MaxMemory: l.limit}, e.n(1_000_000))
		}})
	}
	return []work{hits, writes}
}

func cacheKey(b []byte, k int) []byte { return fmt.Appendf(b[:0], "key:%09d", k) }

// writeCache fills a node with so many entries, and measures as many writes again.
func writeCache(ctx context.Context, o kv.Options, ops int) (f figures, err error) {
	n, err := kv.Open(ctx, o)
	if err != nil {
		return nil, err
	}
	defer n.Close()
	for round := range 2 {
		f, err = drive{workers: 1, ops: ops, op: func(h *hand, i int) error {
			h.key = cacheKey(h.key, round*ops+i)
			return n.Set(h.ctx, h.key, h.value(cacheValue, i), kv.Evictable())
		}}.run(ctx)
		if err != nil {
			return nil, err
		}
	}
	if o.MaxMemory > 0 {
		f["live % of MaxMemory"] = liveShare(n.Status().Keys, o.MaxMemory)
	}
	return f, nil
}

// liveShare returns what the records of so many entries take of a limit, in percent.
func liveShare(entries, limit int64) float64 {
	const header = 16
	return 100 * float64(entries) * float64(header+len(cacheKey(nil, 0))+cacheValue) / float64(limit)
}

// trace returns the keys of the requests. They are the same in each run.
func (w workload) trace(keys, requests int) []int {
	sums, sum := make([]float64, keys), 0.0
	for i := range sums {
		sum += math.Pow(float64(i+1), -w.skew)
		sums[i] = sum
	}
	rnd, out := rand.New(rand.NewPCG(1, 2)), make([]int, requests)
	for i := range out {
		out[i], _ = slices.BinarySearch(sums, rnd.Float64()*sum)
		if w.moves {
			out[i] = (out[i] + i*4/requests*keys/4) % keys
		}
		if w.scans && i*40/requests%5 == 4 {
			out[i] = keys + i
		}
	}
	return out
}

func (w workload) measure(ctx context.Context, e *env) (figures, error) {
	trace, limit := w.trace(e.n(cacheKeys), e.n(cacheRequests)), int64(max(e.n(cacheBytes), 1<<20))
	ratio, entries, err := nodeHits(ctx, trace, limit)
	if err != nil {
		return nil, err
	}
	return figures{
		"hits % kv": ratio, "entries": float64(entries), "live % of MaxMemory": liveShare(entries, limit),
	}, nil
}

// hitRatio returns the hits in the second half of a trace, in percent. ask reads a key, and sets it
// after a miss.
func hitRatio(trace []int, ask func(key int) (hit bool)) float64 {
	hits, warm := 0, len(trace)/2
	for i, key := range trace {
		if ask(key) && i >= warm {
			hits++
		}
	}
	return 100 * float64(hits) / float64(len(trace)-warm)
}

// nodeHits returns the hit ratio of a node, and how many entries it held on average meanwhile.
func nodeHits(ctx context.Context, trace []int, limit int64) (float64, int64, error) {
	n, err := kv.Open(ctx, kv.Options{MaxMemory: limit})
	if err != nil {
		return 0, 0, err
	}
	defer n.Close()
	var key []byte
	var entries, samples int64
	v, asked := value(cacheValue), 0
	ratio := hitRatio(trace, func(k int) bool {
		if asked++; asked > len(trace)/2 && asked%(len(trace)/1000+1) == 0 {
			entries, samples = entries+n.Status().Keys, samples+1
		}
		key = cacheKey(key, k)
		_, failed := n.Get(ctx, key)
		miss := errors.Is(failed, kv.ErrNotFound)
		if miss {
			failed = n.Set(ctx, key, v, kv.Evictable())
		}
		if failed != nil {
			err = failed
		}
		return !miss
	})
	return ratio, entries / samples, err
}
