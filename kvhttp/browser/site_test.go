package browser

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/internal/testing/testport"
)

// site is where an operator watches real hosts, with a browser and with kvctl.
type site struct {
	*testing.T
	tab   context.Context
	kvctl string
}

// setSecrets gives them to the hosts and to kvctl.
func setSecrets(t *testing.T) {
	t.Setenv("KVCTL_TOKEN", "the token of an operator")
	t.Setenv("HESSONITE_SECRET", "3f9c1d7e5b2a48609d8e7f6a5b4c3d2e1f0a9b8c7d6e5f4a3b2c1d0e9f8a7b6c")
}

func newSite(t *testing.T) *site {
	setSecrets(t)
	s := &site{t, tab(t), filepath.Join(t.TempDir(), "kvctl")}
	build := exec.CommandContext(t.Context(), "go", "build", "-C", "../..", "-o", s.kvctl,
		"./cmd/kvctl")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return s
}

// host is a program, which may be running.
type host struct {
	program
	site    *site
	process *exec.Cmd
	log     string // a file
}

func (s *site) newHost(id string) *host {
	h := &host{site: s, log: filepath.Join(s.TempDir(), "log"), program: program{
		ID: id, Dir: s.TempDir(), Clients: testport.Addr(s), Operators: testport.Addr(s)}}
	s.Cleanup(func() {
		h.end(syscall.SIGKILL)
		if log, _ := os.ReadFile(h.log); s.Failed() || strings.Contains(string(log), "DATA RACE") {
			s.Errorf("the log of %s ends:\n%s", id, log[max(0, len(log)-3000):])
		}
	})
	return h
}

func (h *host) start() {
	log, err := os.OpenFile(h.log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	must(h.site.T, err)
	defer log.Close()
	h.process = testkit.SelfCommand(h.site, programVariable, h.program)
	h.process.Stderr = log
	_, err = h.process.StdinPipe()
	must(h.site.T, err)
	must(h.site.T, h.process.Start())
}

func (h *host) end(how syscall.Signal) {
	if h.process != nil {
		_ = h.process.Process.Signal(how) // it may have ended already
		_ = h.process.Wait()
		h.process = nil
	}
}

func (h *host) page(name string) string { return "http://" + h.Operators + "/status/" + name }

// eventually calls try until it returns "", and otherwise fails with its last answer.
func (s *site) eventually(try func() string) {
	s.Helper()
	end := time.Now().Add(2 * time.Minute)
	for poll := time.Tick(250 * time.Millisecond); ; <-poll {
		if lack := try(); lack == "" {
			return
		} else if time.Now().After(end) {
			s.Fatal(lack)
		}
	}
}

// post sends a client's request until it succeeds.
func (h *host) post(path string) {
	h.site.Helper()
	h.site.eventually(func() string {
		answer, err := http.Post("http://"+h.Clients+path, "", nil)
		if err != nil {
			return err.Error()
		}
		defer answer.Body.Close()
		return strings.TrimPrefix(answer.Status, "200 OK")
	})
}

// verdicts has the words of kvctl, by those of the pages.
var verdicts = map[string]string{
	"All right": "OK", "At work": "BUSY", "Needs a look": "WARNING", "Act now": "ACT NOW"}

// shows waits until both pages of a host, their titles and kvctl have one verdict, whose headline
// matches a pattern. What a reader sees of each page must then match further patterns, and not
// those that begin with "!". It audits the pages, and returns the headline.
func (h *host) shows(name, badge, headline string, patterns ...string) (said string) {
	s := h.site
	s.Helper()
	for _, page := range [][2]string{{"status-", ""}, {"cluster-", "cluster"}} {
		s.eventually(func() string {
			if err := chromedp.Do(s.tab, chromedp.Navigate(h.page(page[1]))); err != nil {
				return err.Error()
			}
			holdStill(s.T, s.tab)
			got := eval[[]string](s.T, s.tab, `[document.title.split(":")[0], $(".pill")?.innerText,
				$("h1")?.innerText, document.body.innerText].map(text => text ?? "")`)
			text := strings.Join(strings.Fields(got[3]), " ")
			if got[0] != badge || got[1] != badge || !matches(got[2], "^"+headline+"$") ||
				said != "" && got[2] != said || !matches(text, patterns...) {
				return fmt.Sprintf("%s%s: want %s: %s %q, got %s", page[0], name, badge, headline,
					patterns, text)
			}
			said = got[2]
			return ""
		})
		review(s.T, s.tab, page[0]+name)
	}
	s.eventually(func() string {
		out, _ := exec.CommandContext(s.tab, s.kvctl, "status", "-addr", "http://"+h.Operators).
			CombinedOutput() // its exit status tells the verdict
		text := strings.Join(strings.Fields(string(out)), " ")
		if want := verdicts[badge] + ": " + said + " Copies: "; !strings.HasPrefix(text, want) {
			return fmt.Sprintf("%s: want %q from kvctl, got %s", name, want, out)
		}
		return ""
	})
	return said
}

// matches reports whether a text has each pattern, and none that begins with "!".
func matches(text string, patterns ...string) bool {
	return !slices.ContainsFunc(patterns, func(p string) bool {
		p, absent := strings.CutPrefix(p, "!")
		return regexp.MustCompile(p).MatchString(text) == absent
	})
}
