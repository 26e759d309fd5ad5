//go:build heavy

package kvhttp_test

import (
	"context"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvqueue"
)

const periodic = mails + "&periodic=all"

func (p postOffice) repeat(name string, s kvqueue.Schedule, m mail, opts ...kvqueue.PutOption) {
	p.Helper()
	p.transact(func(tx *kv.Tx) error { return p.q.RepeatTx(tx, name, s, m, opts...) })
}

func TestThePageSaysWhyAScheduleIsOverdue(t *testing.T) {
	testkit.Slow(t)
	atPostOffice(t, 0, func(p postOffice, v *visitor) {
		minutely := kvqueue.Schedule{Every: time.Minute}
		p.repeat("digest", minutely, mail{})
		p.repeat("sync", minutely, failing("503"))
		p.repeat("purge", kvqueue.Schedule{Every: 24 * time.Hour, Offset: 90 * time.Minute}, mail{})
		time.Sleep(84 * time.Second)
		v.open(periodic).sees("digest every 1 min done 24 s ago 2000-01-01 00:01:00 UTC in 36 s",
			"sync every 1 min none yet overdue by 24 s: it has failed 1 time,",
			"and its next attempt is in",
			"purge every 24 h, plus 1 h 30 min none yet in 1 h 28 min")
		p.pause()
		time.Sleep(time.Minute)
		const paused = "overdue by 24 s: the queue is paused"
		v.open(mails).sees("Last run: done 1 min 24 s ago Next run: " + paused)
		v.open(periodic).sees("Paused", paused, "in 1 h 27 min, but the queue is paused")
		v.click("digest").sees("It does not start now: the queue is paused.", paused)

		p.close()
		time.Sleep(time.Second)
		p.transact(func(tx *kv.Tx) error { p.q.Resume(tx); return nil })
		v.open(periodic).sees("overdue by 25 s: the queue has no consumer")
	})
}

func TestThePageFindsAndSkipsASchedule(t *testing.T) {
	atPostOffice(t, 0, func(p postOffice, v *visitor) {
		berlin := kvqueue.Schedule{Cron: "0 9 * * *", Zone: "Europe/Berlin"}
		p.repeat("report", berlin, mail{}, kvqueue.Lane("acme"))
		p.repeat("bill", kvqueue.Schedule{Cron: "@yearly"}, mail{}, kvqueue.Lane("globex"))
		for _, text := range []string{"REPORT", "acme", "berlin"} {
			v.open(periodic+"&find="+text).sees("0 9 * * * in Europe/Berlin", "!bill")
		}
		v.click("Clear the search").sees("report", "bill")
		v.open(periodic + "&find=typo").sees("No periodic job has that text.")

		v.search("report").sees("1 waiting job with an exact match").follow(`id="list"`, "")
		v.sees("Schedule 0 9 * * * in Europe/Berlin", "!Cancel",
			"The run of 2000-01-01 08:00:00 UTC is cancelled, and is not made up for.")
		v.press("Skip this run").sees("1 job cancelled. Its schedule skips that run")
		v.open(periodic).sees("in 1 d 8 h 2000-01-02 08:00:00 UTC")
	})
}

func TestThePageFindsAJobByItsKey(t *testing.T) {
	atPostOffice(t, 0, func(p postOffice, v *visitor) {
		later := kvqueue.Delay(time.Hour)
		p.put(1, mail{}, later, kvqueue.Unique("welcome/7"), kvqueue.Lane("acme"))
		p.put(1, mail{}, later, kvqueue.Coalesce("reindex"))
		v.search("welcome/7").sees("1 waiting job with an exact match", "in its key: «welcome/7»")
		v.search("reindex").sees("1 waiting job with an exact match")
	})
}

func TestThePageFollowsAJobThatLeavesNoRecord(t *testing.T) {
	atPostOffice(t, 0, func(p postOffice, v *visitor) {
		p.put(1, mail{}, kvqueue.Delay(time.Hour))
		v.open(mails).follow(`id="list"`, "").press("Run now")
		time.Sleep(time.Second)
		if v.open(v.query).sees("The job has finished.", "!No job has that ID"); v.code != 200 {
			t.Errorf("got the status %d", v.code)
		}
	})
}

func TestThePageLeadsToTheTwinOfARetriedJob(t *testing.T) {
	for _, keep := range []time.Duration{0, time.Hour} {
		atPostOffice(t, keep, func(p postOffice, v *visitor) {
			p.put(1, failing("!550"), kvqueue.Coalesce("sync"))
			p.pause()
			p.put(1, mail{To: "twin"}, kvqueue.Coalesce("sync"))
			dead := v.open(mails+"&tab=dead").follow(`id="list"`, "").query
			v.follow(`id="twin"`, "").sees(`"To": "twin"`)
			v.open(dead).press("Retry").sees("1 job merged.", `"To": "twin"`, "!cancelled")
			if keep > 0 {
				v.open(dead).sees("has merged this job")
				v.follow(`id="twin"`, "").sees(`"To": "twin"`)
			}
		})
	}
}

func TestThePageMarksOverdueJobs(t *testing.T) {
	inQueueScene(t, kvqueue.Options{Timeout: time.Second}, func(s queueScene) {
		s.n.Go(func(work context.Context) {
			_ = s.q.Work(work, s.n, 2, func(context.Context, *kvqueue.Job[int]) error {
				<-work.Done()
				return nil
			})
		})
		s.put(1)
		time.Sleep(5 * time.Second)
		s.put(1)
		time.Sleep(time.Second)
		v := visit(t, s.n).open(mails).sees("overdue began 6 s ago", "running began 1 s ago")
		v.follow(`<li class="act">`, "").sees("running, and overdue", "This attempt began 6 s ago")
	})
}

var searchField = regexp.MustCompile(`<input type="hidden" name="(\w+)" value="(.*?)">`)

// submit sends the search form of the page.
func (v *visitor) submit(text string) *visitor {
	_, form, _ := strings.Cut(v.html, `<form class="search"`)
	form, _, _ = strings.Cut(form, "</form>")
	query := "?find=" + text
	for _, field := range searchField.FindAllStringSubmatch(form, -1) {
		query += "&" + field[1] + "=" + field[2]
	}
	return v.open(query)
}

func TestASearchKeepsWhatWasChosen(t *testing.T) {
	atPostOffice(t, 0, func(p postOffice, v *visitor) {
		p.put(1, mail{"joann", []string{"503"}})
		p.put(1, mail{"ann", []string{"!550"}})
		p.put(2, mail{"ann", []string{"!410"}})
		v.open(mails).submit("ann").sees("4 jobs: 3 exact")
		text := v.text()
		if strings.Index(text, "exact match") > strings.Index(text, "partial matches") {
			t.Errorf("partial matches stand above the exact ones: %s", text)
		}
		v.click("Dead").follow(`id="groups"`, "550").submit("ann").sees("1 dead job", "Error 550")
		v.click("Clear the search").sees("1 dead job", "Error 550", "!Found")
		v.click("All errors").submit("ann").sees("3 dead jobs").click("All states").sees("4 jobs")

		v.click("Dead").follow(`id="groups"`, "550").click("Delete").press("Delete 1 dead job")
		first := v.sees("1 job deleted.", "Error one that none of these jobs has").query
		v.click("All errors").click("Delete").press("Delete 2 dead jobs").sees("2 jobs deleted.")
		v.open(first).sees("!deleted") // the button Back
	})
}
