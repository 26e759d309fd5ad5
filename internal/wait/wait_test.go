package wait

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv/internal/kverr"
)

func TestPausesDoubleUpToTheLimit(t *testing.T) {
	var got []time.Duration
	for d := range Pauses(2, 10) {
		if got = append(got, d); len(got) == 5 {
			break
		}
	}
	if want := []time.Duration{2, 4, 8, 10, 10}; !slices.Equal(got, want) {
		t.Errorf("%v, want %v", got, want)
	}
}

func TestSleepEndsWithItsContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		began := time.Now()
		first, second := Sleep(ctx, 2*time.Second), Sleep(ctx, 2*time.Second)
		if took := time.Since(began); first != nil || second == nil || took != 3*time.Second {
			t.Errorf("%v and %v after %v", first, second, took)
		}
	})
}

func TestTasksEndWithWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tasks, ended := NewTasks(), false
		tasks.Go(func(ctx context.Context) {
			<-ctx.Done()
			time.Sleep(time.Second)
			ended = true
		})
		tasks.Cancel()
		tasks.Wait()
		tasks.Go(func(context.Context) { t.Error("a task has begun after Wait") })
		if err := tasks.Do(func() error {
			return nil
		}); !ended || !errors.Is(err, kverr.ErrClosed) {
			t.Errorf("the task has ended: %v; Do returns %v", ended, err)
		}
	})
}
