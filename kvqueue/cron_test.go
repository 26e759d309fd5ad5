//go:build heavy

package kvqueue

import (
	"bytes"
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/hessonite/kv"
)

func TestCronAndEveryShareAName(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		q, d, ctx := New[string]("q", Options{}), newDiary(), t.Context()
		listed := func() (found []Repeating[string]) {
			for r, err := range q.Schedules(n.Reader(ctx)) {
				must(t, err)
				found = append(found, r)
			}
			return found
		}
		cron := Schedule{Cron: "31,33 5 * * *", Zone: "Asia/Kolkata"} // the bubble begins at 05:30
		must(t, q.Repeat(ctx, n, "p", Schedule{Every: time.Hour}, "hourly"))
		must(t, q.Repeat(ctx, n, "p", cron, "cron"))
		got := listed()
		if len(got) != 1 || got[0].Schedule != cron || got[0].Value != "cron" ||
			time.Until(got[0].Period) != time.Minute ||
			got[0].JobID != list(t, n, q, Filter{})[0].ID {
			t.Errorf("got %+v", got)
		}
		work(n, q, 1, func(_ context.Context, j *Job[string]) error { d.note(j.Value); return nil })
		time.Sleep(190 * time.Second)
		must(t, q.Repeat(ctx, n, "p", Schedule{Every: 100 * time.Second}, "every"))
		time.Sleep(20 * time.Second)
		must(t, q.StopRepeating(ctx, n, "p"))
		d.has(t, "60s cron", "180s cron", "200s every")
		err := q.Repeat(ctx, n, "p", Schedule{Cron: "0 0 31 4 *"}, "")
		if !errors.Is(err, kv.ErrInvalid) || len(listed()) > 0 {
			t.Errorf("got %v, and %+v", err, listed())
		}
	})
}

func TestASeriesThatIsStoredTwiceRunsOnce(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		q, d, ctx := New[string]("q", Options{}), newDiary(), t.Context()
		cron := Schedule{Cron: "1 0 * * *"}
		must(t, q.Repeat(ctx, n, "p", cron, "cron"))
		// After a rollback, v0.4 has stored a series of its own under that name.
		must(t, n.Set(ctx, q.store.Key("p/p"), []byte(`{"every":3600000000000,"value":"old"}`)))
		must(t, q.Repeat(ctx, n, "p", cron, "cron"))
		work(n, q, 1, func(_ context.Context, j *Job[string]) error { d.note(j.Value); return nil })
		time.Sleep(70 * time.Second)
		d.has(t, "60s cron")
	})
}

func TestAPeriodIsInTheZoneOfItsSchedule(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		q, d := New[int]("q", Options{Backoff: steady}), newDiary()
		s := Schedule{Cron: "1 9 */1 * sat-sun", Zone: "Asia/Tokyo"} // it is 09:00 on a Saturday
		must(t, q.Repeat(t.Context(), n, "p", s, 0))
		for r, err := range q.Schedules(n.Reader(t.Context())) {
			if must(t, err); r.Schedule != s || r.Period.Location().String() != s.Zone {
				t.Errorf("got %+v", r)
			}
		}
		stored, err := n.Get(t.Context(), q.store.Key("c/p"))
		if must(t, err); !strings.Contains(string(stored), `"cron":"1 9 * * sat-7"`) {
			t.Errorf("got %s, want the expression as v0.6 stores it", stored)
		}
		work(n, q, 1, func(_ context.Context, j *Job[int]) error {
			if d.note(j.Period.Format("15:04"), j.Period.Location()); j.Try == 1 {
				return errors.New("no")
			}
			return nil
		})
		time.Sleep(70 * time.Second)
		d.has(t, "60s 09:01 Asia/Tokyo", "62s 09:01 Asia/Tokyo")
	})
}

func TestAHostThatLacksTheZoneCanSteerARun(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		q, d, ctx := New[int]("q", Options{}), newDiary(), t.Context()
		rezone := func(from, to string) {
			stored, err := n.Get(ctx, q.store.Key("c/p"))
			must(t, err)
			stored = bytes.Replace(stored, []byte(from), []byte(to), 1)
			must(t, n.Set(ctx, q.store.Key("c/p"), stored))
		}
		must(t, q.Repeat(ctx, n, "p", Schedule{Cron: "* * * * *", Zone: "Asia/Tokyo"}, 0))
		rezone("Tokyo", "Unknown")
		must(t, steer(t, n, q.Cancel, list(t, n, q, Filter{})[0].ID))
		rezone("Unknown", "Tokyo")
		work(n, q, 1, func(context.Context, *Job[int]) error { d.note("ran"); return nil })
		time.Sleep(130 * time.Second)
		d.has(t, "120s ran")
	})
}
