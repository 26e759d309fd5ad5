//go:build heavy

package kvqueue

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/rawqueue"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvtest"
)

// nodeLog holds the log of a node.
type nodeLog struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *nodeLog) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(b)
}

// has checks that exactly one line has all the parts, and that none has personal data.
func (l *nodeLog) has(t *testing.T, parts ...string) {
	t.Helper()
	l.mu.Lock()
	defer l.mu.Unlock()
	count := 0
lines:
	for line := range strings.Lines(l.text.String()) {
		for _, part := range parts {
			if !strings.Contains(line, part) {
				continue lines
			}
		}
		count++
	}
	if count != 1 || strings.Contains(l.text.String(), "ann@") {
		t.Errorf("got the log %q, want one line with %q", l.text.String(), parts)
	}
}

func logged(t *testing.T, f func(t *testing.T, n *kv.Node, log *nodeLog)) {
	kvtest.Bubble(t, func(t *testing.T) {
		log := new(nodeLog)
		logger := kv.SlogLogger(slog.New(slog.NewTextHandler(log, nil)))
		n, err := kv.Open(t.Context(), kv.Options{Logger: logger})
		must(t, err)
		defer n.Close()
		f(t, n, log)
	})
}

func trouble[T any](t *testing.T, n *kv.Node, q *Queue[T]) rawqueue.Trouble {
	t.Helper()
	found, err := q.store.Trouble(t.Context(), n)
	must(t, err)
	return found
}

// lifetimes returns how long the keys with a prefix have left, of those that expire. Letting a day
// pass would take seconds.
func lifetimes(t *testing.T, n *kv.Node, prefix []byte) (left []time.Duration) {
	for it, err := range n.Reader(t.Context()).Scan(prefix) {
		must(t, err)
		if !it.ExpiresAt.IsZero() {
			left = append(left, time.Until(it.ExpiresAt).Round(time.Minute))
		}
	}
	return left
}

// workFor runs a consumer for a while.
func workFor[T any](
	t *testing.T, n *kv.Node, q *Queue[T], d time.Duration, f func(context.Context, *Job[T]) error,
) {
	ctx, cancel := context.WithTimeout(t.Context(), d)
	defer cancel()
	_ = q.Work(ctx, n, 1, f)
}

func TestDeathsAndPanicsAreInTheLogAndTheStatus(t *testing.T) {
	logged(t, func(t *testing.T, n *kv.Node, log *nodeLog) {
		q := New[string]("q", Options{})
		dies := add(t, n, q, "dies", Lane("ann@example.com")).ID
		panics := add(t, n, q, "panics").ID
		lost := add(t, n, q, "lost").ID
		waiting := list(t, n, q, Filter{})[1].Cursor
		transact(t, n, func(tx *kv.Tx) error { // its fifth consumer has died
			tx.Delete(q.store.Key(waiting))
			tx.Set(q.store.Key(rawqueue.Claim{Consumer: "gone"}.QueueKey(lost)),
				[]byte(`1 {"lost":4} "lost"`))
			return nil
		})
		workFor(t, n, q, 3*time.Second, func(_ context.Context, j *Job[string]) error {
			if j.Value == "dies" {
				return Permanent(errors.New("ann@example.com is unknown"))
			} else if j.Try == 1 {
				panic("ann@example.com")
			}
			return nil
		})
		log.has(t, "is dead", "queue=q", "job="+rawqueue.ShortID(dies)+"\n")
		log.has(t, "is dead", lost)
		log.has(t, "panicked", panics, "log_test.go:")
		if got := trouble(t, n, q); got.Died != 2 || got.Panicked != 1 {
			t.Errorf("got %+v, want two deaths and a panic", got)
		}
		must(t, steer(t, n, q.Retry, dies))
		if got := trouble(t, n, q); got.Died != 1 {
			t.Errorf("got %+v after a retry, want one death", got)
		}
		want := []time.Duration{24 * time.Hour, time.Hour}
		if got := lifetimes(t, n, q.store.Key("m/")); !slices.Equal(got, want) {
			t.Errorf("the warnings end after %v, want %v", got, want)
		}
	})
}

func TestAFloodOfFailuresGivesFewLines(t *testing.T) {
	logged(t, func(t *testing.T, n *kv.Node, log *nodeLog) {
		tries := testkit.BySize(100, 10_000, 10_000)
		q := New[int]("q", Options{Tries: tries, Lease: time.Hour,
			Backoff: func(int) time.Duration { return 0 }})
		put(t, n, q, 0)
		var last sync.WaitGroup
		last.Add(1)
		work(n, q, 1, func(_ context.Context, j *Job[int]) error {
			if j.Last {
				last.Done()
			}
			panic("a slip")
		})
		last.Wait()
		time.Sleep(time.Second)
		log.has(t, "panicked", "this_hour=64 next_line_at=128")
		log.has(t, "is dead") // one kind does not hide another
		log.mu.Lock()
		if lines := strings.Count(log.text.String(), "panicked"); lines > 20 || lines > tries/8 {
			t.Errorf("%d tries gave %d lines", tries, lines)
		}
		log.mu.Unlock()
	})
}

func TestTheCountOfLinesBeginsAgainEachHour(t *testing.T) {
	var events hourlyCount
	var got []uint
	for _, minute := range []time.Duration{0, 59, 61, 120, 121} {
		got = append(got, events.add(minute*time.Minute))
	}
	if want := []uint{1, 2, 1, 2, 1}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestATryWithoutTimeoutIsOverdueAfterAnHour(t *testing.T) {
	testkit.Slow(t)
	logged(t, func(t *testing.T, n *kv.Node, log *nodeLog) {
		q := New[int]("q", Options{Lease: time.Hour})
		id := add(t, n, q, 0).ID
		work(n, q, 1, func(ctx context.Context, _ *Job[int]) error {
			sleep(ctx, 62*time.Minute)
			return ctx.Err()
		})
		time.Sleep(59 * time.Minute)
		before := stats(t, n, q)
		time.Sleep(2 * time.Minute)
		during := stats(t, n, q)
		time.Sleep(2 * time.Minute)
		if s := stats(t, n, q); before.Overdue != 0 || during.Overdue != 1 || s != (Stats{Consumers: 1}) {
			t.Errorf("got %+v, %+v and %+v", before, during, s)
		}
		log.has(t, "overdue", "queue=q", id)
	})
}

func TestAJobStaysFailingForAsLongAsItLives(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		q := New[int]("q", Options{Backoff: steady})
		fail := func(context.Context, *Job[int]) error { return errors.New("no") }
		for i := range 40 {
			put(t, n, q, i)
		}
		put(t, n, q, 0, Lane("a"))
		workFor(t, n, q, time.Second, fail)
		transact(t, n, func(tx *kv.Tx) error { q.Pause(tx); return nil })
		ends := lifetimes(t, n, q.store.Key("f/"))
		if s := stats(t, n, q); s.Failing != 41 || len(ends) > 0 {
			t.Errorf("got %+v, and marks that end after %v", s, ends)
		}
		_, err := n.DeletePrefix(t.Context(), q.store.Key("j/w/"))
		must(t, err)
		workFor(t, n, q, time.Second, fail)
		if s := stats(t, n, q); s.Failing != 1 {
			t.Errorf("got %+v after jobs were deleted by their keys", s)
		}
	})
}
