package browser

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/kvhttp"
	"github.com/hessonite/kv/kvqueue"
)

func anybody(*http.Request) bool { return true }

// operator has the page of a queue in a browser. The value of each job is its error.
type operator struct {
	*testing.T
	tab context.Context
	url string
	n   *kv.Node
	q   *kvqueue.Queue[string]
	// fatal makes each further try the last, with another error.
	fatal atomic.Bool
}

func newOperator(t *testing.T) *operator {
	n, _ := standalone(t, "n1")
	o := &operator{T: t, tab: tab(t), n: n, q: kvqueue.New[string]("mails", kvqueue.Options{
		KeepDone: time.Hour, Backoff: func(int) time.Duration { return time.Hour }})}
	page := kvhttp.Jobs(n, kvhttp.JobsOptions{Admit: anybody})
	o.url = serve(t, http.StripPrefix("/jobs", page)) + "/jobs"
	n.Go(func(ctx context.Context) {
		_ = o.q.Work(ctx, n, 16, func(_ context.Context, j *kvqueue.Job[string]) error {
			if o.fatal.Load() {
				return kvqueue.Permanent(errors.New("550 gone"))
			}
			return errors.New(j.Value)
		})
	})
	return o
}

func (o *operator) put(count int, value, lane string) {
	must(o.T, o.n.Transact(o.Context(), func(tx *kv.Tx) (err error) {
		for range count {
			err = errors.Join(err, o.q.Put(tx, value, kvqueue.Lane(lane)))
		}
		return err
	}))
}

// await waits until the queue has so many failing and dead jobs, and none is due or runs.
func (o *operator) await(failing, dead int) kvqueue.Stats {
	o.Helper()
	for poll := time.Tick(20 * time.Millisecond); ; <-poll {
		s, err := o.q.Stats(o.tab, o.n)
		if err != nil {
			o.Fatalf("want %d failing and %d dead jobs: %v", failing, dead, err)
		} else if s.Failing == failing && s.Dead == dead && s.Due+s.Running == 0 {
			return s
		}
	}
}

func (o *operator) open(url string) { must(o.T, chromedp.Do(o.tab, chromedp.Navigate(url))) }

// load runs a script that leaves the page, and waits for the next page.
func (o *operator) load(script string) {
	o.Helper()
	eval[bool](o.T, o.tab, "window.left = true; "+script+"; true")
	o.awaitLoad()
}

// awaitLoad waits for the page that follows one on which window.left was set.
func (o *operator) awaitLoad() {
	o.Helper()
	for poll := time.Tick(20 * time.Millisecond); ; <-poll {
		must(o.T, o.tab.Err())
		loaded, _ := chromedp.Run(o.tab,
			chromedp.Evaluate[bool](`!window.left && document.readyState == "complete"`))
		if loaded {
			return
		}
	}
}

// back presses the browser's button Back. The page before may return with all that it held.
func (o *operator) back() {
	o.Helper()
	from := eval[string](o.T, o.tab, `setTimeout(() => history.back()), location.href`)
	for poll := time.Tick(20 * time.Millisecond); ; <-poll {
		must(o.T, o.tab.Err())
		loaded, _ := chromedp.Run(o.tab, chromedp.Evaluate[bool](
			fmt.Sprintf(`location.href != %q && document.readyState == "complete"`, from)))
		if loaded {
			return
		}
	}
}

// click clicks the first link or button within a selector whose text begins with label.
func (o *operator) click(within, label string) {
	o.Helper()
	o.load(fmt.Sprintf(`[...document.querySelectorAll(%q)].find(
		e => e.checkVisibility() && e.innerText.startsWith(%q)).click()`,
		within+" :is(a, button)", label))
}

// sees checks that the page has some texts. One that begins with ! must not be there.
func (o *operator) sees(texts ...string) {
	o.Helper()
	page := strings.Join(strings.Fields(eval[string](o.T, o.tab, `document.body.innerText`)), " ")
	for _, want := range texts {
		if text, absent := strings.CutPrefix(want, "!"); strings.Contains(page, text) == absent {
			o.Fatalf("want %q, got %.2000s", want, page)
		}
	}
	holds(o.T, o.tab, `!$("#made, img") && document.title != "run"`)
}

func TestJobsAreSteeredInABrowser(t *testing.T) {
	const markup = `<img src=x onerror="document.title='run'"><b id="made">`
	o := newOperator(t)
	o.put(1, markup, markup)
	o.await(1, 0)
	o.open(serve(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, `<html><form method="post" action="%s?queue=mails"><input name="order"`+
			` value="x"><button name="action" value="pause">Win</button></form>`, o.url)
	})))
	o.click("form", "Win")
	o.sees("another site")

	o.open(o.url)
	o.sees("!Paused")
	o.click("td", "mails")
	o.sees(markup)
	holds(t, o.tab, `getComputedStyle($(".tabs")).display == "flex"`) // the policy allows the style
	o.click("#selection", "Run now")
	o.click("main", "Run 1 failing job of "+markup+" now")
	o.sees("1 job made due.")
	o.load("location.reload()")
	o.sees("!made due")
	if s := o.await(1, 0); s.Failures != 2 {
		t.Errorf("got %+v", s)
	}
	eval[bool](t, o.tab, `$("summary").click(), true`)
	o.sees("No job of any lane starts")
	o.click("main", "Pause")
	o.sees("Resume the queue")
	o.click("#list", "")
	o.sees("This job is waiting", "Attempts 1 to 2 failed")
	eval[bool](t, o.tab, `$("summary").click(), true`)
	o.click("main", "Cancel the job")
	o.sees("1 job cancelled.")
	eval[bool](t, o.tab, `$("[name=find]").value = "ONERROR", true`)
	o.click(".search", "Search")
	o.sees("FOUND JOBS")
	o.click("#list", "")
	o.sees("This job is cancelled")
	if s := o.await(0, 0); !s.Paused || s.Scheduled != 0 {
		t.Errorf("got %+v", s)
	}
}

func TestJobsButtonsOnASecondPageTakeTheWholeSelection(t *testing.T) {
	o := newOperator(t)
	o.fatal.Store(true)
	o.put(120, "", "acme")
	o.put(2, "", "globex")
	o.await(0, 122)
	o.open(o.url + "?queue=mails&lane=acme")
	o.click("#list", "More jobs")
	o.sees("51 TO 100 OF 120 DEAD JOBS", "120 jobs 550 gone")
	o.click("#groups", "Delete")
	o.click("main", "Delete 120 dead jobs of acme")
	o.sees("120 jobs deleted.", "Dead 0")
	o.await(0, 2)
}

func TestJobsOfThreeTenantsInOneErrorGroup(t *testing.T) {
	o := newOperator(t)
	for lane, count := range map[string]int{"acme": 200, "globex": 5, "acme-eu": 3} {
		o.put(count, "503", lane)
	}
	o.put(4, "429", "acme")
	o.await(212, 0)
	o.open(o.url + "?queue=mails")
	o.click("#groups", "Cancel")
	o.sees("Cancel 208 failing jobs of 3 lanes?", "These jobs belong to 3 lanes")
	o.click(".terms", "acme")
	o.click("#selection", "Cancel")
	o.click("main", "Cancel 200 failing jobs of acme")
	o.sees("200 jobs cancelled.")
	o.click("#selection", "All lanes")
	o.click("#selection", "All errors")
	o.sees("8 jobs 503 globex5 acme-eu3", "4 jobs 429 acme4")

	o.click("#selection", "Cancel")
	o.click("main", "Cancel 12 failing jobs")
	o.sees("12 jobs cancelled.")
	for range 4 {
		o.back()
	}
	o.sees("in the lane acme", "!jobs cancelled")
}

func TestJobsThatChangeBetweenTheViewAndTheClick(t *testing.T) {
	o := newOperator(t)
	o.put(5, "503", "dies")
	o.put(2, "503", "stays")
	o.await(7, 0)
	o.open(o.url + "?queue=mails")
	o.click("#selection", "Cancel")

	o.put(1, "503", "comes later")
	o.await(8, 0)
	o.fatal.Store(true)
	must(t, o.n.Transact(t.Context(), func(tx *kv.Tx) error {
		for j, err := range o.q.List(tx, kvqueue.Filter{Lane: "dies"}) {
			if err := errors.Join(err, o.q.RunNow(tx, j.ID)); err != nil {
				return err
			}
		}
		return nil
	}))
	o.await(3, 5)
	o.click("main", "Cancel 7 failing jobs of 2 lanes")
	o.sees("2 jobs cancelled. 5 jobs left alone", "Failing 1", "Dead 5", "comes later")
}

func TestJobsFactsComeBeforeALongValueOnAPhone(t *testing.T) {
	o := newOperator(t)
	o.put(1, strings.Repeat("long ", 60_000)+"the cause", "acme")
	o.await(1, 0)
	o.open(o.url + "?queue=mails")
	o.click("#list", "")
	_, err := chromedp.Call(o.tab, emulation.SetDeviceMetricsOverride,
		emulation.SetDeviceMetricsOverrideParams{Width: 390, Height: 800, Mobile: true})
	must(t, err)
	must(t, Until(o.tab, "document.documentElement.clientWidth == 390"))
	holds(t, o.tab, `$(".facts").getBoundingClientRect().bottom < 800`)
	holds(t, o.tab, `/ \[…\] .*the cause$/.test($("#error").innerText)`)
}
