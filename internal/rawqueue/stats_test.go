package rawqueue

import (
	"fmt"
	"testing"
	"time"

	"github.com/hessonite/kv"
)

// fillLanes gives each of some lanes so many waiting jobs. Only their keys matter.
func fillLanes(tb testing.TB, n *kv.Node, q Queue, name string, lanes, jobs int, due time.Time) {
	tb.Helper()
	var b kv.Batch
	for i := range lanes * jobs {
		lane := Lane(fmt.Sprintf("{%s%d#}", name, i/jobs))
		id := newID(due, due, uint32(i), markNew) + lane.inID()
		b.Set(q.Key(lane.in(laneWaiting)+dueText(due)+"/"+id), make([]byte, 100))
		if (i+1)%1000 != 0 && i+1 < lanes*jobs {
			continue
		}
		_, err := n.Write(tb.Context(), &b)
		if err != nil {
			tb.Fatal(err)
		}
		b = kv.Batch{}
	}
}

func openNode(tb testing.TB, o kv.Options) *kv.Node {
	tb.Helper()
	n, err := kv.Open(tb.Context(), o)
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() { _ = n.Close() })
	return n
}

// The walk counts every job while it is exact. After that, in either order, it skips the rest of
// long lanes, and still meets each lane once.
func TestWalkMeetsEveryLane(t *testing.T) {
	n, q := openNode(t, kv.Options{}), Named("q")
	const short, long = 1500, 3 * 2 * maxPage
	fillLanes(t, n, q, "short", short, 1, n.Now().Add(-time.Hour))
	fillLanes(t, n, q, "long", 3, long/3, n.Now().Add(time.Hour))
	for _, exact := range []int{0, 1, MaxCount} {
		f := q.newFigures(t.Context(), n)
		f.walkLanes(exact)
		if f.err != nil || f.Due != short || len(f.lanes) != short ||
			(f.Scheduled == long) != (exact == MaxCount) {
			t.Errorf("exact up to %d: got %+v in %d lanes: %v", exact, f.Stats, len(f.lanes), f.err)
		}
	}
}

// Each tenant has one job that waits, as it has with a schedule in its lane.
func BenchmarkStatsOfManyLanes(b *testing.B) {
	n, q := openNode(b, kv.Options{Dir: b.TempDir(), CacheBytes: -1}), Named("q")
	fillLanes(b, n, q, "tenant", MaxCount, 1, n.Now().Add(time.Hour))
	for b.Loop() {
		s, _, err := q.Stats(b.Context(), n)
		if err != nil || s.Scheduled != MaxCount {
			b.Fatalf("got %+v: %v", s, err)
		}
	}
}
