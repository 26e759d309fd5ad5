//go:build heavy

package kvhttp_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvhttp"
	"github.com/hessonite/kv/kvqueue"
)

const mails = "?queue=mails"

func TestThePageCancelsOnlyOneTenantsFailingJobs(t *testing.T) {
	atPostOffice(t, time.Hour, func(p postOffice, v *visitor) {
		for lane, count := range map[string]int{"acme": 60, "globex": 5, "acme-eu": 3} {
			p.put(count, failing("503"), kvqueue.Lane(lane))
		}
		p.put(10, mail{}, kvqueue.Lane("acme"), kvqueue.Delay(24*time.Hour))
		p.transact(func(tx *kv.Tx) error {
			return p.q.RepeatTx(tx, "bill", kvqueue.Schedule{Cron: "@yearly"}, mail{},
				kvqueue.Lane("acme"))
		})
		p.pause()
		p.put(4, mail{}, kvqueue.Lane("acme"))

		v.open(mails).sees("68 jobs 503 acme 60 globex 5 acme-eu 3")
		v.follow(`id="groups"`, "Cancel").sees("Cancel 68 failing jobs of 3 lanes?",
			"These jobs belong to 3 lanes")
		v.search("acme").sees("60 failing jobs with an exact match",
			"63 failing jobs with partial matches")
		v.click("Cancel").sees("Cancel 60 failing jobs of acme?")
		v.open(mails+"&lane=acme&tab=waiting").sees("Waiting 75", "Failing 60", "75 waiting jobs")
		v.follow("75 waiting jobs", "Cancel").sees("Cancel 74 waiting jobs of acme?",
			"It leaves out 1 job: periodic runs")
		v.click("Back").click("Failing").sees("60 failing jobs", "!globex")
		v.click("Run now").sees("Run 60 failing jobs of acme now?")
		v.click("Back").click("Cancel")
		p.transact(func(tx *kv.Tx) error { p.q.Resume(tx); return nil })
		p.put(2, failing("503"), kvqueue.Lane("acme")) // the operator was not told of these
		v.press("Cancel 60 failing jobs of acme").sees("60 jobs cancelled.", "Failing 2")
		v.open(v.query).sees("!jobs cancelled.")
		v.open(mails).sees("Waiting 21", "Failing 10", "Cancelled 60 are kept for 1 h")
	})
}

func TestThePageLinksEachLaneAndSchedule(t *testing.T) {
	atPostOffice(t, 0, func(p postOffice, v *visitor) {
		p.transact(func(tx *kv.Tx) error {
			for i := range 70 {
				lane := kvqueue.Lane(fmt.Sprint("tenant-", i+1))
				err := p.q.RepeatTx(tx, "bill", kvqueue.Schedule{Cron: "@yearly"}, mail{}, lane)
				if err != nil {
					return err
				}
			}
			return nil
		})
		v.open(mails).sees("60 more lanes").click("60 more").click("20 more")
		v.click("tenant-9").sees("in the lane tenant-9", "1 waiting job", "Periodic jobs bill")
		v.open(mails+"&lane=tenant-60").sees("1 waiting job", "!tenant-1")
		v.open(mails + "&lane=nobody").sees("No job is waiting in that lane.")

		// The number is longer than a job's short ID, so that no random ID begins with it.
		lanes := map[string]any{"123456789": 123456789, `""`: "", "a}b &c": "a}b &c"}
		for name, lane := range lanes {
			p.put(1, mail{"to " + name, []string{"503"}}, kvqueue.Lane(lane))
			v.open(mails).follow(`id="list"`, name).sees("in the lane "+name, "1 failing job")
			v.follow(`id="list"`, "").follow("<dt>Lane", name).sees("in the lane " + name)
		}
	})
}

func TestThePageCountsTheSameOnEachPage(t *testing.T) {
	atPostOffice(t, 0, func(p postOffice, v *visitor) {
		p.put(1, failing("!410"))
		p.put(120, failing("!550"))
		v.open(mails).sees("1 to 50 of 121 dead jobs")
		v.click("More jobs").sees("51 to 100 of 121 dead jobs", "120 jobs 550", "1 job 410")
		third := v.click("More jobs").query
		if v.rows() != 21 || strings.Contains(v.text(), "More jobs") {
			t.Errorf("got %d rows on the last page", v.rows())
		}
		v.follow(`id="groups"`, "Delete").press("Delete 120 dead jobs")
		v.sees("120 jobs deleted.", "No job is dead with that error.").click("All errors")
		v.sees("1 dead job").open(third).sees("Dead 1", "1 dead job", "!No job is dead")
	})
}

func TestThePageSparesJobsThatHaveChanged(t *testing.T) {
	atPostOffice(t, 0, func(p postOffice, v *visitor) {
		p.put(5, failing("503", "!550"))
		p.put(2, failing("503", "429"))
		p.put(1, failing("503"))
		one := v.open(mails).follow(`id="list"`, "").request("Cancel the job")
		all := v.open(mails).follow(`id="groups"`, "Cancel").request("Cancel 8 failing jobs")
		time.Sleep(time.Minute)
		v.send(all).sees("1 job cancelled. 7 jobs left alone, because", "Failing 2", "Dead 5")
		v.send(one).sees("0 jobs cancelled. 1 job left alone")
		v.open(mails).sees("Failing 2", "Dead 5")
	})
}

func TestThePageShowsFailingJobsThroughALongPause(t *testing.T) {
	testkit.Slow(t)
	atPostOffice(t, 0, func(p postOffice, v *visitor) {
		p.put(30, failing("503"))
		time.Sleep(2 * time.Minute) // the status warns from the third failed try on
		p.pause()
		p.close() // an idle consumer would make the day expensive
		time.Sleep(25 * time.Hour)
		v.open(mails).sees("Failing 30", "30 failing jobs", "30 jobs 503")
		v.open("").sees("mails Paused 30 for 1 d 0 h 0 0 30 0")
		status := httptest.NewRecorder()
		kvhttp.Status(p.n).ServeHTTP(status, httptest.NewRequest("GET", "/cluster.json", nil))
		if !strings.Contains(status.Body.String(), "has 30 failing jobs") {
			t.Errorf("the status is %s", status.Body)
		}
		p.await(func(s kvqueue.Stats) bool { return s.Failing == 30 }) // the alert goes by this
		p.transact(func(tx *kv.Tx) error { p.q.Resume(tx); return nil })
		v.open(mails).sees("Failing 30", "30 failing jobs")
	})
}

func TestThePageTellsErrorGroupsApart(t *testing.T) {
	atPostOffice(t, 0, func(p postOffice, v *visitor) {
		long := strings.Repeat("x", 200)
		for i, text := range []string{"send failed:\r\n550 no such user", "send failed:\n503 later",
			long + ": timeout", long + ": refused", "\nlate", long + "1" + long, long + "2" + long} {
			p.put(i+1, failing(text))
		}
		v.open(mails).sees("1 job send failed: 550 no such user", "2 jobs send failed: 503 later",
			"x: timeout", "x: refused", "5 jobs late", "x1x", "x2x", "!\uFFFD")
		v.follow(`id="groups"`, "send failed: 503").sees("2 failing jobs", "!550")
		v.search(long[:80] + "…" + long[:71] + ": timeout").sees("3 failing jobs")

		for i := range 12 {
			p.put(1, failing(fmt.Sprintf("!550 <u%d@example.com>: no such user", i)))
		}
		v.open(mails + "&tab=dead").sees("2 more errors").click("Retry")
		v.press("Retry 12 dead jobs").sees("12 jobs retried.")
	})
}

func TestThePageTellsAJobsStory(t *testing.T) {
	atPostOffice(t, 24*time.Hour, func(p postOffice, v *visitor) {
		p.put(1, mail{"Ann <ann@example.com> Q&A \u200f \u202e", []string{"421", "421", "451",
			"!550 mailbox full", ""}})
		time.Sleep(4 * time.Minute)
		v.open(mails).sees("Ann <ann@example.com> Q&A").follow(`id="list"`, "")
		v.sees("Ann <ann@example.com> Q&A \u200f \\u202e", "Attempt 4 failed", "The job died.")
		v.press("Retry").sees("1 job retried.", "This job is")
		time.Sleep(time.Second)
		v.open(v.query).sees("This job is done", "Failed attempts 4", "Dead and retried 1 time",
			"The last attempt succeeded.", "The job died, and was retried. 550 mailbox full",
			"Attempt 3 failed", "Attempts 1 to 2 failed")
		v.open(mails+"&tab=done").sees("Earlier error: 550 mailbox full", "4 failed attempts")
		v.follow(`id="list"`, "").press("Delete the job").sees("1 job deleted.", "!Done")
	})
}

func TestThePageShowsExactMatchesFirst(t *testing.T) {
	atPostOffice(t, 7*24*time.Hour, func(p postOffice, v *visitor) {
		const ann = "ann@example.com"
		p.put(1, mail{To: "later"}, kvqueue.Delay(time.Hour))
		v.search(ann).sees("No job has that text.", "are kept for 7 d,", "!KeepDone")
		p.put(1, mail{To: strings.Repeat("text ", 40) + "mary" + ann})
		time.Sleep(time.Minute)
		v.search(ann).sees("No job has exactly that text.", "Partial match in its value",
			"text mary«ann@example.com»", "looked back to a job that ended 1 min 1 s ago")

		p.put(1, mail{To: ann})
		p.put(60, mail{To: "jo" + ann})
		v.search(ann).sees("1 to 50 of 62 jobs: 1 exact", "!No job has")
		id := v.follow(`id="list"`, "").sees(`"To": "ann@example.com"`).query[len("?job="):]
		id, _, _ = strings.Cut(id, "&")
		for _, text := range []string{id, strings.ToLower(id[17:25]), `"To": "ann@example.com"`} {
			v.search(text).sees("1 done job with an exact match", "!partial")
		}
		v.search(ann).click("Delete").press("Delete 1 done job")
		v.search(ann).sees("No job has exactly that text.", "61 done jobs")
		v.search(strings.Repeat("x", 300)).sees("No job has that text.", "!maxlength")
		v.search(strings.Repeat("x", 5000)).sees("too long")
	})
}

func TestThePageOfJobsRefuses(t *testing.T) {
	atPostOffice(t, 0, func(p postOffice, v *visitor) {
		const markup = `"><b id=made>`
		p.put(1, mail{markup, []string{markup}}, kvqueue.Lane(markup))
		for _, step := range []func(){func() { v.open(mails) }, func() { v.search(markup) },
			func() { v.click("Cancel") }, func() { v.follow(`class="jobs"`, "") }} {
			step()
			if v.code != http.StatusOK || strings.Contains(v.html, "<b id") {
				t.Fatalf("%s: got %d, or markup: %s", v.query, v.code, v.html)
			}
		}
		v.open("").sees("Failing jobs")
		for query, code := range map[string]int{"?queue=typo": 404, "?queue=a/b": 404,
			mails + "&job=x": 404, mails + "&tab=typo": 400, mails + "&error=x": 400,
			mails + "&tab=all&ask=cancel": 400, mails + "&tab=waiting&ask=run": 400,
			mails + "&lane=%7B%00%FF%7D": 200, mails + "&page=-1&from=%7B": 200,
			mails + "&page=99999999999&from=/": 200, mails + "&periodic=all&page=9": 200,
		} {
			if v.open(query).code != code {
				t.Errorf("%s: got %d, want %d", query, v.code, code)
			}
		}
		foreign := v.open(mails).request("Pause the queue")
		foreign.Header.Set("Origin", "http://other.example")
		v.send(foreign).sees("another site")
		for _, body := range []string{"action=import&order=x&ids=x", "action=pause"} {
			r := httptest.NewRequest("POST", "/jobs"+mails, strings.NewReader(body))
			r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
			v.send(r).sees("no form of this page")
		}
		resume := v.open(mails).press("Pause the queue").request("Resume the queue")

		v.page = kvhttp.Jobs(p.n, kvhttp.JobsOptions{Admit: anybody, ReadOnly: true})
		v.send(resume).sees("This page only reads.")
		v.open(mails).sees("Paused", "!Resume", "!Cancel", "!Run now")
	})
}
