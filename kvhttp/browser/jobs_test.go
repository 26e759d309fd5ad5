package browser

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/kvhttp"
	"github.com/hessonite/kv/kvqueue"
)

func anybody(*http.Request) bool { return true }

func TestJobsAreSteeredInABrowser(t *testing.T) {
	const markup = `<img src=x onerror="document.title='run'"><b id="made">`
	n, err := kv.Open(t.Context(), kv.Options{})
	must(t, err)
	defer n.Close()
	q := kvqueue.New[string]("mails", kvqueue.Options{KeepDone: time.Hour,
		Backoff: func(int) time.Duration { return time.Hour }})
	must(t, n.Transact(t.Context(), func(tx *kv.Tx) error {
		return q.Put(tx, markup, kvqueue.Lane(markup))
	}))
	n.Go(func(ctx context.Context) {
		_ = q.Work(ctx, n, 1, func(context.Context, *kvqueue.Job[string]) error {
			return errors.New(markup)
		})
	})
	stats := func() kvqueue.Stats {
		s, err := q.Stats(t.Context(), n)
		must(t, err)
		return s
	}
	tab := tab(t)
	await := func(ok func() bool) {
		for poll := time.Tick(20 * time.Millisecond); !ok(); <-poll {
			must(t, tab.Err())
		}
	}
	// shows looks again and again, because a click may still be loading the next page.
	shows := func(text string) {
		await(func() bool {
			ok, _ := chromedp.Run(tab, chromedp.Evaluate[bool](fmt.Sprintf(
				`document.readyState == "complete" && document.body.innerText.includes(%q)`, text)))
			return ok
		})
		if eval[bool](t, tab, `!!$("#made, img") || document.title == "run"`) {
			t.Error("got markup from a job")
		}
	}
	click := func(selector string) { eval[bool](t, tab, `$("`+selector+`").click(), true`) }
	await(func() bool { return stats().Failing == 1 })

	page := kvhttp.Jobs(n, kvhttp.JobsOptions{Admit: anybody})
	server := httptest.NewServer(http.StripPrefix("/jobs", page))
	defer server.Close()
	other := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, `<html><form method="post" action="%s/jobs?queue=mails">`+
			`<button name="action" value="pause">Win</button></form>`, server.URL)
	}))
	defer other.Close()
	must(t, chromedp.Do(tab, chromedp.Navigate(other.URL)))
	click("button")
	if shows("another site"); stats().Paused {
		t.Error("got a pause from another site")
	}

	must(t, chromedp.Do(tab, chromedp.Navigate(server.URL+"/jobs")))
	click("td a")
	shows(markup)
	if got := eval[string](t, tab, `getComputedStyle($(".tabs")).display`); got != "flex" {
		t.Errorf("got the display %q; the policy has refused the style", got)
	}
	click("button[value=run]")
	shows("1 job made due.")
	await(func() bool { return stats().Failures == 2 })
	click("button[value=pause]")
	shows("Resume the queue")
	click("a.id")
	shows("This job is waiting")
	click("summary")
	click("button[value=cancel]")
	shows("1 job cancelled.")
	eval[bool](t, tab, `$("[name=find]").value = "ONERROR", true`)
	click(".search button")
	shows("FOUND JOBS")
	click("a.id")
	shows("This job is cancelled")
	if s := stats(); !s.Paused || s.Scheduled != 0 {
		t.Errorf("got %+v", s)
	}
}
