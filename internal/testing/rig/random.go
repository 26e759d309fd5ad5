package rig

import (
	"math/rand/v2"
	"time"
)

// FirstHostSeed and all seeds above it run on kvhost, in each simulation. Those below run on bare
// nodes.
const FirstHostSeed = 2_000_000

// Pick returns one of its arguments at random.
func Pick[T any](r *rand.Rand, from ...T) T { return from[r.IntN(len(from))] }

// Between returns a random duration from least to most.
func Between(r *rand.Rand, least, most time.Duration) time.Duration {
	return least + time.Duration(r.Int64N(int64(most-least)+1))
}
