package admit

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv/internal/kverr"
)

// pipe is a link behind a limiter. It takes bytes at a rate, and they are done a latency later.
type pipe struct {
	*Limiter
	mu       sync.Mutex
	rate     float64 // bytes a second
	latency  time.Duration
	free     time.Time
	position uint64
}

func (p *pipe) set(rate float64, latency time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.rate, p.latency = rate, latency
}

// write returns for how long the bytes were behind the limiter.
func (p *pipe) write(ctx context.Context, c Claim) (time.Duration, error) {
	if err := p.Enter(ctx, c, time.Minute); err != nil {
		return 0, err
	}
	p.mu.Lock()
	if p.position++; p.free.Before(time.Now()) {
		p.free = time.Now()
	}
	p.free = p.free.Add(time.Duration(float64(c.Bytes) / p.rate * 1e9))
	position, took := p.position, time.Until(p.free)+p.latency
	p.Add(position, c.Bytes)
	p.mu.Unlock()
	p.Leave(c)
	time.Sleep(took)
	p.Advance(position)
	return took, nil
}

// saturate has many clients write. It returns the rate and the worst latency of the last second.
func (p *pipe) saturate(
	t *testing.T, size int, d time.Duration,
) (rate float64, worst time.Duration) {
	ctx, cancel := context.WithCancel(t.Context())
	defer time.AfterFunc(d, cancel).Stop()
	var wg sync.WaitGroup
	var mu sync.Mutex
	from := time.Now().Add(d - time.Second)
	for range 200 {
		wg.Go(func() {
			for ctx.Err() == nil {
				took, err := p.write(ctx, Claim{Bytes: size})
				if mu.Lock(); err == nil && ctx.Err() == nil && time.Now().After(from) {
					rate, worst = rate+float64(size), max(worst, took)
				}
				mu.Unlock()
			}
		})
	}
	wg.Wait()
	return rate, worst
}

// One limiter meets one link after the other. Each is used to the full, and has a short queue.
func TestWindowFollowsRateAndDistance(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := &pipe{Limiter: NewLimiter(3)}
		for _, link := range []struct {
			rate    float64
			latency time.Duration
		}{
			{1e6, time.Millisecond}, {40e6, 200 * time.Millisecond}, {40e6, time.Millisecond},
			{2e5, time.Millisecond}, {2e6, 250 * time.Millisecond},
		} {
			p.set(link.rate, link.latency)
			size := int(link.rate / 200)
			rate, worst := p.saturate(t, size, 12*time.Second)
			if most := 3*link.latency + 250*time.Millisecond; rate < 0.9*link.rate || worst > most {
				t.Errorf("on %+v: got %.0f bytes a second, and a latency of %v; want the full "+
					"rate, within %v", link, rate, worst, most)
			}
		}
	})
}

// A disk commits together all that has come during its last commit. So two writes take twice as
// long as one, as on a narrow link, and only a third shows that the disk can do more.
func TestWindowGrowsBehindADiskThatHasBecomeSlow(t *testing.T) {
	for _, size := range []int64{1000, 20_000, 100_000} {
		for _, ms := range []time.Duration{10, 15, 18, 20, 25, 27, 30, 50, 100} {
			w, now := &NewLimiter(2.5).window, time.Now()
			var position, running uint64
			commit := func(d time.Duration) (bytes int64) {
				before := w.done
				for w.room() > 0 && w.underWay < 2<<20 {
					position++
					if w.add(position, size, now); running == w.reached {
						running = position // the disk was idle
					}
				}
				now, w.reached, running = now.Add(d), running, position
				w.advance(now, true)
				return w.done - before
			}
			for range 100 {
				commit(time.Millisecond)
			}
			slow := ms * time.Millisecond
			for range 3 * time.Second / slow {
				commit(slow)
			}
			var bytes int64
			for range 20 {
				bytes += commit(slow)
			}
			if bytes < 10e6 {
				t.Errorf("writes of %d bytes, commits of %v: after 3s, 20 commits did %d bytes",
					size, slow, bytes)
			}
		}
	}
}

func TestOneStallDoesNotLengthenTheQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := &pipe{Limiter: NewLimiter(3), rate: 1e6}
		p.saturate(t, 5000, 2*time.Second)
		p.free = time.Now().Add(3 * time.Second)
		rate, worst := p.saturate(t, 5000, 5*time.Second)
		if rate < 0.9e6 || worst > time.Second/10 {
			t.Errorf("got %.0f bytes a second, and a latency of %v", rate, worst)
		}
	})
}

// The window is full, and a commit has just shown that more gets done than it lets pass.
func TestEndOfABurstPassesAFullWindow(t *testing.T) {
	for waiters, want := range map[int]error{5: nil, 50: kverr.ErrOverloaded} {
		synctest.Test(t, func(t *testing.T) {
			g := NewLimiter(2.5)
			g.Limit(minWindow)
			g.Add(1, 200_000)
			g.Add(2, 200_000)
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			var wg sync.WaitGroup
			for range waiters {
				wg.Go(func() {
					if err := g.Enter(ctx, Claim{Bytes: 10_000}, time.Minute); err != want {
						t.Errorf("one of %d waiters got %v, want %v", waiters, err, want)
					}
				})
			}
			time.Sleep(300 * time.Millisecond)
			g.Advance(1)
			wg.Wait()
		})
	}
}

// line is a limiter that lets one write pass at a time, and is taken.
type line struct {
	*Limiter
	wg     sync.WaitGroup
	passed []string
}

var holder = Claim{Bytes: 1}

func newLine() *line {
	l := &line{Limiter: NewFixedLimiter(1)}
	l.TryEnter(holder)
	return l
}

// join adds a waiter, which holds the limiter for d once it has passed.
func (l *line) join(ctx context.Context, name string, c Claim, d time.Duration) {
	l.wg.Go(func() {
		if l.Enter(ctx, c, time.Hour) == nil {
			l.passed = append(l.passed, name)
			time.Sleep(d)
			l.Leave(c)
		}
	})
	synctest.Wait()
}

func TestNoLaneWaitsBehindAnother(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLine()
		for range 50 {
			l.join(t.Context(), "bulk", Claim{Bytes: 100_000}, time.Millisecond)
			l.join(t.Context(), "flood", Claim{Bytes: 100}, time.Millisecond)
		}
		l.join(t.Context(), "medium", Claim{Bytes: 2000}, time.Millisecond)
		l.join(t.Context(), "lease", Claim{Bytes: 100, Class: Lease}, time.Millisecond)
		l.join(t.Context(), "end", Claim{Bytes: 100_000, Class: Finishing}, time.Millisecond)
		l.Leave(holder)
		l.wg.Wait()
		want := []string{"lease", "end", "flood", "medium", "bulk"}
		if got := l.passed[:len(want)]; !slices.Equal(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
	})
}

func TestOrderOfALane(t *testing.T) {
	for name, c := range map[string]struct {
		deadline time.Duration
		want     string
	}{
		"in order while all are in time": {time.Minute, "old"},
		"else the highest fresh rank":    {time.Second, "high"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newLine()
				join := func(name string, rank uint64) {
					ctx, cancel := context.WithTimeout(t.Context(), c.deadline)
					t.Cleanup(cancel)
					l.join(ctx, name, Claim{Bytes: 1, Rank: rank << 8, Source: uint16(rank)}, 0)
				}
				join("old", 9)
				time.Sleep(600 * time.Millisecond)
				join("low", 1)
				join("high", 3)
				join("middle", 2)
				l.Leave(holder)
				if l.wg.Wait(); len(l.passed) != 4 || l.passed[0] != c.want {
					t.Errorf("got %v, want all four, and %s first", l.passed, c.want)
				}
			})
		})
	}
}

func TestQuietTenantKeepsItsTurnThroughAStall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLine()
		join := func(name string, source uint16) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			t.Cleanup(cancel)
			l.join(ctx, name, Claim{Bytes: 1, Source: source}, 0)
		}
		join("flood", 1)
		join("quiet", 2)
		time.Sleep(400 * time.Millisecond)
		for range 50 {
			join("flood", 1)
		}
		l.Leave(holder)
		l.wg.Wait()
		if place := slices.Index(l.passed, "quiet"); place != 0 {
			t.Errorf("the quiet tenant passed in place %d", place)
		}
	})
}

// A burst passes at one moment, and its writes report their bytes in any order.
func TestConcurrentWritesGetOrderedMarksOfTheirOwn(t *testing.T) {
	const writes, size = 64, 2 * markBytes
	lim := NewLimiter(2)
	var started, ended sync.WaitGroup
	started.Add(writes)
	lim.mu.Lock()
	for i := range writes {
		ended.Go(func() {
			started.Done()
			lim.Add(uint64(writes-i), size)
		})
	}
	started.Wait()
	lim.mu.Unlock()
	ended.Wait()
	if len(lim.window.marks) != writes {
		t.Fatalf("got %d marks, want %d", len(lim.window.marks), writes)
	}
	for i, m := range lim.window.marks {
		if m.position != uint64(i+1) || m.bytes != size || m.ahead != int64(i*size) {
			t.Fatalf("mark %d is at %d, with %d bytes behind %d", i, m.position, m.bytes, m.ahead)
		}
	}
}

func TestEachWaitEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, errClosed := newLine(), errors.New("closed")
		ends := func(ctx context.Context, want error, after time.Duration) {
			t.Helper()
			began := time.Now()
			err := l.Enter(ctx, holder, 10*time.Second)
			if err != want || time.Since(began) != after {
				t.Errorf("got %v after %v, want %v after %v", err, time.Since(began), want, after)
			}
		}
		ends(t.Context(), kverr.ErrOverloaded, 10*time.Second)
		ctx, cancel := context.WithTimeout(t.Context(), 8*time.Second)
		defer cancel()
		ends(ctx, kverr.ErrOverloaded, 7*time.Second)
		time.AfterFunc(time.Millisecond, cancel)
		ends(ctx, context.Canceled, time.Millisecond)
		time.AfterFunc(time.Second, func() { l.Close(errClosed) })
		ends(t.Context(), errClosed, time.Second)
		ends(t.Context(), errClosed, 0)
		l.Reopen()
		l.Leave(holder)
		if ends(t.Context(), nil, 0); l.Waiting() != 0 {
			t.Errorf("%d still wait", l.Waiting())
		}
	})
}

func TestFullLaneTurnsAwayOnlyItsOwn(t *testing.T) {
	l := newLine()
	for i := range maxWaiters + 1 {
		if _, _, err := l.queue(t.Context(), holder, time.Hour); (err != nil) != (i == maxWaiters) {
			t.Fatalf("waiter %d got %v", i, err)
		}
	}
	if _, _, err := l.queue(t.Context(), Claim{Bytes: 1, Class: Lease}, time.Hour); err != nil {
		t.Errorf("a lease got %v", err)
	}
}

// Writes give up at the very moment at which they get their turn. No room may get lost.
func TestRoomIsKeptInRaces(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := NewFixedLimiter(3)
		var wg sync.WaitGroup
		for i := range 50 {
			wg.Go(func() {
				for range 20 {
					c := Claim{Bytes: 1 + i%3}
					if g.Enter(t.Context(), c, time.Duration(i%5)*time.Millisecond) == nil {
						time.Sleep(time.Millisecond)
						g.Leave(c)
					}
				}
			})
		}
		if wg.Wait(); g.room.Load() != 3 || g.Waiting() != 0 {
			t.Errorf("got room for %d, and %d waiters; want 3 and none", g.room.Load(), g.Waiting())
		}
	})
}
