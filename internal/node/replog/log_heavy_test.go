//go:build heavy

package replog

import (
	"fmt"
	"testing"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/testing/testkit"
)

func TestRingReadsFromEveryLSN(t *testing.T) {
	testkit.Slow(t)
	r := openRing(1<<20, 0, 1)
	const n = 500
	for i := range n {
		mustAppend(t, r, rec(fmt.Sprintf("k%d", i), i%200))
	}
	for after := range cluster.LSN(n + 1) {
		for _, max := range []int{1, 300, 4 << 10, 1 << 20} {
			got := drain(t, r, after, max)
			if len(got) != n-int(after) || (len(got) > 0 && (got[0] != after+1 ||
				got[len(got)-1] != n)) {
				t.Fatalf("above %d with %d bytes a time: %d entries, %v…",
					after, max, len(got), got[:min(len(got), 3)])
			}
		}
	}
}
