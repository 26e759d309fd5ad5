//go:build heavy

package kvqueue

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/testing/testkit"
)

// The time of a bubble begins on 1 January 2000 at 00:00 UTC.

func TestEachLocalTimeRunsOnceWhenTheZoneChanges(t *testing.T) {
	const east, middle, west = "Etc/GMT-2", "Etc/GMT-1", "UTC"
	for name, c := range map[string]struct {
		cron, from, to string
		want           []string
		next           string
	}{
		"to the west": {"1 1 1 * *", middle, west, []string{"60s Jan 1 01:01"}, "Feb 1 01:01"},
		"to the east": {"1 1 1 * *", west, middle, []string{"90s Jan 1 01:01"}, "Feb 1 01:01"},
		"over several": {"5 0,1 * * *", west, east, []string{"90s Jan 1 00:05", "90s Jan 1 01:05"},
			"Jan 2 00:05"},
		"hourly": {"1,2 * * * *", east, west, []string{"60s Jan 1 02:01", "120s Jan 1 00:02"},
			"Jan 1 01:01"},
	} {
		for _, remade := range []bool{false, true} {
			t.Run(name, func(t *testing.T) {
				bubble(t, func(t *testing.T, n *kv.Node) {
					q, d := New[int]("q", Options{}), newDiary()
					work(n, q, 2, func(_ context.Context, j *Job[int]) error {
						d.note(j.Period.Format("Jan 2 15:04"))
						return nil
					})
					must(t, q.Repeat(t.Context(), n, "p", Schedule{Cron: c.cron, Zone: c.from}, 0))
					time.Sleep(90 * time.Second)
					if remade {
						must(t, q.StopRepeating(t.Context(), n, "p"))
					}
					must(t, q.Repeat(t.Context(), n, "p", Schedule{Cron: c.cron, Zone: c.to}, 0))
					time.Sleep(40 * time.Second)
					d.has(t, c.want...)
					if got := schedules(t, n, q)[0].Period.Format("Jan 2 15:04"); got != c.next {
						t.Errorf("the next period is %s, want %s", got, c.next)
					}
				})
			})
		}
	}
}

func TestARunKeepsItsDateWhenTheZoneChangesUnderIt(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		q, d := New[int]("q", Options{Backoff: steady}), newDiary()
		must(t, q.Repeat(t.Context(), n, "p", Schedule{Cron: "1 0 1 * *"}, 0))
		workFor(t, n, q, 70*time.Second, func(ctx context.Context, j *Job[int]) error {
			d.note(j.Period.Format("Jan 2 15:04"))
			if j.Try > 1 {
				return nil
			}
			return errors.Join(errors.New("no"),
				q.Repeat(ctx, n, "p", Schedule{Cron: "1 0 1 * *", Zone: "America/Denver"}, 0))
		})
		d.has(t, "60s Jan 1 00:01", "62s Jan 1 00:01")
		if got := schedules(t, n, q)[0].Period; got.Month() != time.February {
			t.Errorf("the next period is %v", got)
		}
	})
}

func TestADueRunOutlastsARemakeInAnotherZone(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		q := New[int]("q", Options{})
		must(t, q.Repeat(t.Context(), n, "p", Schedule{Cron: "1 0 1 * *"}, 0))
		time.Sleep(61 * time.Second)
		transact(t, n, func(tx *kv.Tx) error {
			return errors.Join(q.StopRepeatingTx(tx, "p"),
				q.RepeatTx(tx, "p", Schedule{Cron: "1 0 1 * *", Zone: "Asia/Tokyo"}, 0))
		})
		if got := schedules(t, n, q)[0].Period.Format("Jan 2 15:04 MST"); got != "Jan 1 00:01 JST" {
			t.Errorf("the next period is %s", got)
		}
	})
}

func TestEachDayRunsOnceWhileATenantTravels(t *testing.T) {
	testkit.Slow(t)
	zones := []string{"Pacific/Kiritimati", "Asia/Kolkata", "UTC", "America/Denver", "Pacific/Niue"}
	for seed := range testkit.BySize(1, 2, 40) {
		bubble(t, func(t *testing.T, n *kv.Node) {
			r := rand.New(rand.NewPCG(uint64(seed), 0))
			q, lane := New[int]("q", Options{}), Lane("acme")
			s := Schedule{Cron: fmt.Sprintf("30 %d * * *", r.IntN(24))}
			var days []int
			for range 12 {
				s.Zone = zones[r.IntN(len(zones))]
				remade := r.IntN(2) == 0
				transact(t, n, func(tx *kv.Tx) error {
					if remade {
						_ = q.StopRepeatingTx(tx, "bill", lane) // at first there is none
					}
					return q.RepeatTx(tx, "bill", s, 0, lane)
				})
				time.Sleep(time.Duration(r.IntN(10*60)) * time.Minute)
				workFor(t, n, q, time.Second, func(_ context.Context, j *Job[int]) error {
					date, _ := time.Parse(time.DateOnly, j.Period.Format(time.DateOnly))
					days = append(days, int(date.Unix()/(24*3600)))
					return nil
				})
			}
			for i, day := range days {
				if day != days[0]+i {
					t.Fatalf("seed %d: the days %v have run", seed, days)
				}
			}
			if len(days) == 0 {
				t.Errorf("seed %d: no day has run", seed)
			}
		})
	}
}
