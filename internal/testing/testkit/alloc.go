package testkit

import "runtime/metrics"

// AllocSlack is by how many bytes the result of Allocated can be wrong. The runtime counts small
// objects when it hands out a new span for their size. That can be earlier or later than their
// allocation. There are about seventy sizes, with spans of 8 KiB and more.
const AllocSlack = 1 << 20

// Allocated runs f, and returns how many bytes of heap were allocated meanwhile, give or take
// AllocSlack. The allocations of all goroutines count. So tests that use it must not run in
// parallel with others.
//
// It takes about a microsecond. runtime.ReadMemStats is exact, but it stops the world and waits
// for the garbage collector. With it, fuzzing runs at less than half the speed.
func Allocated(f func()) uint64 {
	s := []metrics.Sample{{Name: "/gc/heap/allocs:bytes"}}
	metrics.Read(s)
	before := s[0].Value.Uint64()
	f()
	metrics.Read(s)
	return s[0].Value.Uint64() - before
}
