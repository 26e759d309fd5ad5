package main

import (
	"github.com/Yiling-J/theine-go"
	"github.com/dgraph-io/ristretto/v2"
	"github.com/hashicorp/golang-lru/simplelru"
	"github.com/maypok86/otter/v2"
)

// cachePeers return the hit ratios of other caches that hold so many entries.
func cachePeers() map[string]func(trace []int, entries int) (float64, error) {
	return map[string]func([]int, int) (float64, error){
		"LRU": lruHits, "otter": otterHits, "theine": theineHits, "ristretto": ristrettoHits,
	}
}

func lruHits(trace []int, entries int) (float64, error) {
	c, err := simplelru.NewLRU(entries, nil)
	if err != nil {
		return 0, err
	}
	return hitRatio(trace, func(k int) bool {
		_, hit := c.Get(k)
		if !hit {
			c.Add(k, nil)
		}
		return hit
	}), nil
}

func otterHits(trace []int, entries int) (float64, error) {
	// With this executor it loses no reads, however busy the machine is.
	c, err := otter.New(&otter.Options[int, bool]{
		MaximumSize: entries, Executor: func(f func()) { f() },
	})
	if err != nil {
		return 0, err
	}
	return hitRatio(trace, func(k int) bool {
		_, hit := c.GetIfPresent(k)
		if !hit {
			c.Set(k, true)
		}
		return hit
	}), nil
}

func theineHits(trace []int, entries int) (float64, error) {
	c, err := theine.NewBuilder[int, bool](int64(entries)).Build()
	if err != nil {
		return 0, err
	}
	defer c.Close()
	return hitRatio(trace, func(k int) bool {
		_, hit := c.Get(k)
		if !hit {
			c.Set(k, true, 1)
		}
		return hit
	}), nil
}

func ristrettoHits(trace []int, entries int) (float64, error) {
	c, err := ristretto.NewCache(&ristretto.Config[string, bool]{
		NumCounters: 10 * int64(entries), MaxCost: int64(entries),
		BufferItems: 64, IgnoreInternalCost: true,
	})
	if err != nil {
		return 0, err
	}
	defer c.Close()
	return hitRatio(trace, func(k int) bool {
		key := string(cacheKey(nil, k)) // it does not hash integers
		_, hit := c.Get(key)
		if !hit {
			c.Set(key, true, 1)
			c.Wait() // it would drop writes that come too fast
		}
		return hit
	}), nil
}
