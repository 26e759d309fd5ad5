//go:build heavy

package kvctl

import (
	"context"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvarchive"
	"github.com/hessonite/kv/kvhost"
	"github.com/hessonite/kv/kvtest"
)

// The commands of docs/running.md that read the archive work as the page says. The drills of
// examples/threehosts run its other commands.
func TestTheManualGetsARecordBack(t *testing.T) {
	testkit.Slow(t)
	page, err := os.ReadFile("../../docs/running.md")
	if err != nil {
		t.Fatal(err)
	}
	rewinds, _, _ := strings.Cut(string(page), "### Restore everything")
	lines := regexp.MustCompile(`(?m)^kvctl .*/mnt/archive.*$`).FindAllString(rewinds, -1)
	if len(lines) != 6 {
		t.Fatalf("the page has %d commands on the archive, want 6", len(lines))
	}
	words := regexp.MustCompile(`"[^"]*"|'[^']*'|\S+`)
	t.Chdir(t.TempDir())
	atDesk(t, twoGroups, 2, func(d *desk, c *kvtest.Cluster) {
		n := c.Node(0)
		users, _ := d.payroll(n, "users", true)
		d.put(n, users, person{"example.com", "ann@example.com", "ann", 30},
			person{"example.com", "bob@example.com", "bob", 40})
		d.archiveOneCut(n)
		time.Sleep(10 * time.Minute)

		var key string
		for _, line := range lines {
			args := words.FindAllString(strings.Replace(line, "/mnt/archive", "archive", 1), -1)[1:]
			for i := range args {
				args[i] = strings.Trim(args[i], `"'`)
			}
			switch args[0] {
			case "scan":
				key = d.results(args...)
				if !strings.Contains(string(page), "```text\n"+key+"```") {
					d.Fatalf("the page does not show the key %q", key)
				}
			case "rewind":
				d.prints("delete -record "+strings.TrimSpace(key), "1\n")
				d.sound(n, users, 1)
				d.results(append(args, "-yes")...)
				d.sound(n, users, 2)
			default:
				d.results(args...)
			}
		}
	})
}

// A single host starts on the directory that the command of docs/running.md has restored.
func TestTheManualRestoresASingleHost(t *testing.T) {
	testkit.RealTime(t)
	d := newDesk(t)
	line := regexp.MustCompile(`(?m)^kvctl (restore .*) /mnt/archive$`).
		FindStringSubmatch(d.content("../../docs/running.md"))
	if line == nil {
		t.Fatal("the page has no command that restores")
	}
	t.Chdir(t.TempDir())
	start := func(dir string) *kvhost.Host {
		h, err := kvhost.Start(t.Context(), kvhost.Options{Dir: dir})
		d.must(err)
		t.Cleanup(func() { d.must(h.Close()) })
		return h
	}
	lost := start("data")
	d.must(lost.Node().Set(t.Context(), []byte("greeting"), []byte("hello")))
	d.archiveOneCut(lost.Node())
	d.must(lost.Close())

	d.results(append(strings.Fields(line[1]), "archive")...)
	got, err := start("restored").Node().Get(t.Context(), []byte("greeting"))
	if err != nil || string(got) != "hello" {
		t.Errorf("got %q, %v; want hello", got, err)
	}
}

// archiveOneCut runs an archive in the directory "archive" until it has a cut.
func (d *desk) archiveOneCut(n *kv.Node) {
	ctx, stop := context.WithCancel(d.Context())
	store, ended := kvarchive.Dir("archive"), make(chan error)
	go func() { ended <- kvarchive.Run(ctx, n, store, kvarchive.Options{}) }()
	defer func() { stop(); <-ended }()
	poll := time.NewTicker(time.Second)
	defer poll.Stop()
	for range 60 {
		<-poll.C
		if _, err := kvarchive.Find(ctx, store, time.Now(), ""); err == nil {
			return
		}
	}
	d.Fatal("the archive has made no cut")
}
