package browser

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/chromedp/chromedp"
)

// read loads the page of a host's cluster once, and returns what a reader sees.
func (h *host) read() string {
	s := h.site
	must(s.T, chromedp.Do(s.tab, chromedp.Navigate(h.page("cluster"))))
	return strings.Join(strings.Fields(eval[string](s.T, s.tab, `document.body.innerText`)), " ")
}

// cardsOfAHost compares the cards with the rest of their page.
func cardsOfAHost(t *testing.T) {
	s := newSite(t)
	h := s.newHost("n1")
	h.start()
	h.post("/fill")
	if text := h.read(); !matches(text, `users 240 .*letters 7 |are being counted`) {
		t.Errorf("the first page has no tables and queues, and does not say why: %s", text)
	}

	h.post("/grow") // 3.75 MiB
	s.eventually(func() string {
		text := h.read()
		used := regexp.MustCompile(`Used Free n1 ([\d.]+) MiB`).FindStringSubmatch(text)
		if used == nil {
			return text
		}
		if size, _ := strconv.ParseFloat(used[1], 64); size < 3.7 {
			return text
		}
		return ""
	})

	for range 120 {
		h.post("/panic")
	}
	s.eventually(func() string {
		text := h.read()
		problem := regexp.MustCompile(`letters has (\d+) failing jobs`).FindStringSubmatch(text)
		if problem == nil {
			return text
		}
		if !matches(text, fmt.Sprintf(`Failing Dead letters \S+ \S+ %s `, problem[1])) {
			t.Errorf("the card contradicts the problem: %s", text)
		}
		return ""
	})

	h.end(syscall.SIGTERM)
	h.Dir, h.Hangs = t.TempDir(), true
	h.start()
	h.shows("part-pending", "At work", `Reads and writes work, but n1 is not ready\.`,
		`part 1 of \d \(the table users\) is being prepared`, `!kvtable|browser\.`)
}

func hostWithPlainKeys(t *testing.T) {
	h := newSite(t).newHost("n1")
	h.Plain = true
	h.start()
	h.post("/plain")
	h.shows("plain-keys", "All right", works, `(?i)Data 300 keys, with [\d.]+ KiB`, "!Tables|Queues")
	h.site.fitsTheFirstScreen("data", "backup", "disks")
}
