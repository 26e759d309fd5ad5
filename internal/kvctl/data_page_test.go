//go:build heavy && linux && duckdb

package kvctl

import (
	"context"
	"errors"
	"net/http/httptest"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/kvqueue"
)

// pageOfData splits docs/tasks/data.md where its section on ad hoc queries begins.
func (d *desk) pageOfData() (commands, queries string) {
	page := d.content("../../docs/tasks/data.md")
	commands, queries, _ = strings.Cut(page, "\n## Ad hoc queries\n")
	return commands, queries
}

// scriptsOf returns the shell scripts in a part of a page.
func (d *desk) scriptsOf(text string, want int) (scripts []string) {
	for _, m := range regexp.MustCompile("(?s)```sh\n(.*?)```").FindAllStringSubmatch(text, -1) {
		scripts = append(scripts, strings.ReplaceAll(m[1], "/mnt/archive", "archive"))
	}
	if len(scripts) != want {
		d.Fatalf("the text has %d scripts, want %d", len(scripts), want)
	}
	return scripts
}

// installKvctl builds kvctl for the shell, and moves to an empty home directory.
func (d *desk) installKvctl() {
	home := d.TempDir()
	d.shell("go build -o " + home + " ../../cmd/kvctl")
	d.Chdir(home)
	d.Setenv("HOME", home)
	d.Setenv("PATH", home+":"+os.Getenv("PATH"))
}

// serveToShell opens a node, and points the shell's kvctl at it.
func (d *desk) serveToShell(o kv.Options) *kv.Node {
	n, err := kv.Open(d.Context(), o)
	d.must(err)
	d.Cleanup(func() { d.must(n.Close()) })
	server := httptest.NewServer(deskAdmin(n))
	d.Cleanup(server.Close)
	d.Setenv("KVCTL_ADDR", server.URL)
	d.Setenv("KVCTL_TOKEN", deskToken)
	return n
}

// shell runs a script, and returns its output. It answers yes if kvctl asks.
func (d *desk) shell(script string) string {
	d.Helper()
	var errs strings.Builder
	cmd := exec.CommandContext(d.Context(), "bash", "-e", "-o", "pipefail", "-c", script)
	cmd.Stdin = strings.NewReader("yes\n")
	cmd.Stderr = &errs
	out, err := cmd.Output()
	if err != nil {
		d.Fatalf("%s\n%v\n%s%s", script, err, out, &errs)
	}
	return string(out)
}

func (d *desk) shellPrints(script, want string) {
	d.Helper()
	if got := d.shell(script); got != want {
		d.Errorf("%s\ngot\n%.1000s\nwant\n%.1000s", script, got, want)
	}
}

// The commands of docs/tasks/data.md run as they stand there. Those of its last script need other
// stores, and have their own tests.
func TestThePageOfData(t *testing.T) {
	d := newDesk(t)
	commands, _ := d.pageOfData()
	scripts := d.scriptsOf(commands, 13)
	d.installKvctl()
	n := d.serveToShell(kv.Options{})
	users := d.staff(n, "users", "email")
	d.put(n, users, person{"red", "ann", "ann@example.com", 0}, person{"red", "bob", "b", 0},
		person{"red", "eve", "e", 0})
	for _, key := range []string{"config/mail", "session/1", "user\x00\x01"} {
		d.set(n, key)
	}
	const logo = "\x89PNG\r\n\x00"
	d.write("logo.png", logo)
	// withVersion does what the reader does after `get -long`.
	withVersion := func(script, key string) string {
		it, err := n.Lookup(d.Context(), []byte(key))
		d.must(err)
		return strings.Replace(script, "VERSION", it.Version.String(), 1)
	}

	found := d.shell(scripts[0] + strings.Replace(scripts[1], "watch", "watch -timeout 3s", 1))
	if got := strings.Count(found, `"Email":"ann@example.com"`); got != 5 {
		t.Errorf("the record was found %d times, want 5:\n%s", got, found)
	}
	d.shell(scripts[2])
	d.shellPrints("cat logo.png", logo)
	d.shell(scripts[3])
	d.shellPrints("grep -c ,red, users.csv", "3\n")
	d.Setenv("VISUAL", "sed -i s/example.com/example.net/")
	d.shell(scripts[4])
	d.shellPrints("kvctl count -contains example.net kvtable/users/r/", "1\n")
	d.shell(withVersion(scripts[5], "kvtable/users/r/red#ann#"))
	d.shell(withVersion(scripts[6], "config/mail"))
	d.shell(scripts[7])
	d.shell(scripts[8])
	d.sound(n, users, 1)
	d.shell(scripts[10])
	d.shellPrints("zgrep -c session/1 sessions.jsonl.gz", "1\n")

	n = d.serveToShell(kv.Options{})
	users = d.staff(n, "users", "email")
	d.shell(scripts[11])
	d.sound(n, users, 1)
	d.shellPrints("kvctl get config/mail; kvctl count -contains ann@example.org kvtable/users/r/",
		"smtp.example.com\n1\n")
	d.eraseJobs(n, scripts[9])
}

// eraseJobs runs the script on a done, a dead and a waiting job of Ann, and on those of Joann.
func (d *desk) eraseJobs(n *kv.Node, script string) {
	q := kvqueue.New[string]("mails", kvqueue.Options{KeepDone: time.Hour})
	for _, to := range []string{"ann@example.com", "joann@example.com"} {
		d.must(n.Transact(d.Context(), func(tx *kv.Tx) error {
			return errors.Join(q.Put(tx, to), q.Put(tx, "dead "+to),
				q.Put(tx, to, kvqueue.Delay(time.Hour)))
		}))
	}
	n.Go(func(ctx context.Context) {
		_ = q.Work(ctx, n, 1, func(_ context.Context, j *kvqueue.Job[string]) error {
			if strings.HasPrefix(j.Value, "dead") {
				return kvqueue.Permanent(errors.New("550"))
			}
			return nil
		})
	})
	ctx, cancel := context.WithTimeout(d.Context(), time.Minute)
	defer cancel()
	for poll := time.Tick(10 * time.Millisecond); ; <-poll {
		s, err := q.Stats(ctx, n)
		d.must(err)
		if s.Dead == 2 && s.Due+s.Running == 0 {
			break
		}
	}
	for line := range strings.Lines(script) {
		d.shell(line)
	}
	d.shellPrints("kvctl count -contains ann@ kvqueue/; kvctl count -contains joann@ kvqueue/",
		"3\n3\n")
}
