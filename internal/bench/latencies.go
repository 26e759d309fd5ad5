package main

import (
	"math/bits"
	"time"
)

// Latencies below 2^subBits ns have a bucket each; above, every power of two has half as many, so
// that none is off by more than 1 %.
const (
	subBits = 7
	buckets = (64-subBits)*(1<<(subBits-1)) + 1<<subBits
)

// latencies counts how often operations took how long. Its zero value is empty.
type latencies struct {
	counts [buckets]uint32
	n      uint64
	max    time.Duration
}

func bucketOf(d time.Duration) int {
	v := uint64(max(d, 0))
	shift := max(bits.Len64(v)-subBits, 0)
	return shift<<(subBits-1) + int(v>>shift)
}

// middle is the latency that a bucket stands for, in ns.
func middle(bucket int) float64 {
	shift := max(bucket>>(subBits-1)-1, 0)
	low := uint64(bucket-shift<<(subBits-1)) << shift
	return float64(low) + float64(uint64(1)<<shift-1)/2
}

// micros is the latency that a share of the operations did not exceed.
func (l *latencies) micros(share float64) float64 {
	rank, seen := uint64(share*float64(l.n)), uint64(0)
	for i, c := range l.counts {
		if seen += uint64(c); seen > rank {
			return min(middle(i), float64(l.max)) / 1e3
		}
	}
	return float64(l.max) / 1e3
}
