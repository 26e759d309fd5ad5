//go:build heavy

package health

import (
	"testing"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/testing/testkit"
)

func (s scene) distant(m *Member, d time.Duration) {
	m.Lag, m.Link = d, Link{Distance: d, RoundTrip: d}
}

func TestJudgeDistance(t *testing.T) {
	testkit.Slow(t)
	regions := func(s scene) {
		s.distant(s.b, 30*ms)
		s.distant(s.c, 150*ms)
	}
	far := func(more func(scene)) func(scene) {
		return func(s scene) { s.SidelineFar = true; regions(s); more(s) }
	}
	playAll(t, []row{
		{"far is not sick", regions, ""},
		{"SidelineFar", far(func(scene) {}), "2.5 C out: far, 0s"},
		{"equally far", far(func(s scene) { s.distant(s.b, 140*ms) }), ""},
		{"the last copy in another zone", far(func(s scene) {
			s.host(s.p, cluster.HostInfo{Zone: "x"})
			s.host(s.b, cluster.HostInfo{Zone: "x"})
		}), ""},
		{"it is to lead", far(func(s scene) {
			s.host(s.c, cluster.HostInfo{Preferred: true})
		}), "0.0 hands over to C: well"},
		{"a move needs it", far(func(s scene) { s.Group.Move.To = []cluster.NodeID{"C"} }), ""},
		{"the near one gets slower still", far(func(s scene) {
			if s.during(5, 60) {
				s.b.Lag = 400 * ms
			}
		}), "2.5 C out: far, 0s; 6.6 C returns; 6.7 B out: slow disk, 5s"},
		{"the near one gets slow, but not that slow", far(func(s scene) {
			if s.during(5, 60) {
				s.b.Lag = 100 * ms
			}
		}), "2.5 C out: far, 0s"},
		{"the near one hangs", far(func(s scene) { s.stalls(s.b, 5, 60) }),
			"2.5 C out: far, 0s; 5.7 C returns; 5.8 B out: unknown, 5s"},
	})
}
