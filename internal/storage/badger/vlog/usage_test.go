package vlog

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"
)

// TestChoose writes values into a model of the value logs, and renews what Choose
// says. The logs stay small, and little is written twice. When nobody writes any more, they shrink
// further.
func TestChoose(t *testing.T) {
	const keys, logSize = 10_000, 800 // in values
	rand := rand.New(rand.NewPCG(1, 0))
	for _, tt := range []struct {
		name     string
		next     func(i int) int // the key that is written
		most     float64         // size of the finished logs, in live data
		renewals float64         // for each write
	}{
		{"at random", func(int) int { return rand.IntN(keys) }, 2.3, 0.25},
		{"in turn", func(i int) int { return i % keys }, 2.3, 0.01},
		{"half of them never again", func(i int) int {
			if i < keys {
				return i
			}
			return rand.IntN(keys / 2)
		}, 2.3, 0.6},
	} {
		where := map[int]uint64{} // the log that has a key's value
		sizes, now, filled := map[uint64]int64{}, uint64(1), 0
		write := func(key int) {
			where[key] = now
			if filled++; filled == logSize {
				sizes[now] = logSize
				now, filled = now+1, 0
			}
		}
		renewed, most := 0, 0.0
		renew := func(urgency Urgency) {
			live := map[uint64]int64{}
			for _, id := range where {
				live[id]++
			}
			var logs []Usage
			for id, size := range sizes {
				logs = append(logs, Usage{id, size, live[id]})
			}
			ids, _ := Choose(logs, urgency, math.MaxInt64)
			for key := range keys {
				if slices.Contains(ids, where[key]) {
					write(key)
					renewed++
				}
			}
			for _, id := range ids {
				delete(sizes, id)
			}
		}
		const writes = 20 * keys
		for i := range writes {
			write(tt.next(i))
			if i%logSize == 0 {
				renew(Busy)
				most = max(most, float64(len(sizes)*logSize)/float64(len(where)))
			}
		}
		again := float64(renewed) / writes
		if most > tt.most || again > tt.renewals {
			t.Errorf("%s: the logs took %.2f times the live data, and %.2f values were renewed "+
				"for each write", tt.name, most, again)
		}
		renew(Calm)
		if left := float64(len(sizes)*logSize) / keys; left > 2 {
			t.Errorf("%s: when nobody writes, the logs take %.2f times the live data",
				tt.name, left)
		}
		t.Logf("%s: %.2f, %.2f", tt.name, most, again)
	}
}
