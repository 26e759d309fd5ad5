package sender

import (
	"testing"
	"time"

	"github.com/hessonite/kv/cluster"
)

func TestRecallTime(t *testing.T) {
	var b Backlog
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
		{"a quick lap brings it no closer", 260, 180, 8 * time.Second},
		{"it has lost its link", 0, 0, 8 * time.Second},
		{"it has a new one", 260, 240, 8 * time.Second},
		{"it is closer", 260, 250, time.Second},
		{"it has caught up", 260, 260, 0},
	} {
		if now := time.Unix(int64(second), 0); c.end == 0 {
			b.Measure(nil, now)
		} else {
			b.advance(progress{at: now, end: c.end, acked: c.acked})
		}
		if got := b.RecallTime(); got != c.want {
			t.Errorf("%s: got %v, want %v", c.name, got, c.want)
		}
	}
}
