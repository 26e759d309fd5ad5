package browser

import (
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/hessonite/kv/internal/testing/testport"
)

const works = `Reads and writes work\.`

// fitsTheFirstScreen checks that some cards of the open page need no scrolling on a desktop.
func (s *site) fitsTheFirstScreen(ids ...string) {
	s.Helper()
	looks[0].audit(s.T, s.tab)
	for _, id := range ids {
		holds(s.T, s.tab, fmt.Sprintf(`$("#%s").getBoundingClientRect().bottom <= 800`, id))
	}
}

// loneHost takes a host with only a directory through the states of a small service.
func loneHost(t *testing.T) {
	s := newSite(t)
	h := s.newHost("n1")
	h.start()
	h.post("/fill")
	const internals = `!(?i)slots|voter|term \d|epoch|came back`
	lone := []string{"Backup: none", "The disk of n1 holds the only copy", `users 240 `,
		`invoices 0 `, `letters 7 0 0 0`, `n1 [\d.]+ \w+B [\d.]+ \w+B`, internals}
	h.shows("lone", "All right", works, lone...)
	s.fitsTheFirstScreen("tables", "queues", "backup", "disks")

	h.end(syscall.SIGTERM)
	h.start()
	h.shows("lone-restarted", "All right", works, lone...)

	// A file stands in the way of the archive, because the tests may run as root, whom no
	// permission stops.
	h.end(syscall.SIGTERM)
	blocker := filepath.Join(t.TempDir(), "mount")
	must(t, os.WriteFile(blocker, nil, 0o600))
	h.Archive = filepath.Join(blocker, "archive")
	h.start()
	h.shows("backup-fails", "Needs a look", `Reads and writes work, but the backup fails\.`,
		`Backup: none yet\. The last attempt has failed: not a directory\.`, `!\bcut\b|moment`)
	must(t, os.Remove(blocker))
	must(t, os.MkdirAll(h.Archive, 0o700))
	h.shows("backup-works", "All right", works, `Backup: the last good one is \d+ s old`)

	h.end(syscall.SIGTERM)
	h.Migrates = true
	h.start()
	h.shows("migration-fails", "Needs a look", `Reads and writes work, but a migration fails\.`,
		"plan of users failing", "at a record", "!example.com|has no plan")
	s.fitsTheFirstScreen("tables", "queues", "migrations", "backup", "disks")

	h.post("/panic")
	h.shows("jobs-panic", "Needs a look", `Reads and writes work, but jobs fail\.`,
		"The handler of the queue letters has panicked", "!no printer")
}

// threeHosts takes a cluster from its first start through an outage to the loss of a disk.
func threeHosts(t *testing.T) {
	s, archive := newSite(t), t.TempDir()
	n1, n2, n3 := s.newHost("n1"), s.newHost("n2"), s.newHost("n3")
	var peers []string
	for _, id := range []string{"n1", "n2", "n3"} {
		peers = append(peers, id+"="+testport.Addr(t))
	}
	for _, h := range []*host{n1, n2, n3} {
		h.Peers, h.Archive = peers, archive
	}

	n1.start()
	n1.shows("first-start", "Act now", `Waiting for n2 and n3\. A new cluster needs all three\.`,
		"Start n2 and n3", "Backup: not known", "!Start n1|help recover")
	n2.start()
	n3.start()
	n1.post("/fill")
	n1.shows("healthy", "All right", works, "Copies: 3, all in sync", `last good one is \d+ s old`,
		"users 240 ", "letters 7 ")
	s.fitsTheFirstScreen("tables", "queues", "backup", "disks")

	// The tab stays open on the primary, and in the background, while that host dies.
	id := eval[string](t, s.tab, `$("#groups .tag bdi").innerText`)
	order := map[string][]*host{"n1": {n1, n2, n3}, "n2": {n2, n1, n3}, "n3": {n3, n1, n2}}[id]
	first, second, last := order[0], order[1], order[2]
	must(t, chromedp.Do(s.tab, chromedp.Navigate(first.page(""))))
	eval[bool](t, s.tab, `Object.defineProperty(document, "hidden", {value: true}), true`)
	first.end(syscall.SIGKILL)
	until(t, s.tab, `document.title.startsWith("No answer: ")`)
	holds(t, s.tab, `$(".pill").innerText == "No answer"`,
		`$("h1").innerText == "This host does not answer."`, `!$(".safety")`, fmt.Sprintf(
			`[...lost.querySelectorAll("a")].map(a => a.href).sort().join() == [%q, %q].sort().join()`,
			second.page(""), last.page("")))
	review(t, s.tab, "status-lost")
	last.shows("failover", "Needs a look", "Reads and writes work, but "+first.ID+` is down\.`,
		"Copies: 2 of 3", "!sidelined|keeps pace")

	second.end(syscall.SIGKILL)
	down := min(first.ID, second.ID) + " and " + max(first.ID, second.ID)
	outage := "Reads and writes fail, because " + down + ` are down\.`
	last.shows("no-quorum", "Act now", outage, "Start "+down,
		`!Writes forwarded|ago: n\d died|(`+first.ID+"|"+second.ID+") (primary, serves|in sync)")
	last.end(syscall.SIGKILL)
	last.start()
	last.shows("restarted-alone", "Act now", outage, "Start "+down, "!Backup: none")

	first.start()
	second.start()
	last.shows("back", "All right", works, "Copies: 3, all in sync")
	last.post("/grow")
	first.end(syscall.SIGTERM)
	first.Dir = t.TempDir()
	first.start()
	first.shows("empty-disk", "At work", "Reads and writes work, but "+first.ID+` is not ready\.`,
		"Copies: 2 of 3", `syncing [1-9]\d? %`, `!no progress for|refused the offer|\d records?\b`,
		"!kvctl voters")

	second.end(syscall.SIGKILL)
	first.end(syscall.SIGKILL)
	first.Dir = t.TempDir()
	first.start()
	last.shows("empty-beside-dead", "Act now", "Reads and writes fail, because "+second.ID+
		" is down, and "+first.ID+` is emptied\.`, first.ID+" has an empty directory",
		"Start "+second.ID+",", "!kvctl voters")
}
