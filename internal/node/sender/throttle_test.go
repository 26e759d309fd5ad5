package sender

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/node/insync"
	"github.com/hessonite/kv/internal/wait"
)

func TestChase(t *testing.T) {
	for _, c := range []struct {
		name string
		left []int64 // at the end of each lap, which takes a second and brings 1000 bytes
		want int64
	}{
		{"comes nearer", []int64{1000, 700, 490, 343, 240, 168}, 0},
		{"a burst", []int64{1000, 1000, 1000, 100, 1000, 1000, 100}, 0},
		{"stays behind", []int64{1000, 1000, 1000, 1000}, 500},
		{"falls back slowly", []int64{1000, 800, 700, 600}, 500},
	} {
		t.Run(c.name, func(t *testing.T) {
			var ch chase
			now, got := time.Unix(0, 0), int64(0)
			for i, left := range c.left {
				at := cluster.LSN(i + 1)
				got = max(got, ch.advance(1000, at, at+1, left, now))
				now = now.Add(time.Second)
			}
			if got != c.want {
				t.Errorf("writers may write %d bytes a second, not %d", got, c.want)
			}
		})
	}
}

// Who is slowed down for a sync goes on as soon as that has ended, however much is written.
func TestSlowedWritersGoOnWhenTheSyncEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, s := newTerm(), &Session{}
		g.Throttle(s, 2*insync.MinWriteRate)
		began := time.Now()
		done := make(chan error)
		wait := func(l *wait.Limiter) { done <- l.Wait(t.Context(), 1000*insync.MinWriteRate) }
		go wait(g.WriteLimit.Load())
		synctest.Wait()
		g.Throttle(s, insync.MinWriteRate)
		go wait(g.WriteLimit.Load())
		time.Sleep(time.Second)
		g.Unthrottle(s)
		for range 2 {
			if err := <-done; err != nil || time.Since(began) != time.Second {
				t.Errorf("a writer went on after %v: %v", time.Since(began), err)
			}
		}
	})
}

// The limit for one replica's sync must not undo the limit for another's.
func TestLowestLimitOnWritersApplies(t *testing.T) {
	g, slow, quick := newTerm(), &Session{}, &Session{}
	is := func(want int64) {
		t.Helper()
		if l := g.WriteLimit.Load(); l == nil || l.Rate() != want {
			t.Fatalf("the limit is %+v, want %d", l, want)
		}
	}
	g.LimitWriters(slow, 100)
	g.LimitWriters(quick, 200)
	is(100)
	g.Unthrottle(quick)
	is(100)
	g.LimitWriters(quick, 200)
	g.Unthrottle(slow)
	is(200)
	if g.Unthrottle(quick); g.WriteLimit.Load() != nil {
		t.Error("writers are slowed down for nobody")
	}
}

// A sync may end in the very moment in which writers are slowed down for it.
func TestWritersAreNotSlowedForASyncThatHasJustEnded(t *testing.T) {
	g := newTerm()
	for range 100_000 {
		s, ended := &Session{}, make(chan struct{})
		go func() {
			defer close(ended)
			s.caughtUp.Store(true)
			g.Unthrottle(s)
		}()
		g.Throttle(s, 1)
		if s.caughtUp.Load() {
			g.Unthrottle(s)
		}
		<-ended
		if g.WriteLimit.Load() != nil {
			t.Fatal("writers are slowed down for nobody")
		}
	}
}
