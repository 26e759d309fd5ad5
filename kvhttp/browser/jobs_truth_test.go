package browser

import (
	"context"
	"errors"
	"fmt"
	"html"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/kvhost"
	"github.com/hessonite/kv/kvhttp"
	"github.com/hessonite/kv/kvqueue"
	"github.com/hessonite/kv/kvtest"
)

// These tests check that the jobs dashboard says what is true, and hides nothing that matters.

func dashboard(n *kv.Node) http.Handler {
	return kvhttp.Jobs(n, kvhttp.JobsOptions{Admit: anybody})
}

// bulky is the value of a job of which one view reads only 65, however fast the machine is.
var bulky = strings.Repeat("x", kvqueue.MaxJobSize-100)

// newQueue returns an operator whose queue has the handler doChore.
func newQueue(t *testing.T) *operator {
	n, _ := standalone(t, "n1")
	o := &operator{T: t, tab: tab(t), n: n, q: chores, url: serve(t, dashboard(n)) + "?queue=chores"}
	n.Go(func(ctx context.Context) {
		_ = chores.Work(ctx, n, 8, func(ctx context.Context, j *kvqueue.Job[string]) error {
			return doChore(ctx, n, j)
		})
	})
	return o
}

// awaitStats waits for figures of the queue.
func (o *operator) awaitStats(ok func(kvqueue.Stats) bool) {
	o.Helper()
	for poll := time.Tick(20 * time.Millisecond); ; <-poll {
		s, err := o.q.Stats(o.tab, o.n)
		must(o.T, err)
		if ok(s) {
			return
		}
	}
}

func (o *operator) putLater(value string, opts ...kvqueue.PutOption) {
	must(o.T, o.n.Transact(o.Context(), func(tx *kv.Tx) error {
		return o.q.Put(tx, value, append(opts, kvqueue.Delay(time.Hour))...)
	}))
}

func TestTheLanesOfAViewIncludeTheTenantThatFloods(t *testing.T) {
	o := newQueue(t)
	for range 23 {
		for _, lane := range []string{"acme", "bolt", "cafe"} {
			o.put(1, "fail "+bulky, lane)
		}
	}
	o.put(1100, "fail", "zeta")
	o.await(1169, 0)
	for _, tab := range []string{"failing", "waiting"} {
		o.open(o.url + "&tab=" + tab)
		o.sees("The page has stopped", "LANES OF THESE JOBS zeta 1,100 acme 23 bolt 23 cafe 23")
	}
}

func TestASearchReadsFinishedJobsBehindABacklog(t *testing.T) {
	o := newQueue(t)
	o.put(1, "greet ann", "acme")
	o.await(0, 0)
	for range 67 {
		o.putLater(bulky)
	}
	o.putLater("greet ann again", kvqueue.Lane("acme")) // lanes are read after the other jobs
	o.open(o.url)
	o.search("ann")
	o.sees("1+ done jobs with an exact match", "The page has stopped")
	o.click("#selection", "Look further")
	o.sees("1 waiting job with an exact match", "!done job with", "!The page has stopped")
}

func TestRunNowSaysThatPerLaneHoldsTheJobUp(t *testing.T) {
	o := newQueue(t)
	o.put(1, "hang", "acme")
	o.awaitStats(func(s kvqueue.Stats) bool { return s.Running == 1 })
	o.putLater("greet ann", kvqueue.Lane("acme"))
	o.open(o.url + "&tab=waiting")
	o.load(`$(".id").click()`)
	o.click("main", "Run now")
	o.sees("It does not start now: its lane has reached PerLane", "!Run now")
}

func TestTheViewOfALaneShowsTheStateOfThatLane(t *testing.T) {
	o := newQueue(t)
	o.put(1, "fail", "acme")
	o.put(1, "die", "bolt")
	o.putLater("greet ann", kvqueue.Lane("cafe"))
	o.await(1, 1)
	for lane, want := range map[string]string{"": "Failing jobs", "acme": "Failing jobs",
		"bolt": "Dead jobs", "cafe": "All right"} {
		o.open(o.url + "&lane=" + lane)
		holds(t, o.tab, fmt.Sprintf(`$(".title .chip").innerText == %q`, want))
	}
}

func TestAScheduleIsFoundAsItsRowShowsIt(t *testing.T) {
	o := newQueue(t)
	for _, lane := range []string{"acme", "bolt"} {
		must(t, o.n.Transact(t.Context(), func(tx *kv.Tx) error {
			return chores.RepeatTx(tx, "usage", kvqueue.Schedule{Cron: "@yearly"}, "",
				kvqueue.Lane(lane))
		}))
	}
	o.open(o.url + "&periodic=all")
	row := eval[string](t, o.tab, `$("tbody td").innerText`)
	o.search(row)
	holds(t, o.tab, `document.querySelectorAll("tbody tr").length == 1`,
		fmt.Sprintf(`$("tbody td")?.innerText == %q`, row))
}

func TestAnOperatorRunsAJobWithoutItsUnknownField(t *testing.T) {
	type whole struct{ Order string }
	type partial struct{ Order, Cents string }
	n, status := standalone(t, "n1")
	home := serve(t, dashboard(n))
	o := &operator{T: t, tab: tab(t), n: n, q: kvqueue.New[string]("refunds", kvqueue.Options{})}
	put := func(p partial) {
		must(t, n.Transact(t.Context(), func(tx *kv.Tx) error {
			return kvqueue.New[partial]("refunds", kvqueue.Options{}).Put(tx, p)
		}))
	}
	busy, release := make(chan struct{}), make(chan struct{})
	n.Go(func(ctx context.Context) {
		_ = kvqueue.New[whole]("refunds", kvqueue.Options{}).Work(ctx, n, 1,
			func(ctx context.Context, j *kvqueue.Job[whole]) error {
				if j.Value.Order == "slow" {
					close(busy)
					select {
					case <-release:
					case <-ctx.Done():
					}
				}
				return nil
			})
	})
	put(partial{"o1", "500"})
	o.awaitStats(func(s kvqueue.Stats) bool { return s.Incompatible == 1 })
	put(partial{Order: "slow"}) // so that the only worker does not look at o1 during a click
	<-busy
	reads(t, record(status, "/"), "", "but jobs have unknown fields", `such as "cents"`)

	o.open(home)
	o.sees("Unknown fields", "1 job with unknown fields")
	o.click("main", "refunds")
	o.sees("one of their fields: 1", "has unknown fields")
	review(t, o.tab, "jobs-incompatible")
	o.load(`$(".id").click()`)
	o.sees("it has fields that no running consumer knows (cents)")
	eval[bool](t, o.tab, `$("summary").click(), true`)
	review(t, o.tab, "jobs-one-incompatible")
	o.click("main", "Run without these fields")
	close(release)
	o.awaitStats(func(s kvqueue.Stats) bool { return s == kvqueue.Stats{Consumers: 1} })
}

func TestAHeldScheduleStandsOutAmongHundreds(t *testing.T) {
	pages := map[string]still{}
	kvtest.Bubble(t, func(t *testing.T) {
		daily := kvqueue.Schedule{Cron: "0 21 * * *"}
		nightly := kvqueue.Schedule{Every: 24 * time.Hour, Offset: 21 * time.Hour} // is stored last
		parts := []kv.Part{kvqueue.Worker(chores, 1, doChore),
			kvqueue.Periodic(chores, "weekly-report", nightly, "")}
		c := kvtest.NewHosts(t, 1,
			kvtest.WithHostOptions(func(_ int, o *kvhost.Options) { o.Parts = parts }))
		must(t, c.Node(0).Transact(t.Context(), func(tx *kv.Tx) error {
			err := chores.Put(tx, "die") // so that the queue's condition is another one
			for i := range 600 {
				err = errors.Join(err, chores.RepeatTx(tx, "usage", daily, "", kvqueue.Lane(i)))
			}
			return err
		}))
		parts = parts[:1]
		c.Restart(0)
		synctest.Sleep(5 * time.Minute)
		h := dashboard(c.Node(0))
		pages["queues"] = record(h, "/")
		pages["schedules"] = record(h, "/?queue=chores&periodic=all")
		pages["found"] = record(h, "/?queue=chores&find=weekly-report")
		link := regexp.MustCompile(`class="id" href="(.*?)"`).FindStringSubmatch(
			pages["found"].Body.String())
		pages["run"] = record(h, "/"+html.UnescapeString(link[1]))
	})
	tab := reads(t, pages["queues"], "jobs-queues-held", "Dead jobs 1 held schedule")
	holds(t, tab, `$("small a")?.search == "?periodic=all&queue=chores"`)
	reads(t, pages["schedules"], "", `(?i)Next run weekly-report every 24 h[^*]* is held`,
		"551 more")
	reads(t, pages["found"], "", "its schedule is held", `!due in`)
	reads(t, pages["run"], "", "its schedule is held", `!(?i)due in`)
}

// everyMinute starts a node at a whole minute, with a schedule whose runs f handles.
func everyMinute(t *testing.T, f func(*kvqueue.Job[string]) error) *kv.Node {
	n, _ := standalone(t, "n1")
	must(t, chores.Repeat(t.Context(), n, "bill", kvqueue.Schedule{Every: time.Minute}, ""))
	n.Go(func(ctx context.Context) {
		_ = chores.Work(ctx, n, 1, func(_ context.Context, j *kvqueue.Job[string]) error { return f(j) })
	})
	return n
}

func TestTheDashboardKeepsEachSkippedPeriod(t *testing.T) {
	var page still
	synctest.Test(t, func(t *testing.T) {
		n := everyMinute(t, func(j *kvqueue.Job[string]) error {
			if j.Period.Minute() == 1 {
				<-time.After(70 * time.Second)
			}
			return nil
		})
		synctest.Sleep(3*time.Minute + 30*time.Second)
		must(t, n.Transact(t.Context(), func(tx *kv.Tx) error { chores.Pause(tx); return nil }))
		synctest.Sleep(3 * time.Minute)
		must(t, n.Transact(t.Context(), func(tx *kv.Tx) error { chores.Resume(tx); return nil }))
		synctest.Sleep(2 * time.Minute)
		page = record(dashboard(n), "/?queue=chores&periodic=all")
	})
	reads(t, page, "jobs-periodic-skipped",
		"Has skipped 2000-01-01 00:02:00 UTC: an earlier run was still running",
		"Has skipped 2000-01-01 00:05:00 UTC to 2000-01-01 00:06:00 UTC: the queue was paused")
}

func TestTheRetryOfAnOldRunHidesNoDeath(t *testing.T) {
	var retried, later still
	synctest.Test(t, func(t *testing.T) {
		n := everyMinute(t, func(*kvqueue.Job[string]) error {
			if now := time.Now(); now.Minute() < 3 && now.Second() == 0 {
				return kvqueue.Permanent(errors.New("550 gone"))
			}
			return nil
		})
		synctest.Sleep(130 * time.Second)
		dead, err := kv.Collect(chores.Dead(n.Reader(t.Context()), ""))
		must(t, err)
		must(t, n.Transact(t.Context(), func(tx *kv.Tx) error { return chores.Retry(tx, dead[0].ID) }))
		synctest.Sleep(10 * time.Second)
		retried = record(dashboard(n), "/?queue=chores&periodic=all")
		synctest.Sleep(50 * time.Second)
		later = record(dashboard(n), "/?queue=chores&periodic=all")
	})
	reads(t, retried, "", "died 20 s ago")
	reads(t, later, "", "done 10 s ago", "The run of 2000-01-01 00:02:00 UTC is still dead")
}

func TestTheDashboardAfterHostsHaveDied(t *testing.T) {
	pages := map[string]still{}
	kvtest.Bubble(t, func(t *testing.T) {
		c := kvtest.NewHosts(t, 3, withParts(kvqueue.Worker(chores, 1, doChore)))
		h := dashboard(c.Node(0))
		synctest.Sleep(2 * time.Minute) // the consumers are idle, so their leases are long
		c.Kill(2)
		synctest.Sleep(10 * time.Second)
		pages["queues"], pages["killed"] = record(h, "/"), record(h, "/?queue=chores")
		c.Start(2)
		c.Ready()
		synctest.Sleep(10 * time.Second)
		pages["restarted"] = record(h, "/?queue=chores")
		c.Kill(1)
		c.Kill(2)
		synctest.Sleep(10 * time.Second)
		pages["down"] = record(h, "/?queue=chores")
	})
	reads(t, pages["queues"], "jobs-queues-silent", " 2 1 more not answering")
	reads(t, pages["killed"], "jobs-silent", "2 consumers, 1 more not answering")
	reads(t, pages["restarted"], "", "3 consumers")
	tab := reads(t, pages["down"], "jobs-down", "kvctl status")
	holds(t, tab, `$("h1").innerText == "The store cannot be read."`,
		`$("details small")?.textContent.length > 20`)
}
