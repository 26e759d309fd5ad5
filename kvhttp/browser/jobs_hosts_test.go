package browser

import (
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"syscall"
	"testing"

	"github.com/chromedp/cdproto/security"
	"github.com/chromedp/chromedp"

	"github.com/hessonite/kv/internal/testing/testport"
)

// awaits loads a page again and again, until it has some patterns, and none that begins with "!".
func (o *operator) awaits(s *site, url string, patterns ...string) {
	o.Helper()
	s.eventually(func() string {
		if err := chromedp.Do(o.tab, chromedp.Navigate(url)); err != nil {
			return err.Error()
		}
		text := strings.Join(strings.Fields(eval[string](o.T, o.tab, `document.body.innerText`)), " ")
		if matches(text, patterns...) {
			return ""
		}
		return "want " + strings.Join(patterns, ", ") + ", got " + text
	})
}

func (o *operator) search(text string) {
	o.Helper()
	eval[bool](o.T, o.tab, `$("[name=find]").value = "`+text+`", true`)
	o.click(".search", "Search")
}

// proxy replaces Host, as nginx does by default. change sees each request first.
func (h *host) proxy(change func(*http.Request)) http.Handler {
	return &httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) {
		to := h.Clients
		if strings.HasPrefix(r.In.URL.Path, "/status/") {
			to = h.Operators
		}
		r.SetURL(&url.URL{Scheme: "http", Host: to})
		change(r.Out)
	}}
}

func TestJobsOfARealHostThroughARenamingAndARollback(t *testing.T) {
	s := &site{T: t, tab: tab(t)}
	setSecrets(t)
	h, o := s.newHost("n1"), &operator{T: t, tab: s.tab}
	h.Schedule = "invoices"
	h.start()
	h.post("/chores")
	home := "http://" + h.Clients + "/jobs"
	queue := home + "?queue=chores"
	list := queue + "&periodic=all"

	o.awaits(s, home, "reports No consumer")
	o.awaits(s, list, `invoices every 1 s died \d+ s ago`,
		`overdue by \d+ s: its lane has reached PerLane, with 1 running job`, "!worker")
	review(t, o.tab, "jobs-periodic-trouble")
	o.click("#list", "died")
	o.sees("This job is dead", "550 gone", "Attempt 1 failed")

	o.open(queue)
	eval[bool](t, o.tab, `$("summary").click(), true`)
	o.click("main", "Pause")
	o.search("ann")
	o.sees("1 done job with an exact match", "!No job has")
	o.open(queue)
	o.click("main", "Resume")
	o.search("acme")
	holds(t, o.tab, `/usage[^]*bill[^]*Partial match/.test($("#schedules").innerText)`,
		`!$("#schedules").innerText.includes("invoices")`)
	o.open(queue + "&lane=acme-eu")
	o.sees("1 waiting job", "!Cancel…")

	// Over plain HTTP, a browser sends this header only to its own machine.
	plain := serve(t, h.proxy(func(r *http.Request) { r.Header.Del("Sec-Fetch-Site") }))
	o.open(plain + "/jobs?queue=chores")
	eval[bool](t, o.tab, `$("summary").click(), true`)
	o.click("main", "Pause")
	o.sees("Nothing was changed", "proxy_set_header Host")

	h.end(syscall.SIGTERM)
	h.Schedule = "billing"
	h.start()
	o.awaits(s, list, `billing every 1 s died`, `invoices .*none: the schedule is held`)
	o.awaits(s, h.page("cluster"), `The schedule "invoices" of the queue chores is held`)
	h.end(syscall.SIGTERM)
	h.Schedule = "invoices"
	h.start()
	o.awaits(s, list, `billing .*none: the schedule is held.* invoices .*Has skipped .*: no running `+
		`process declared the schedule`)
	review(t, o.tab, "jobs-periodic-held")

	o.awaits(s, queue+"&tab=running", `"hang" running began`)
	h.end(syscall.SIGKILL)
	h.Schedule = "" // so that no consumer takes the job back
	h.start()
	o.awaits(s, queue+"&tab=running", `"hang" (silent|abandoned) began`)
}

func TestJobsInSeveralGroupsAreCancelledThroughAFailoverBehindHTTPS(t *testing.T) {
	s := &site{T: t, tab: tab(t)}
	setSecrets(t)
	hosts, o := map[string]*host{}, &operator{T: t, tab: s.tab}
	var peers []string
	for _, id := range []string{"n1", "n2", "n3"} {
		hosts[id] = s.newHost(id)
		peers = append(peers, id+"="+testport.Addr(t))
	}
	for _, h := range hosts {
		h.Peers, h.Schedule, h.Spreads = peers, "invoices", true
		h.start()
	}
	serving := hosts["n1"]
	serving.post("/flood")
	var victim *host
	s.eventually(func() string {
		answer, err := http.Get("http://" + serving.Clients + "/primaries")
		if err != nil {
			return err.Error()
		}
		defer answer.Body.Close()
		body, _ := io.ReadAll(answer.Body)
		primaries := strings.Fields(string(body))
		if len(primaries) < 2 {
			return "the jobs have only the primaries " + string(body)
		}
		victim = hosts[primaries[len(primaries)-1]]
		return ""
	})

	process := victim.process.Process
	front := httptest.NewTLSServer(serving.proxy(func(r *http.Request) {
		if r.Method == http.MethodPost {
			_ = process.Kill() // the action begins while some of its jobs have no primary
		}
	}))
	defer front.Close()
	_, err := chromedp.Call(o.tab, security.SetIgnoreCertificateErrors,
		security.SetIgnoreCertificateErrorsParams{Ignore: true})
	must(t, err)
	o.awaits(s, front.URL+"/status/cluster", "Copies: 3, all in sync")
	o.awaits(s, front.URL+"/jobs?queue=chores&tab=waiting&find=flood", "900 waiting jobs")
	o.click("#selection", "Cancel")
	o.click("main", "Cancel 900 waiting jobs of 30 lanes")
	o.sees("900 jobs cancelled.", "!left alone", "Cancelled 900", "No waiting job has")
	holds(t, o.tab, `location.protocol == "https:"`)

	o.awaits(s, front.URL+"/status/", victim.ID+" is down")
	until(t, o.tab, `performance.getEntriesByType("resource").some(
		r => r.name.startsWith(location.origin) && r.responseStatus == 200)`) // it refreshes itself
}
