//go:build heavy

package kvhttp_test

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hessonite/kv"
	declared "github.com/hessonite/kv/internal/rawqueue/periodic"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvhttp"
	"github.com/hessonite/kv/kvqueue"
	"github.com/hessonite/kv/kvtest"
)

// These tests compare what the page says of a periodic job with what its handler has seen. Their
// time begins at midnight.

var everyMinute = kvqueue.Schedule{Every: time.Minute}

// runScene has the periodic job "sync", whose value is 1. Jobs with the value 0 run until their
// consumer stops.
type runScene struct {
	queueScene
	*visitor
	testing.TB // both others have one

	mu   sync.Mutex
	seen []string // when each attempt has begun and ended, such as "01:00-01:20"
}

type runHandler = func(context.Context, *kvqueue.Job[int]) error

func inRunScene(t *testing.T, name string, o kvqueue.Options, f func(*runScene)) {
	t.Run(name, func(t *testing.T) {
		inQueueScene(t, o, func(q queueScene) {
			s := &runScene{queueScene: q, visitor: visit(q.T, q.n), TB: q.T}
			s.must(s.q.Repeat(s.Context(), s.n, "sync", everyMinute, 1))
			f(s)
		})
	})
}

func (s *runScene) consume(n *kv.Node, workers int, f runHandler) {
	n.Go(func(ctx context.Context) {
		_ = s.q.Work(ctx, n, workers, func(ctx context.Context, j *kvqueue.Job[int]) error {
			if j.Value == 0 {
				return untilStopped(ctx, j)
			}
			s.note(time.Now().UTC().Format("04:05-"), true)
			defer func() { s.note(time.Now().UTC().Format("04:05"), false) }()
			return f(ctx, j)
		})
	})
}

func (s *runScene) note(text string, begins bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if begins {
		s.seen = append(s.seen, "")
	}
	s.seen[len(s.seen)-1] += text
}

func succeed(context.Context, *kvqueue.Job[int]) error { return nil }

func untilStopped(ctx context.Context, _ *kvqueue.Job[int]) error {
	<-ctx.Done()
	return ctx.Err()
}

// at sleeps until some seconds after midnight.
func (s *runScene) at(seconds int) *runScene {
	time.Sleep(time.Until(time.Date(2000, 1, 1, 0, 0, seconds, 5e8, time.UTC)))
	return s
}

func (s *runScene) handlerSaw(attempts ...string) *runScene {
	s.Helper()
	s.mu.Lock()
	defer s.mu.Unlock()
	if !slices.Equal(s.seen, attempts) {
		s.Fatalf("the handler has seen the attempts %q, want %q", s.seen, attempts)
	}
	return s
}

// pagesSay checks the card, the list, and the page that the list leads to.
func (s *runScene) pagesSay(texts ...string) {
	s.Helper()
	s.open(mails).sees(texts...)
	s.open(periodic).sees(texts...)
	s.click("sync").sees(texts...)
}

// steerRun presses a button on the page of the present run.
func (s *runScene) steerRun(button string) { s.open(periodic).click("sync").press(button) }

func TestThePageTellsHowTheLastRunHasEnded(t *testing.T) {
	testkit.Slow(t)
	pause := func(int) time.Duration { return 10 * time.Second }
	o := kvqueue.Options{Tries: 2, Backoff: pause}
	inRunScene(t, "done", o, func(s *runScene) {
		s.consume(s.n, 1, func(context.Context, *kvqueue.Job[int]) error {
			time.Sleep(20 * time.Second)
			return nil
		})
		s.at(70).handlerSaw("01:00-").pagesSay("none yet", "running for 10 s")
		s.at(90).handlerSaw("01:00-01:20").pagesSay("done 10 s ago", "attempt lasted 20 s",
			"!after the run was due")
		s.sees("2000-01-01 00:01:20 UTC")
	})
	inRunScene(t, "late", o, func(s *runScene) {
		s.at(30).handlerSaw().pagesSay("in 30 s, but the queue has no consumer")
		s.open("").sees("mails No consumer", "!All right")
		s.at(150).handlerSaw().pagesSay("overdue by 1 min 30 s: the queue has no consumer")
		s.consume(s.n, 1, succeed)
		s.at(155).handlerSaw("02:30-02:30").pagesSay("done 5 s ago",
			"Its last attempt began 1 min 30 s after the run was due.")
	})
	inRunScene(t, "dead and retried", o, func(s *runScene) {
		s.consume(s.n, 1, func(context.Context, *kvqueue.Job[int]) error {
			if time.Now().Second() < 15 {
				return errors.New("550 gone")
			}
			return nil
		})
		s.at(62).handlerSaw("01:00-01:00").pagesSay("none yet",
			"it has failed 1 time, and its next attempt is in 8 s")
		s.at(80).handlerSaw("01:00-01:00", "01:10-01:10").pagesSay("died 10 s ago",
			"It had 2 failed attempts.")
		s.click("died").sees("This job is dead", "550 gone").press("Retry")
		s.at(85).handlerSaw("01:00-01:00", "01:10-01:10", "01:20-01:20")
		s.pagesSay("done 5 s ago", "!died 1", "!extra")
	})
	inRunScene(t, "dead and deleted", o, func(s *runScene) {
		s.consume(s.n, 1, func(context.Context, *kvqueue.Job[int]) error {
			return kvqueue.Permanent(errors.New("550 gone"))
		})
		s.at(65).open(mails).click("died").press("Delete the job")
		s.handlerSaw("01:00-01:00").pagesSay("died 5 s ago", "has since been retried or removed")
	})
	inRunScene(t, "skipped", o, func(s *runScene) {
		s.consume(s.n, 1, succeed)
		s.at(70).steerRun("Skip this run")
		s.at(130).handlerSaw("01:00-01:00").pagesSay("done 1 min 10 s ago",
			"Has skipped 2000-01-01 00:02:00 UTC: cancelled before it began.")
		s.at(190).handlerSaw("01:00-01:00", "03:00-03:00").pagesSay("done 10 s ago",
			"Has skipped 2000-01-01 00:02:00 UTC: cancelled")
	})
	inRunScene(t, "skipped when it was due", o, func(s *runScene) {
		s.at(70).steerRun("Skip this run")
		s.handlerSaw().pagesSay("none recorded", "00:01:00 UTC: cancelled before it began")
	})
	inRunScene(t, "cancelled while it ran", o, func(s *runScene) {
		s.consume(s.n, 1, untilStopped)
		s.at(70).steerRun("Skip this run")
		s.at(75).handlerSaw("01:00-01:10").pagesSay("cancelled 5 s ago", "!Has skipped")
	})
	inRunScene(t, "cancelled and done by its handler", o, func(s *runScene) {
		s.consume(s.n, 1, func(ctx context.Context, j *kvqueue.Job[int]) error {
			return s.n.Transact(ctx, func(tx *kv.Tx) error {
				return errors.Join(s.q.Cancel(tx, j.ID), j.Done(tx))
			})
		})
		s.at(65).handlerSaw("01:00-01:00").pagesSay("done 5 s ago")
	})
	inRunScene(t, "run now", o, func(s *runScene) {
		s.consume(s.n, 1, succeed)
		s.at(20).steerRun("Run now")
		s.at(30).handlerSaw("00:20-00:20").pagesSay("done 10 s ago", "extra run", "in 30 s")
	})
	inRunScene(t, "stopped", o, func(s *runScene) {
		s.consume(s.n, 1, func(context.Context, *kvqueue.Job[int]) error {
			time.Sleep(20 * time.Second)
			return nil
		})
		s.at(70).must(s.q.StopRepeating(s.Context(), s.n, "sync"))
		s.pagesSay("running for 10 s; the schedule is stopped", "!Skip this run")
		s.at(130).handlerSaw("01:00-01:20").pagesSay("done 50 s ago",
			"none: the schedule is stopped")
	})
}

func TestThePageTellsOfSkippedPeriodsAndTheLatestDeath(t *testing.T) {
	testkit.Slow(t)
	inRunScene(t, "a long run", kvqueue.Options{}, func(s *runScene) {
		s.consume(s.n, 1, func(context.Context, *kvqueue.Job[int]) error {
			<-time.After(130 * time.Second)
			return nil
		})
		s.at(195).handlerSaw("01:00-03:10").pagesSay("Has skipped 2000-01-01 00:02:00 UTC to " +
			"2000-01-01 00:03:00 UTC: an earlier run was still running.")
	})
	inRunScene(t, "many ranges", kvqueue.Options{}, func(s *runScene) {
		s.consume(s.n, 1, succeed)
		for i := range 4 {
			s.at(10 + 120*i).steerRun("Skip this run")
		}
		s.open(mails).sees("00:07:00 UTC: cancelled", "00:03:00 UTC: cancelled", "!00:01:00 UTC: ")
		s.open(periodic).sees("Earlier skipped periods Has skipped 2000-01-01 00:01:00 UTC: cancelled")
	})
	inRunScene(t, "the retry of an old run", kvqueue.Options{}, func(s *runScene) {
		s.consume(s.n, 1, func(context.Context, *kvqueue.Job[int]) error {
			if now := time.Now(); now.Minute() < 3 && now.Second() == 0 {
				return kvqueue.Permanent(errors.New("550 gone"))
			}
			return nil
		})
		dead, err := kv.Collect(s.at(130).q.Dead(s.n.Reader(s.Context()), ""))
		s.must(err)
		s.must(s.n.Transact(s.Context(), func(tx *kv.Tx) error { return s.q.Retry(tx, dead[0].ID) }))
		s.at(140).handlerSaw("01:00-01:00", "02:00-02:00", "02:10-02:10").pagesSay("died 20 s ago")
		const death = "The run of 2000-01-01 00:02:00 UTC is still dead."
		s.at(190).pagesSay("done 10 s ago", death)
		s.click(death).press("Retry")
		s.at(195).pagesSay("done 15 s ago", "!still dead")
	})
}

func TestThePageTellsWhatHoldsARunUp(t *testing.T) {
	testkit.Slow(t)
	o := kvqueue.Options{PerLane: 1, Timeout: 80 * time.Second}
	inRunScene(t, "its lane", o, func(s *runScene) {
		s.must(s.n.Transact(s.Context(), func(tx *kv.Tx) error {
			return errors.Join(s.q.StopRepeatingTx(tx, "sync"),
				s.q.RepeatTx(tx, "sync", everyMinute, 1, kvqueue.Lane("acme")))
		}))
		s.put(1, kvqueue.Lane("acme"))
		s.consume(s.n, 8, succeed)
		s.at(70).handlerSaw().pagesSay("!worker",
			"overdue by 10 s: its lane has reached PerLane, with 1 running job")
	})
	inRunScene(t, "busy workers", o, func(s *runScene) {
		s.put(1)
		s.put(1)
		s.consume(s.n, 2, succeed)
		s.at(70).handlerSaw().pagesSay("overdue by 10 s: all 2 workers are busy")
	})
	inRunScene(t, "a snooze", o, func(s *runScene) {
		s.consume(s.n, 1, func(context.Context, *kvqueue.Job[int]) error {
			return kvqueue.Snooze(30 * time.Second)
		})
		s.at(70).handlerSaw("01:00-01:00").pagesSay("has put it off, and it goes on in 20 s")
	})
	inRunScene(t, "a full store", o, func(s *runScene) {
		s.consume(s.n, 1, func(context.Context, *kvqueue.Job[int]) error { return kv.ErrFull })
		s.at(66).handlerSaw("01:00-01:00").pagesSay("has put it back, and it goes on in 4 s")
	})
	inRunScene(t, "a handler that hangs", o, func(s *runScene) {
		s.consume(s.n, 1, func(context.Context, *kvqueue.Job[int]) error {
			time.Sleep(100 * time.Second)
			return nil
		})
		s.at(125).handlerSaw("01:00-").pagesSay("for 1 min 5 s, so a later period is skipped")
		s.at(155).handlerSaw("01:00-").pagesSay("overdue: its handler still runs after")
		s.at(165)
	})
}

func TestThePageTellsThatTheProcessOfARunIsGone(t *testing.T) {
	testkit.Slow(t)
	kvtest.Bubble(t, func(t *testing.T) {
		c := kvtest.NewHosts(t, 1)
		q := queueScene{t, c.Node(0), kvqueue.New[int]("mails", kvqueue.Options{})}
		s := &runScene{queueScene: q, visitor: visit(t, q.n), TB: t}
		s.must(s.q.Repeat(t.Context(), s.n, "sync", kvqueue.Schedule{Every: 100 * time.Second}, 1))
		busy := c.AddWorker()
		s.consume(c.Node(busy), 1, untilStopped)
		s.at(101)
		c.Kill(busy)
		s.at(120).pagesSay("silent: its consumer has not renewed its lease for 20 s", "!running for")
		s.at(140).pagesSay("abandoned: its consumer's lease has expired", "!running for")
		s.open(mails).sees("abandoned began 40 s ago", "No consumer")

		idle := c.AddWorker()
		s.consume(c.Node(idle), 1, succeed)
		s.at(150).handlerSaw("01:40-01:41", "02:21-02:21").pagesSay("done", "41 s after the run")
		s.at(195)
		c.Kill(idle)
		s.at(210).pagesSay("overdue by 10 s: no consumer has renewed its lease for")
	})
}

func TestThePageAndTheStatusTellOfAHeldSchedule(t *testing.T) {
	testkit.Slow(t)
	kvtest.Bubble(t, func(t *testing.T) {
		c := kvtest.NewGroup(t, 2)
		q := queueScene{t, c.Node(0), kvqueue.New[int]("mails", kvqueue.Options{})}
		s := &runScene{queueScene: q, visitor: visit(t, q.n), TB: t}
		start := func(n *kv.Node, schedule string, value int) {
			ctx, start := declared.Begin(t.Context(), n)
			every := kvqueue.Schedule{Every: time.Duration(value) * time.Minute}
			s.must(kvqueue.Periodic(s.q, schedule, every, value).Prepare(ctx, n))
			s.must(start.Accept(ctx))
		}
		warning := func() string {
			report, err := kvhttp.Survey(t.Context(), s.n)
			s.must(err)
			for _, p := range report.Problems {
				if p.Kind == "schedule_held" {
					return p.Text
				}
			}
			return ""
		}
		s.consume(s.n, 1, succeed)
		start(c.Node(1), "sync", 1)
		s.at(10)
		start(s.n, "renamed", 1000)
		s.at(70).handlerSaw("01:00-01:00").pagesSay("in 50 s", "!held")
		if got := warning(); got != "" {
			t.Errorf("got %q while a process declares the schedule", got)
		}

		c.Kill(1)
		s.at(190).handlerSaw("01:00-01:00").pagesSay("done 2 min 10 s ago",
			"none: the schedule is held, because no running process declares it; the last was seen 2 min")
		s.open("").sees("mails Held schedules")
		got := warning()
		if !strings.HasPrefix(got, `The schedule "sync" of the queue mails is held`) {
			t.Errorf("got the warning %q", got)
		}

		start(s.n, "sync", 1)
		s.at(250).handlerSaw("01:00-01:00", "03:10-03:10", "04:00-04:00").pagesSay("done 10 s ago",
			"Has skipped 2000-01-01 00:03:00 UTC: no running process declared the schedule.")
	})
}

func TestASearchInOneStateSaysSo(t *testing.T) {
	atPostOffice(t, time.Hour, func(p postOffice, v *visitor) {
		p.put(1, mail{To: "ann"})
		p.put(1, mail{"joann", []string{"503"}})
		v.open(mails).press("Pause the queue").submit("ann").sees("1 done job with an exact match")
		v.open(mails).press("Resume the queue").submit("ann").sees("1 done job with an exact match")
		v.open(mails).click("Failing").submit("ann").sees("No failing job has exactly that text.")
		v.click("Search all states").sees("1 done job with an exact match")
	})
}

func TestASearchOfSchedulesShowsExactMatchesFirst(t *testing.T) {
	atPostOffice(t, 0, func(p postOffice, v *visitor) {
		yearly := kvqueue.Schedule{Cron: "@yearly"}
		for i := range 60 {
			p.repeat("bill", yearly, mail{}, kvqueue.Lane(strings.Repeat("a", i+1)+"zeta"))
		}
		p.repeat("usage", yearly, mail{}, kvqueue.Lane("zeta"))
		p.repeat("former", yearly, mail{}, kvqueue.Lane("zeta"))
		p.transact(func(tx *kv.Tx) error {
			return p.q.StopRepeatingTx(tx, "former", kvqueue.Lane("zeta"))
		})
		v.open(periodic+"&find=zeta").sees("Next run usage zeta", "UTC former zeta", "12 more",
			"is stopped bill")
		v.search("zeta").sees("Found periodic jobs usage zeta", "52 more")
		v.search("former").sees("Found periodic jobs former zeta", "!bill")
		v.search("typo").sees("!eriodic jobs")
	})
}

func TestThePageHasNoButtonThatFindsNothing(t *testing.T) {
	atPostOffice(t, 0, func(p postOffice, v *visitor) {
		p.repeat("bill", kvqueue.Schedule{Cron: "@yearly"}, mail{}, kvqueue.Lane("acme"))
		v.open(mails+"&lane=acme").sees("1 waiting job", "!Cancel…")
		p.put(1, mail{}, kvqueue.Lane("acme"), kvqueue.Delay(time.Hour))
		v.open(mails + "&lane=acme").click("Cancel…").sees("Cancel 1 waiting job of acme?")
	})
}

func TestARefusalBehindAProxyNamesTheRemedy(t *testing.T) {
	atPostOffice(t, 0, func(p postOffice, v *visitor) {
		p.put(1, failing("503"))
		r := v.open(mails).request("Pause the queue")
		r.Host = "127.0.0.1:8080"
		r.Header.Set("Origin", "http://admin.example")
		v.send(r).sees("proxy_set_header Host $http_host", `its Host "127.0.0.1:8080"`)
		if v.code != http.StatusForbidden {
			t.Errorf("got the status %d", v.code)
		}
		v.open(mails).sees("!Paused")
	})
}
