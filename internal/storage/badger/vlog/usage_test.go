package vlog

import (
	"math"
	"math/rand/v2"
	"testing"
)

// TestWorthRenewing writes values into a model of the value logs, and renews what WorthRenewing
// says. The logs stay small, and little is written twice. When nobody writes any more, they shrink
// further.
func TestWorthRenewing(t *testing.T) {
	const keys, logSize = 10_000, 800 // in values
	rand := rand.New(rand.NewPCG(1, 0))
	for _, tt := range []struct {
		name     string
		next     func(i int) int // the key that is written
		most     float64         // size of the finished logs, in live data
		renewals float64         // for each write
	}{
		{"at random", func(int) int { return rand.IntN(keys) }, 2.7, 0.25},
		{"in turn", func(i int) int { return i % keys }, 2.7, 0.01},
		{"half of them never again", func(i int) int {
			if i < keys {
				return i
			}
			return rand.IntN(keys / 2)
		}, 2.7, 0.6},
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
		renew := func(busy bool) {
			u := Usage{Sizes: sizes}
			for id := uint64(1); id < now; id++ {
				if sizes[id] > 0 {
					u.Ends = append(u.Ends, End{Last: id})
				}
			}
			u.Live = make([]int64, len(u.Ends))
			for _, id := range where {
				for i, en := range u.Ends {
					if id == en.Last {
						u.Live[i]++
					}
				}
			}
			end, ok, _ := u.WorthRenewing(math.MaxInt64, busy)
			if !ok {
				return
			}
			for key, id := range where {
				if id <= end.Last {
					write(key)
					renewed++
				}
			}
			for id := range sizes {
				if id <= end.Last {
					delete(sizes, id)
				}
			}
		}
		const writes = 20 * keys
		for i := range writes {
			write(tt.next(i))
			if i%logSize == 0 {
				renew(true)
				most = max(most, float64(len(sizes)*logSize)/float64(len(where)))
			}
		}
		again := float64(renewed) / writes
		if most > tt.most || again > tt.renewals {
			t.Errorf("%s: the logs took %.2f times the live data, and %.2f values were renewed "+
				"for each write", tt.name, most, again)
		}
		renew(false)
		if left := float64(len(sizes)*logSize) / keys; left > 2 {
			t.Errorf("%s: when nobody writes, the logs take %.2f times the live data",
				tt.name, left)
		}
		t.Logf("%s: %.2f, %.2f", tt.name, most, again)
	}
}
