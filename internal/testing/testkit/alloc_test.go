package testkit_test

import (
	"fmt"
	"testing"

	"github.com/hessonite/kv/internal/testing/testkit"
)

func TestAllocated(t *testing.T) {
	for _, size := range []int{0, 100, 1 << 20, 10 << 20} {
		var kept []byte
		got := testkit.Allocated(func() { kept = make([]byte, size) })
		if got+testkit.AllocSlack < uint64(len(kept)) || got > uint64(size+testkit.AllocSlack) {
			t.Errorf("%d bytes were allocated, %d were counted", size, got)
		}
	}
	const n = 1_000_000
	small := make([]*[16]byte, n)
	got := testkit.Allocated(func() {
		for i := range small {
			small[i] = new([16]byte)
		}
	})
	if got < 16*n-testkit.AllocSlack || got > 16*n+testkit.AllocSlack {
		t.Errorf("%d bytes in small pieces were allocated, %d were counted", 16*n, got)
	}
}

func ExampleAllocated() {
	came := []byte("a message that announces a list of 2^62 items")
	decode := func([]byte) {}
	if got, limit := testkit.Allocated(func() { decode(came) }), uint64(64*len(came)+testkit.AllocSlack); got > limit {
		fmt.Printf("%d bytes were allocated, %d are the most", got, limit)
	}
	// Output:
}
