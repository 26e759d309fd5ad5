package browser

import (
	"context"
	"fmt"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/testing/testcluster"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvhttp"
)

// chromium is the one browser of all tests.
var chromium context.Context

func TestMain(m *testing.M) {
	if arguments := os.Getenv(programVariable); arguments != "" {
		if err := runProgram(arguments); err != nil {
			log.Fatal(err)
		}
		return
	}
	first, end, err := Chromium(context.Background())
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	defer end()
	chromium = first
	m.Run()
}

var must = testkit.Must

func tab(t *testing.T) context.Context {
	tab, end := chromedp.NewContext(chromium)
	t.Cleanup(end)
	must(t, chromedp.Do(tab))
	tab, cancel := context.WithTimeout(tab, 8*time.Minute)
	t.Cleanup(cancel)
	return tab
}

// longhand lets the tests write $("h1").
func longhand(js string) string { return strings.ReplaceAll(js, `$("`, `document.querySelector("`) }

// eval is the value of an expression on the page.
func eval[T any](t *testing.T, tab context.Context, expression string) T {
	t.Helper()
	v, err := chromedp.Run(tab, chromedp.Evaluate[T](longhand(expression)))
	must(t, err)
	return v
}

func until(t *testing.T, tab context.Context, expression string) {
	t.Helper()
	tab, cancel := context.WithTimeout(tab, time.Minute)
	defer cancel()
	must(t, Until(tab, longhand(expression)))
}

func holds(t *testing.T, tab context.Context, expressions ...string) {
	t.Helper()
	for _, e := range expressions {
		if !eval[bool](t, tab, e) {
			t.Errorf("not true: %s", e)
		}
	}
}

func serve(t *testing.T, h http.Handler) string {
	server := httptest.NewServer(h)
	t.Cleanup(server.Close)
	return server.URL
}

func visit(t *testing.T, h http.Handler, path string) context.Context {
	url, tab := serve(t, h), tab(t)
	must(t, chromedp.Do(tab, chromedp.Navigate(url+path)))
	return tab
}

func standalone(t *testing.T, id string) (*kv.Node, http.Handler) {
	n, err := kv.Open(t.Context(), kv.Options{ID: id})
	must(t, err)
	t.Cleanup(func() { _ = n.Close() })
	return n, kvhttp.Status(n)
}

// projector serves the handler that it was given last.
type projector struct{ now atomic.Pointer[http.Handler] }

func (p *projector) show(h http.Handler) *projector { p.now.Store(&h); return p }

func (p *projector) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	(*p.now.Load()).ServeHTTP(w, r)
}

// A page that is open while a replica syncs shows the bar rise to the end, without being loaded
// again.
func TestPageWatchesASyncReach100(t *testing.T) {
	a, steps := album{}, []string{"1", "3", "5", "8"}
	synctest.Test(t, func(t *testing.T) {
		s := newStage(t, a)
		s.adjust = func(o *kv.Options) { o.SyncBytesPerSecond = 512 << 10 }
		n1, n2 := s.start("n1"), s.start("n2")
		s.group("orders", cluster.AllSlots(), n1)
		testcluster.Fill(t, n1.Node, "order", 500, 8<<10)
		must(t, n2.Replicate(s.ctx, "n1", kv.Async()))
		for _, tens := range steps {
			s.keep(tens, n2, "from n1: ["+tens+`-9]\d %`, `of 3.9 MiB .*B/s .* left`)
		}
		s.keep("done", n2, "All right")
	})
	p := new(projector).show(a[steps[0]])
	tab := visit(t, p, "/")
	for _, tens := range steps {
		p.show(a[tens])
		until(t, tab, `$("#progress").value >= `+tens+"0")
	}
	p.show(a["done"])
	until(t, tab, `document.title == "All right: node n2" && document.body.className == "ok"`)
	holds(t, tab, `$("#sync").textContent.includes("100 %")`, `$("#progress") === null`,
		`$(".machine .lit").dataset.state == "Following"`)
}

// A refresh gives the same page as loading it anew would, from whatever page it starts.
func TestRefreshEqualsReload(t *testing.T) {
	a := album{}
	synctest.Test(t, func(t *testing.T) { manual(t, a) })
	p := new(projector).show(a["cluster-handover"])
	tab := visit(t, p, "/")
	for _, name := range []string{"cluster-dead", "status-stale", "status-new-primary"} {
		selected := eval[string](t, tab,
			`$("code") && getSelection().selectAllChildren($("code")), String(getSelection())`)
		p.show(a[name])
		eval[bool](t, tab, fmt.Sprintf(`window.want = new DOMParser().parseFromString(%q,
			"text/html"), want.getElementById("pause").hidden = false`, a[name].Body))
		until(t, tab, `$("main").isEqualNode(want.querySelector("main"))`)
		holds(t, tab, fmt.Sprintf(`["", %q].includes(String(getSelection()))`, selected))
	}
}

func TestRefreshLeavesTheReaderAlone(t *testing.T) {
	n, h := standalone(t, "n1")
	tab := visit(t, h, "/")
	eval[bool](t, tab, `$("details").open = true, $("summary").focus(),
		getSelection().selectAllChildren($("#facts dt")), true`)
	must(t, n.Set(t.Context(), []byte("k"), nil))
	until(t, tab, `$("#facts").textContent.includes("Keys1")`)
	holds(t, tab, `$("details").open`, `document.activeElement == $("summary")`,
		`getSelection() == "State"`)

	// The script sets a timer after each round, with or without a refresh.
	eval[int](t, tab, `pause.click(); const later = setTimeout;
		setTimeout = (f, ms) => (rounds += f.name == "refresh", later(f, ms)); window.rounds = 0`)
	must(t, n.Close())
	until(t, tab, `rounds > 2`)
	holds(t, tab, `document.title == "All right: node n1"`,
		`pause.click(), pause.textContent == "Pause"`)
	until(t, tab, `document.title == "Act now: node n1" && document.body.className == "act"`)
}

func TestPagesLinkToEachOther(t *testing.T) {
	_, h := standalone(t, "n1")
	tab := visit(t, http.StripPrefix("/some/where", h), "/some/where")
	for _, step := range [][2]string{{"nav a", "All right: cluster"},
		{"#nodes a", "All right: node n1"}} {
		url := eval[string](t, tab, fmt.Sprintf(`$(%q).href`, step[0]))
		must(t, chromedp.Do(tab, chromedp.Navigate(url)))
		holds(t, tab, fmt.Sprintf(`document.title == %q`, step[1]))
	}
}

// Without JavaScript the page says the same, and is loaded again by itself.
func TestPageWorksWithoutJavaScript(t *testing.T) {
	_, h := standalone(t, "n1")
	loads := make(chan struct{}, 100)
	url := serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if h.ServeHTTP(w, r); r.URL.Path == "/" {
			loads <- struct{}{}
		}
	}))
	tab := tab(t)
	_, err := chromedp.Call(tab, emulation.SetScriptExecutionDisabled,
		emulation.SetScriptExecutionDisabledParams{Value: true})
	must(t, err)
	must(t, chromedp.Do(tab, chromedp.Navigate(url)))
	text, err := chromedp.Run(tab, chromedp.Text("main"))
	must(t, err)
	if !strings.Contains(text, "Reads and writes work") ||
		slices.Contains(strings.Fields(text), "Pause") {
		t.Errorf("the page says %s", text)
	}
	for range 2 {
		select {
		case <-loads:
		case <-time.After(time.Minute):
			t.Fatal("it was not loaded again")
		}
	}
}

// A page that gets no answer says so, over what it last knew, and goes on when there is one again.
func TestPageSaysThatItIsOld(t *testing.T) {
	_, h := standalone(t, "n1")
	p := new(projector).show(h)
	tab := visit(t, p, "/cluster")
	until(t, tab, `lost.hidden`)
	p.show(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, "the service is not ready", http.StatusServiceUnavailable)
	}))
	until(t, tab, `!lost.hidden && /No answer since \d\d:.* not ready/.test(lost.textContent)`)
	holds(t, tab, `$("h1").textContent.includes("does not answer")`,
		`getComputedStyle($("main")).filter != "none"`)
	for _, l := range looks {
		if faults := l.audit(t, tab); len(faults) > 0 {
			t.Errorf("%v: %q", l, faults)
		}
	}
	p.show(h)
	until(t, tab, `lost.hidden && getComputedStyle($("main")).filter == "none"`)
	holds(t, tab, `document.title == "All right: cluster"`, `$(".pill").innerText == "All right"`)
}

// Nothing that a node is called, or that an error says, does anything; and nothing of the page
// itself is refused by its policy.
func TestPageRunsNothingForeign(t *testing.T) {
	_, h := standalone(t, `<img src=x onerror="window.evil=1"><script>window.evil=2</script>`)
	url, tab := serve(t, h), tab(t)
	messages, end := context.WithCancel(tab)
	defer end()
	console := chromedp.Console(messages)
	for _, path := range []string{"/", "/cluster"} {
		must(t, chromedp.Do(tab, chromedp.Navigate(url+path)))
		until(t, tab, `performance.getEntriesByType("resource").length > 1`) // twice refreshed
		holds(t, tab, `window.evil === undefined`, `$("nav").textContent.includes("<img src=x")`,
			`getComputedStyle($(".hero")).borderLeftWidth == "8px"`)
	}
	eval[int](t, tab, `console.log("the end"), 1`)
	for m, err := range console {
		must(t, err)
		if m.Text == "the end" {
			break
		}
		if !strings.Contains(m.URL, "favicon") {
			t.Errorf("the console says %v", m)
		}
	}
}
