//go:build heavy

package kvqueue

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvtest"
)

// metering has the schedule "usage" on a standalone node. It runs each minute from midnight on.
type metering struct {
	*billing
	n *kv.Node
}

func withMetering(t *testing.T, o Options, f func(metering)) {
	kvtest.Bubble(t, func(t *testing.T) {
		b := newBilling(t)
		b.q = New[string]("bills", o)
		n, err := kv.Open(t.Context(),
			kv.Options{Logger: hclog.New(&hclog.LoggerOptions{Output: b, Level: hclog.Warn})})
		must(t, err)
		defer n.Close()
		must(t, b.q.Repeat(t.Context(), n, "usage", minutely, ""))
		f(metering{b, n})
	})
}

func (m metering) minute(t time.Time) float64 { return t.Sub(m.began).Minutes() }

// consume notes each success as "1-3", for a Since in the first minute and a Period in the third.
func (m metering) consume(f func(period float64) error) {
	work(m.n, m.q, 1, func(ctx context.Context, j *Job[string]) error {
		if err := f(m.minute(j.Period)); err != nil {
			return err
		}
		m.mu.Lock()
		m.runs = append(m.runs, fmt.Sprint(m.minute(j.Since), "-", m.minute(j.Period)))
		m.mu.Unlock()
		return m.n.Transact(ctx, j.Done)
	})
}

func healthy(float64) error { return nil }

// hasSkipped checks the ranges of the record, such as "2-3 paused".
func (m metering) hasSkipped(want ...string) {
	m.Helper()
	skips, err := m.q.store.SkipsSince(m.n.Reader(m.Context()), "usage", time.Time{})
	must(m, err)
	var got []string
	for _, s := range skips {
		got = append(got, fmt.Sprint(m.minute(s.First), "-", m.minute(s.Last), " ", s.Reason))
	}
	if !slices.Equal(got, want) {
		m.Fatalf("got the skipped periods %q, want %q", got, want)
	}
}

func (m metering) cancelRun() {
	must(m, steer(m.T, m.n, m.q.Cancel, schedules(m.T, m.n, m.q)[0].JobID))
}

func TestARetryCostsNoHealthyPeriod(t *testing.T) {
	testkit.Slow(t)
	failures := map[string]error{"a backoff": errors.New("no"), "a snooze": Snooze(month)}
	for name, failure := range failures {
		t.Run(name, func(t *testing.T) {
			withMetering(t, Options{Backoff: func(int) time.Duration { return month }}, func(m metering) {
				m.consume(func(float64) error {
					if m.minute(time.Now()) < 3.9 {
						return failure
					}
					return nil
				})
				m.until(3.5)
				m.hasSkipped("2-3 retrying")
				m.until(5.5)
				m.hasRun("0-1", "1-4", "4-5")
				m.hasSkipped("2-3 retrying")
			})
		})
	}
}

func TestThePeriodsOfAnOutageAndOfAPauseAreLoggedAndCovered(t *testing.T) {
	testkit.Slow(t)
	withMetering(t, Options{}, func(m metering) {
		m.until(2.5)
		transact(m.T, m.n, func(tx *kv.Tx) error { m.q.Pause(tx); return nil })
		m.consume(healthy)
		m.until(3.5)
		transact(m.T, m.n, func(tx *kv.Tx) error { m.q.Pause(tx); return nil })
		m.until(4.5)
		transact(m.T, m.n, func(tx *kv.Tx) error { m.q.Resume(tx); return nil })
		m.until(5.5)
		m.hasRun("0-1", "1-5")
		m.hasSkipped("2-2 late", "3-4 paused")
		m.hasLogged(`schedule=usage first=2000-01-01T00:03:00Z last=2000-01-01T00:04:00Z ` +
			`reason="the queue was paused"`)
		if count := strings.Count(m.log.String(), skippedText); count != 2 {
			m.Errorf("got %d lines in the log, want one for each range: %s", count, &m.log)
		}
	})
}

func TestALongRunAndEachSkipLeaveARange(t *testing.T) {
	testkit.Slow(t)
	withMetering(t, Options{}, func(m metering) {
		m.consume(func(period float64) error {
			if period == 1 {
				m.until(2.2)
			}
			return nil
		})
		m.until(2.5)
		m.cancelRun()
		m.cancelRun()
		m.until(5.5)
		m.cancelRun()
		m.hasRun("0-1", "1-5")
		m.hasSkipped("2-2 overlap", "3-4 cancelled", "6-6 cancelled")

		// Another schedule has other periods, so the one to come is no longer cancelled.
		must(m, m.q.Repeat(m.Context(), m.n, "usage", Schedule{Every: 2 * time.Minute}, ""))
		m.until(6.5)
		m.hasRun("5-6")
		m.hasSkipped("2-2 overlap", "3-4 cancelled")
	})
}

func TestTheRetryOfADeadRunCoversOnlyWhatNoOtherHas(t *testing.T) {
	testkit.Slow(t)
	withMetering(t, Options{}, func(m metering) {
		m.consume(func(period float64) error {
			if period < 3 && m.minute(time.Now()) < 2.5 {
				return Permanent(errors.New("no"))
			}
			return nil
		})
		m.until(2.6)
		dead := m.hasDead(m.n, "", "")
		must(m, steer(m.T, m.n, m.q.Retry, dead[0]))
		m.until(3.5)
		must(m, steer(m.T, m.n, m.q.Retry, dead[1]))
		m.until(4.5)
		m.hasRun("0-1", "1-3", "2-2", "3-4")
		m.hasSkipped()
	})
}

func TestAStopAndADeletedRunLeaveARange(t *testing.T) {
	testkit.Slow(t)
	withMetering(t, Options{}, func(m metering) {
		m.until(1.5)
		must(m, m.q.StopRepeating(m.Context(), m.n, "usage"))
		m.until(2.5)
		must(m, m.q.Repeat(m.Context(), m.n, "usage", minutely, ""))
		_, err := m.n.DeletePrefix(m.Context(), m.q.store.Key("j/w/"))
		must(m, err)
		m.until(3.5)
		m.consume(healthy)
		m.until(4.5)
		m.hasRun("0-4")
		m.hasSkipped("1-2 stopped", "3-3 missing")
	})
}

func TestAScheduleOfTheLastReleaseBeginsItsRecord(t *testing.T) {
	testkit.Slow(t)
	withMetering(t, Options{}, func(m metering) {
		m.until(4.5)
		m.cancelRun()
		m.cancelRun()
		m.cancelRun()
		key := m.q.store.Key("p/usage")
		stored, err := m.n.Get(m.Context(), key)
		must(m, err)
		const obeyed = `"skipped":"2000-01-01T00:05:00Z","skip":"2000-01-01T00:06:00Z"`
		if !strings.Contains(string(stored), obeyed) {
			m.Errorf("got %s, want the fields that v0.9 obeys", stored)
		}
		must(m, m.n.Set(m.Context(), key, fmt.Appendf(nil, `{"every":60000000000,"value":"","job":%q,`+
			`"period":"2000-01-01T00:07:00Z","latest":"2000-01-01T00:04:30Z",`+
			`"skipped":"2000-01-01T00:04:30Z","skip":"2000-01-01T00:06:00Z",`+
			`"missed":{"first":"2000-01-01T00:02:00Z","resumed":"2000-01-01T00:03:10Z"}}`,
			schedules(m.T, m.n, m.q)[0].JobID)))
		m.consume(healthy)
		m.until(8.5)
		m.hasRun("6-7", "7-8")
		m.hasSkipped("2-3 held", "5-6 cancelled")
	})
}

func TestEachDateRunsOnceWhenTheTimeOfDayChanges(t *testing.T) {
	cron := func(text string) Schedule { return Schedule{Cron: text} }
	daily := func(d time.Duration) Schedule { return Schedule{Every: 24 * time.Hour, Offset: d} }
	for name, c := range map[string]struct {
		from, to   Schedule
		want, next string
	}{
		"later":            {cron("1 0 * * *"), cron("2 0 * * *"), "60s Jan 1 00:01", "Jan 2 00:02"},
		"earlier":          {cron("0 9 1 * *"), cron("1 0 1 * *"), "90s Jan 1 00:01", "Feb 1 00:01"},
		"later, more days": {cron("1 0 1 * *"), cron("2 0 * * *"), "60s Jan 1 00:01", "Jan 2 00:02"},
		"earlier, fewer":   {cron("0 9 * * *"), cron("1 0 1 * *"), "90s Jan 1 00:01", "Feb 1 00:01"},
		"a later offset":   {daily(time.Minute), daily(2 * time.Minute), "60s Jan 1 00:01", "Jan 2 00:02"},
		"to an expression": {daily(time.Hour), cron("1 0 * * *"), "90s Jan 1 00:01", "Jan 2 00:01"},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, n *kv.Node) {
				q, d := New[int]("q", Options{}), newDiary()
				work(n, q, 1, func(_ context.Context, j *Job[int]) error {
					d.note(j.Period.Format("Jan 2 15:04"))
					return nil
				})
				must(t, q.Repeat(t.Context(), n, "p", c.from, 0))
				synctest.Sleep(90 * time.Second)
				must(t, q.Repeat(t.Context(), n, "p", c.to, 0))
				synctest.Sleep(40 * time.Second)
				d.has(t, c.want)
				if got := schedules(t, n, q)[0].Period.Format("Jan 2 15:04"); got != c.next {
					t.Errorf("the next period is %s, want %s", got, c.next)
				}
			})
		})
	}
}
