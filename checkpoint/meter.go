package checkpoint

import (
	"math"
	"time"
)

// meter measures a rate over the last few seconds. It keeps a sum for each quarter of a second
// since its first byte.
type meter struct {
	first time.Time
	last  int64 // number of the newest slot
	slots [16]int64
}

const meterSlot = 250 * time.Millisecond

// roll makes the slot of the given moment the newest one. Slots that were skipped are empty.
func (m *meter) roll(now time.Time) {
	n := int64(now.Sub(m.first) / meterSlot)
	size := int64(len(m.slots))
	for i := max(m.last+1, n-size+1); i <= n; i++ {
		m.slots[i%size] = 0
	}
	m.last = max(m.last, n)
}

func (m *meter) add(bytes int64, now time.Time) {
	if m.first.IsZero() {
		m.first = now
	}
	m.roll(now)
	m.slots[m.last%int64(len(m.slots))] += bytes
}

func (m *meter) perSecond(now time.Time) float64 {
	if m.first.IsZero() {
		return 0
	}
	m.roll(now)
	var sum int64
	for _, n := range m.slots {
		sum += n
	}
	// The slots reach back to the start of the oldest one, or to the first byte. The newest is not
	// over yet.
	since := max(0, (m.last-int64(len(m.slots))+1)*int64(meterSlot))
	span := now.Sub(m.first) - time.Duration(since)
	return float64(sum) / max(span, meterSlot).Seconds()
}

// trend measures a rate over about the last minute in which attempts ran. A receiver may take no
// data for some seconds while it writes its tables, which says little about the time that is left.
type trend struct {
	last           time.Time // up to when bytes and seconds count; zero before the first byte
	bytes, seconds float64   // both fade with time
}

const trendSpan = time.Minute

// advance lets the time up to now count.
func (t *trend) advance(now time.Time) {
	if t.last.IsZero() || !now.After(t.last) {
		return
	}
	passed := now.Sub(t.last).Seconds()
	kept := math.Exp(-passed / trendSpan.Seconds())
	t.bytes *= kept
	t.seconds = t.seconds*kept + passed
	t.last = now
}

// skip leaves out the time since the last bytes.
func (t *trend) skip(now time.Time) {
	if !t.last.IsZero() && now.After(t.last) {
		t.last = now
	}
}

func (t *trend) add(bytes int64, now time.Time) {
	if t.last.IsZero() {
		t.last = now
	}
	t.advance(now)
	t.bytes += float64(bytes)
}

func (t trend) perSecond(now time.Time) float64 {
	t.advance(now)
	return t.bytes / max(t.seconds, meterSlot.Seconds())
}
