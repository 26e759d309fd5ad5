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

	"github.com/ncruces/go-sqlite3"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/private"
	"github.com/hessonite/kv/kvqueue"
	"github.com/hessonite/kv/kvtable"
)

// pageOfData splits docs/tasks/data.md where its section on other databases begins.
func (d *desk) pageOfData() (commands, queries string) {
	page := d.content("../../docs/tasks/data.md")
	commands, queries, _ = strings.Cut(page, "\n## Other databases\n")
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

// The commands of docs/tasks/data.md run as they stand there. Those that import from other stores
// have their own tests.
func TestThePageOfData(t *testing.T) {
	d := newDesk(t)
	commands, _ := d.pageOfData()
	scripts := d.scriptsOf(commands, 18)
	d.installKvctl()
	d.askAndCorrect(scripts[:4])
	d.moveInFromSQLite(scripts[14:])
	scripts = scripts[4:]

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

	d.Setenv("VISUAL", "sed -i /Age/s/0/31/")
	found := d.shell(scripts[0] + strings.Replace(scripts[1], "watch", "watch -timeout 3s", 1))
	if got := strings.Count(found, `"Email":"ann@example.com"`); got != 4 {
		t.Errorf("the record was found %d times, want 4:\n%s", got, found)
	}
	d.shell(scripts[2])
	d.shellPrints("cat logo.png", logo)
	d.shell(withVersion(scripts[3], "config/mail"))
	d.shell(scripts[4])
	d.shell(scripts[5])
	d.sound(n, users, 1)
	d.shell(scripts[7])
	d.shellPrints("zgrep -c session/1 sessions.jsonl.gz", "1\n")

	n = d.serveToShell(kv.Options{})
	users = d.staff(n, "users", "email")
	d.shell(scripts[8])
	d.sound(n, users, 1)
	d.shellPrints(`kvctl get config/mail; kvctl count -contains '"Age":31' kvtable/users/r/`,
		"smtp.example.com\n1\n")
	d.eraseJobs(n, scripts[6])
}

// agreeing runs a script whose statements each ask, and also about a gap in the archive.
func (d *desk) agreeing(script string) string {
	d.Helper()
	return d.shell("kvctl() { command kvctl \"$@\" <<<$'yes\\nyes'; }\n" + script)
}

// askAndCorrect runs the first scripts of the page, on a store whose clock is a day behind.
func (d *desk) askAndCorrect(scripts []string) {
	type post struct{ Team, ID, Author string }
	var o kv.Options
	private.Of(&o).Node.Wall = func() time.Time { return time.Now().Add(-25 * time.Hour) }
	n := d.serveToShell(o)
	users := d.staff(n, "users", "email")
	posts := kvtable.New("posts", func(p post) kvtable.Key { return kvtable.K(p.Team, p.ID) })
	kvtable.Refer(posts, "author", users.Table,
		func(p post) kvtable.Key { return kvtable.K(p.Team, p.Author) }, kvtable.Cascade)
	d.must(posts.Prepare(d.Context(), n))
	d.put(n, users, person{"red", "ann", "ann@example.com", 0}, person{"red", "annie", "a", 0})
	loadAll(d, n, posts, post{"red", "hello", "annie"})
	d.archiveOneCut(n)
	d.put(n, users, person{"red", "ann", "ann@wrong.example", 0})

	found := d.agreeing(strings.Join(scripts, ""))
	if !regexp.MustCompile(`(?s)ann@wrong.example.*ann@example.com`).MatchString(found) {
		d.Errorf("the present or the past address is missing:\n%s", found)
	}
	d.shellPrints("grep -c red,2 teams.csv; kvctl record list users; kvctl record list posts",
		"1\nred ann\t"+`{"Team":"red","ID":"ann","Email":"ann@example.com","Age":31}`+"\n"+
			"red hello\t"+`{"Team":"red","ID":"hello","Author":"ann"}`+"\n")
}

// moveInFromSQLite runs the scripts of that section.
func (d *desk) moveInFromSQLite(scripts []string) {
	type invoice struct {
		Number      int64
		Email, Note string
		Paid        bool
		Placed      time.Time
	}
	db, err := sqlite3.Open("app.db")
	d.must(err)
	d.must(errors.Join(db.Exec(`
		CREATE TABLE invoices(id INTEGER PRIMARY KEY AUTOINCREMENT, email, paid, created, note);
		INSERT INTO invoices VALUES (1, 'ann', 1, 86400, NULL), (7, 'bob', 0, 0, 'void');
		DELETE FROM invoices WHERE id = 7;
		CREATE TABLE counters AS SELECT 'invoices' AS name, 20 AS last`), db.Close()))
	n := d.serveToShell(kv.Options{})
	invoices := kvtable.New("invoices", func(i invoice) kvtable.Key { return kvtable.K(i.Number) })
	kvtable.NewSequence("invoice_numbers", invoices)
	d.must(invoices.Prepare(d.Context(), n))
	const last = `kvctl sql -json "SELECT Last FROM invoice_numbers"`
	d.agreeing(strings.Join(scripts[:3], ""))
	d.shellPrints("kvctl record get invoices 1; "+last, `{"Number":1,"Email":"ann","Note":"",`+
		`"Paid":true,"Placed":"1970-01-02T00:00:00Z"}`+"\n"+`{"Last":7}`+"\n")
	d.agreeing(scripts[3])
	d.shellPrints(last, `{"Last":20}`+"\n")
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
