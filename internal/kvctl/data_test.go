//go:build heavy

package kvctl

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
	"unicode"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/kvhttp"
	"github.com/hessonite/kv/kvtest"
)

// results runs a command line that succeeds, and returns its standard output alone.
func (d *desk) results(args ...string) string {
	d.Helper()
	var out, errs strings.Builder
	status := runLine(d.Context(), d.console(strings.NewReader(""), &out, &errs), args)
	if status != 0 {
		d.Fatalf("kvctl %.200q: exit status %d\n%.2000s%s", args, status, &out, &errs)
	}
	return out.String()
}

func (d *desk) prints(line, want string) {
	d.Helper()
	if got := d.results(strings.Split(line, " ")...); got != want {
		d.Fatalf("kvctl %s prints %.2000q, want %.2000q", line, got, want)
	}
}

func (d *desk) write(name, content string) {
	d.Helper()
	d.must(os.WriteFile(name, []byte(content), 0o600))
}

func TestKeysAreReadAndWritten(t *testing.T) {
	atDesk(t, twoGroups, 2, func(d *desk, c *kvtest.Cluster) {
		d.kvctl("get a", 4, "a holds nothing")
		first := strings.TrimSpace(d.results("set", "a", "one"))
		d.prints("get -long a", first+"\tnever\tone\n")
		d.kvctl("set a two -if-absent", 1, "is at version "+first)
		d.kvctl("set a two -ttl 1h -if-version "+first, 0)
		d.kvctl("set a three -if-version "+first, 1, "nothing was changed")
		d.kvctl("delete a -if-version "+first, 1, "nothing was changed")
		d.kvctl("set b x -if-version "+first, 1, "holds nothing")
		d.kvctl("set a four -keep-ttl", 0)
		d.kvctl("get a -json", 0, `"key":"a","value":"four","expires":"2000-01-01T01:00:`)
		d.kvctl("set -- a -5", 0)
		d.kvctl("get a -long", 0, "never -5")

		for i := range admin.MaxEntries + 10 {
			d.set(c.Node(0), fmt.Sprintf("p/%05d", i))
		}
		d.prints("count", fmt.Sprintln(admin.MaxEntries+11))
		d.prints("count p/0000 p/00001 a", "11\n")
		d.prints("count -contains 0400", "11\n")
		d.prints("scan p/ a -limit 2", "a\t-5\np/00000\tvalue\n")
		d.prints("scan a p/ -keys -limit 2 -after p/00007", "p/00008\np/00009\n")
		d.prints("scan -keys -contains -5", "a\n")
		d.kvctl("scan p/*", 0, "a star counts as it is")
		d.kvctl("delete -prefix p/", 1, "Keys to delete: 4106", "nothing was changed")
		d.prints("delete -prefix -yes p/", "4106\n")
		d.prints("delete a b", "1\n")
		d.prints("scan", "")
		d.kvctl("set "+strings.Repeat("k", kv.MaxKeySize+1)+" v", 1, "too large")
	})
}

func TestWrongLinesAboutKeys(t *testing.T) {
	d := newDesk(t)
	for line, says := range map[string]string{
		"set a": "either VALUE", "set a b -file f": "either VALUE", "set a b -ttl 0s": "at least",
		"set a b -if-version=": "give a version", "get -hex abc": "not hexadecimal",
		`get -quoted "a`: "not a quoted", `delete -prefix -quoted ""`: "is empty",
		"get a -dir=": "is empty", "get a -dir d -backup b": "only one", "count -at latest": "need",
		"set -record a b": "for keys like", "jobs retry q": "either",
		"jobs retry * -all": "no name",
		"put a b":           "`kvctl set`", "import -from csv f": "-from is",
		"import .": "is a directory", "import -from redis -skip 1 r": "no order",
	} {
		d.kvctl(line, 2, says)
	}
}

func TestAnyBytesAreShownSafelyAndCanBeTyped(t *testing.T) {
	atDesk(t, kvtest.NewGroup, 1, func(d *desk, c *kvtest.Cluster) {
		var all []byte
		for i := range 256 {
			all = append(all, byte(i))
		}
		for _, text := range []string{string(all), "\x1b[2J", "a\u009b1m", "\u202egnp.exe", `"a"`,
			" a", "a\tb\nc", "\xff", "\x7f", "grün", `a\x00`} {
			d.must(c.Node(0).Set(d.Context(), []byte(text), []byte(text)))
			shown, value, _ := strings.Cut(strings.TrimSuffix(d.results("scan"), "\n"), "\t")
			out := shown + value +
				strings.Replace(strings.TrimSpace(d.results("export")), "\n", "", 2) +
				strings.TrimSpace(d.results("get", "-quoted", shown))
			if strings.ContainsFunc(out, func(r rune) bool {
				return !unicode.IsPrint(r) || r == unicode.ReplacementChar
			}) {
				t.Errorf("%q is shown as %q", text, out)
			}
			d.results("set", "-quoted", shown, value)
			if got := d.results("get", "-raw", "-hex", fmt.Sprintf("%x", text)); got != text {
				t.Errorf("%q has become %q", text, got)
			}
			d.results("delete", "-quoted", shown)
		}
		d.typing(bytes.NewReader(all), "set k -file -", 0)
		d.prints("get -raw k", string(all))
		d.kvctl("set k -file -", 0)
		d.prints("get k", "\"\"\n")
	})
}

func TestRawWritesToOwnedKeysAsk(t *testing.T) {
	atDesk(t, kvtest.NewGroup, 1, func(d *desk, _ *kvtest.Cluster) {
		for key, says := range map[string]string{"kvtable/t/r/a#": "keys of a table",
			"kvqueue/q/d/{1}": "keys of a queue", "kvlock:{a}a:lock": "keys of a lock"} {
			d.kvctl("set "+key+" v", 1, says, "nothing was changed")
			d.typing(strings.NewReader("yes\n"), "set -file - "+key, 1, says, "give -yes")
			d.kvctl("get "+key, 4)
			d.typing(strings.NewReader("yes\n"), "set "+key+" v", 0, says)
			d.kvctl("delete a "+key, 1, says)
			d.kvctl("delete -prefix k", 1, says)
			d.prints("delete -yes "+key, "1\n")
		}
	})
}

func TestTheReadTokenChangesNothing(t *testing.T) {
	t.Chdir(t.TempDir())
	atDesk(t, kvtest.NewGroup, 1, func(d *desk, c *kvtest.Cluster) {
		d.set(c.Node(0), "a")
		const readToken = "a-token-that-only-reads"
		d.env["KVCTL_TOKEN"] = readToken
		d.kvctl("get a", 1, "access denied")
		d.serve("n1", kvhttp.Admin(c.Node(0),
			kvhttp.AdminOptions{Token: deskToken, ReadToken: readToken}))
		for _, line := range []string{"get a", "scan", "count", "jobs", "export -out f", "backup b",
			"watch -timeout 1s", "reset n1 -dry-run"} {
			d.kvctl(line, 0)
		}
		for _, line := range []string{"set a b", "delete a", "import -overwrite f", "reset n1 -yes",
			"jobs retry q 1", "restore -yes -to n1 b"} {
			d.kvctl(line, 1, "admits only reading")
		}
		d.prints("get a", "value\n")
	})
}

func TestAWriteWithoutAnAnswerIsNotRepeated(t *testing.T) {
	atDesk(t, kvtest.NewGroup, 1, func(d *desk, c *kvtest.Cluster) {
		writes := 0
		d.serve("n1", losingAnswers(deskAdmin(c.Node(0)), func() bool { writes++; return true }))
		if d.kvctl("set a b", 3, "OUTCOME IS UNKNOWN", "Look at the keys"); writes != 1 {
			t.Errorf("%d writes", writes)
		}
	})
}

// losingAnswers carries out each write, and then breaks the connection if lose says so.
func losingAnswers(h http.Handler, lose func() bool) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if h.ServeHTTP(w, r); strings.HasSuffix(r.URL.Path, "/write") && lose() {
			panic(http.ErrAbortHandler)
		}
	})
}

func TestAWatchOutlivesItsHost(t *testing.T) {
	atDesk(t, kvtest.NewGroup, 3, func(d *desk, c *kvtest.Cluster) {
		var out, errs strings.Builder
		var watching sync.WaitGroup
		ctx, stop := context.WithCancel(d.Context())
		defer stop()
		watching.Go(func() {
			if runLine(ctx, d.console(io.MultiReader(), &out, &errs),
				[]string{"watch", "a", "b"}) != 0 {
				t.Error(errs.String())
			}
		})
		synctest.Wait()
		time.Sleep(2 * time.Minute) // longer than any time-out
		d.set(c.Node(0), "other")
		d.must(c.Node(0).Set(ctx, []byte("a\x1b"), []byte("1"), kv.TTL(time.Second)))
		time.Sleep(5 * time.Second)
		d.set(c.Node(0), "b")
		c.Kill(0)
		n := c.Node(c.Primary())
		d.must(n.Delete(ctx, []byte("b")))
		time.Sleep(time.Minute)
		stop()
		watching.Wait()
		want := "set\t\"a\\x1b\"\t1\nexpire\t\"a\\x1b\"\nset\tb\tvalue\ndelete\tb\n"
		if out.String() != want || !strings.Contains(errs.String(), "trying again") {
			t.Fatalf("%q\n%s", &out, &errs)
		}
		d.set(n, "a2")
		words := strings.Fields(errs.String())
		d.prints("watch -keys -limit 1 a -from "+strings.Trim(words[len(words)-1], "'"),
			"set\ta2\n")
		d.kvctl("watch -from nonsense", 1, "position")
	})
}
