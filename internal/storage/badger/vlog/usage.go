package vlog

import (
	"cmp"
	"slices"
)

// Usage says what the finished value logs hold, as a pass over the keys has found it.
type Usage struct {
	Ends  []End
	Live  []int64          // bytes that live between the end before it and this one
	Sizes map[uint64]int64 // of the logs
}

// WorthRenewing returns up to which end the value logs should be renewed now. At least half of what
// they hold up to there is dead, and the rest fits into the space.
//
// While others are busy, it takes only what is cheap: at most an eighth lives. If the logs take
// more than two and a half times the live data, it takes as many of the oldest as bring them down
// to twice. If keys are overwritten at random, about a sixth of those lives. All that is worth it
// would be most of the live data each time. So that waits until others are no longer busy, and
// later is set.
func (u *Usage) WorthRenewing(space int64, busy bool) (end End, ok, later bool) {
	total, lives := int64(0), int64(0)
	for _, n := range u.Sizes {
		total += n
	}
	for _, n := range u.Live {
		lives += n
	}
	pressed := total > lives*5/2
	sizes := u.perEnd()
	size, rest := int64(0), int64(0) // up to the end
	for i, en := range u.Ends {
		size, rest = size+sizes[i], rest+u.Live[i]
		switch {
		case size == 0 || 2*rest > size || rest > space:
		case !busy || pressed || 8*rest <= size:
			end, ok = en, true
			pressed = pressed && total-size+rest > 2*lives
		default:
			later = true
		}
	}
	return end, ok, later
}

// perEnd returns the sizes of the value logs between each end and the one before it.
func (u *Usage) perEnd() []int64 {
	sizes := make([]int64, len(u.Ends))
	for id, n := range u.Sizes {
		i, _ := slices.BinarySearchFunc(u.Ends, id, func(en End, id uint64) int {
			return cmp.Compare(en.Last, id)
		})
		if i < len(sizes) {
			sizes[i] += n
		}
	}
	return sizes
}
