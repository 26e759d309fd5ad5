package sender

import (
	"testing"
	"time"

	"github.com/hessonite/kv/cluster"
)

func TestRecallTime(t *testing.T) {
	var b backlog
	for second, c := range []struct {
		name       string
		end, acked cluster.LSN
		want       time.Duration
	}{
		{"idle", 100, 100, 0},
		{"still idle", 100, 100, 0},
		{"it takes a third", 130, 110, 2 * time.Second},
		{"it falls farther behind", 160, 120, 4 * time.Second},
		{"a large frame is on its way", 190, 120, 4 * time.Second},
		{"that has arrived", 220, 140, 8 * time.Second},
		{"it has caught up", 220, 220, 0},
	} {
		b.advance(progress{at: time.Unix(int64(second), 0), end: c.end, acked: c.acked})
		if got := time.Duration(b.recall.Load()); got != c.want {
			t.Errorf("%s: got %v, want %v", c.name, got, c.want)
		}
	}
}
