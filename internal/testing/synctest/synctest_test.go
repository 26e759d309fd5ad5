package synctest

import (
	"runtime"
	"sync"
	"testing"
	"time"
)

// Without the guard, this crashes the race detector of Go 1.26 in most runs.
func TestTimersThatAreDue(t *testing.T) {
	Test(t, func(*testing.T) {
		var wg sync.WaitGroup
		for range 8 {
			wg.Go(func() {
				for range 20000 {
					<-time.After(0)
				}
			})
		}
		wg.Wait()
	})
}

func TestProcessors(t *testing.T) {
	const all = 4
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(all))
	guarded := all
	if raceEnabled {
		guarded = 1
	}
	expect := func(t *testing.T, when string, want int) {
		t.Helper()
		if got := runtime.GOMAXPROCS(0); got != want {
			t.Errorf("%d processors %s, expected %d", got, when, want)
		}
	}
	bubble := func(t *testing.T) {
		Test(t, func(t *testing.T) {
			expect(t, "in the bubble", guarded)
			t.Cleanup(func() { expect(t, "in its clean-up", guarded) })
		})
	}
	t.Run("alone", bubble)
	expect(t, "after a test that ran alone", all)

	t.Run("group", func(t *testing.T) {
		t.Run("parallel", func(t *testing.T) {
			t.Parallel()
			t.Run("child", bubble)
		})
	})
	expect(t, "after a parallel test", guarded)
}
