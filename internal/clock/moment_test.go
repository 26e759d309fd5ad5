package clock

import (
	"testing"
	"time"
)

func TestMomentKeepsTheMonotonicReading(t *testing.T) {
	var m Moment
	now := time.Now()
	if !m.Load().IsZero() || m.Age(now) < 100*365*24*time.Hour {
		t.Errorf("got %v at the age of %v, want the zero time", m.Load(), m.Age(now))
	}
	m.Store(now)
	if got := m.Load(); !got.Equal(now) || got == got.Round(0) {
		t.Errorf("got %v, want %v", got, now)
	}
	if got := m.Age(now.Add(time.Second)); got != time.Second {
		t.Errorf("got the age %v, want 1s", got)
	}
	if m.Store(time.Time{}); !m.Load().IsZero() {
		t.Errorf("got %v, want the zero time", m.Load())
	}
}
