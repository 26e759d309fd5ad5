package meter

import (
	"io"
	"math"
	"testing"
	"testing/synctest"
	"time"
)

func firstKind(error) int { return 0 }

// Slow requests come in a fixed rhythm here, which a sample of every 64th would miss or exaggerate.
// The margin is more than eight standard deviations.
func TestMeterSamplesWithoutBias(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const all, slow, slowFor = 1 << 20, 1 << 15, 20 * time.Microsecond
		m, timed := New(firstKind), 0
		for i := range all {
			r := m.Begin(Read)
			if i%(all/slow) == 0 {
				r.began -= slowFor
			}
			if r.weight != 0 {
				timed++
			}
			r.End(nil)
		}
		s := m.Sum(Read)
		for what, share := range map[string]float64{
			"requests":      float64(s.Ended) / all,
			"slow requests": float64(s.Ended-s.Within[time.Microsecond]) / slow,
			"seconds":       s.Seconds / (slow * slowFor).Seconds(),
		} {
			if math.Abs(share-1) > 0.4 {
				t.Errorf("the estimate of %s is %.2f times the truth", what, share)
			}
		}
		if timed > all/32 {
			t.Errorf("%d of %d requests were timed", timed, all)
		}
	})
}

func TestMeterAllocatesNothing(t *testing.T) {
	m := New(firstKind)
	for _, err := range []error{nil, io.EOF} {
		if n := testing.AllocsPerRun(1000, func() { m.Begin(Read).End(err) }); n != 0 {
			t.Errorf("%v: %v allocations", err, n)
		}
	}
}
