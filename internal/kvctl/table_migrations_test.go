//go:build heavy

package kvctl

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvhost"
	"github.com/hessonite/kv/kvhttp"
	"github.com/hessonite/kv/kvtable"
)

type balance struct{ ID, Cents int }

func balances() *kvtable.Table[balance] {
	return kvtable.New("balances", func(b balance) kvtable.Key { return kvtable.K(b.ID) })
}

// balancesWithBonus returns the release that adds 30 to each balance, unless before fails.
func balancesWithBonus(before func(balance) error) (*kvtable.Table[balance], *kvtable.Migration) {
	table := balances()
	return table, kvtable.NewMigration("bonus", table, func(tx *kv.Tx, b balance) error {
		if err := before(b); err != nil {
			return err
		}
		return table.Put(tx, balance{b.ID, b.Cents + 30})
	})
}

func (d *desk) openBalances(n *kv.Node, count int) {
	d.Helper()
	table := balances()
	d.must(table.Prepare(d.Context(), n))
	_, err := table.Load(d.Context(), n, func(yield func(balance, error) bool) {
		for i := 0; i < count && yield(balance{ID: i}, nil); i++ {
		}
	})
	d.must(err)
}

// payBonus starts the new release, and waits for its migration.
func (d *desk) payBonus(n *kv.Node) {
	d.Helper()
	table, m := balancesWithBonus(func(balance) error { return nil })
	d.must(table.Prepare(d.Context(), n))
	ctx, cancel := context.WithTimeout(d.Context(), 2*time.Minute)
	defer cancel()
	for range time.Tick(5 * time.Millisecond) {
		done, err := m.Done(n.Reader(ctx))
		if d.must(err); done {
			return
		}
	}
}

// countBalances says how many there are of each amount, as in "map[30:10]".
func (d *desk) countBalances(n *kv.Node) string {
	d.Helper()
	counts := map[int]int{}
	for b, err := range balances().All(n.Reader(d.Context()), kvtable.Query{}) {
		d.must(err)
		counts[b.Cents]++
	}
	return fmt.Sprint(counts)
}

func (d *desk) hasBalances(n *kv.Node, want string) {
	d.Helper()
	if got := d.countBalances(n); got != want {
		d.Fatalf("the balances are %s, want %s", got, want)
	}
}

func TestAnImportBringsMigrationsAlong(t *testing.T) {
	testkit.Slow(t)
	alone(t, func(d *desk, n *kv.Node) {
		d.openBalances(n, 10)
		d.kvctl("export -out before", 0)
		stuck, _ := balancesWithBonus(func(b balance) error {
			if b.ID == 4 {
				return fmt.Errorf("<b>%d</b>\x1b is odd", b.ID)
			}
			return nil
		})
		d.must(stuck.Prepare(d.Context(), n))
		time.Sleep(time.Second)
		d.kvctl("status", 4, "The migration bonus of the table balances fails", "4 records (40 %)",
			`<b>4</b>\x1b is odd`, "kvctl get -record 'kvtable/balances/r/!a4#'")
		d.kvctl("export -out middle", 0)
		d.payBonus(n)
		d.kvctl("status", 0, "The migration bonus of the table balances is done")
		d.kvctl("backup monday", 0)
		d.kvctl("export -out after", 0)
		d.kvctl("export -out records kvtable/balances/r/", 0)
		d.kvctl("export -out tenant -backup monday kvtable/*/r/!a", 0)
		d.kvctl("export kvtable/balances/r/nobody", 4)

		for _, line := range []string{"before", "middle", "after", "records", "tenant",
			"-raw -yes after", "-raw -yes middle"} {
			n = d.elsewhere()
			d.kvctl("import "+line, 0)
			d.kvctl("import -skip 3 "+line, 0)
			d.payBonus(n)
			d.hasBalances(n, "map[30:10]")
		}
	})
}

func TestAnImportWithOtherMigrationsIsRefused(t *testing.T) {
	testkit.Slow(t)
	alone(t, func(d *desk, n *kv.Node) {
		d.openBalances(n, 10)
		d.kvctl("export -out before", 0)
		d.payBonus(n)
		d.kvctl("export -out after", 0)
		d.kvctl("import -yes -overwrite before", 4, "Left out: 10",
			"bonus is done in the cluster, and has not run in the source", "-other-migrations")
		d.hasBalances(n, "map[30:10]")
		d.kvctl("import -yes -overwrite -other-migrations before", 0)
		d.hasBalances(n, "map[0:10]")

		n = d.elsewhere()
		d.payBonus(n) // it is done at once in an empty table, and would not run again
		d.kvctl("import before", 4, "bonus is done in the cluster")
		d.kvctl("import after", 0)
		d.hasBalances(n, "map[30:10]")

		n = d.elsewhere()
		d.openBalances(n, 1)
		d.kvctl("import after", 4, "bonus has not run in the cluster, and is done in the source")
		d.hasBalances(n, "map[0:1]")

		n = d.elsewhere()
		before, err := os.ReadFile("before")
		d.must(err)
		last := bytes.Index(before, []byte("kvtable/balances/t"))
		starts := meanwhile(func() { d.payBonus(n) })
		in := io.MultiReader(bytes.NewReader(before[:last]), starts, bytes.NewReader(before[last:]))
		d.typing(in, "import -", 4, "which have run while its records were written")
	})
}

func TestARewindKnowsOfMigrations(t *testing.T) {
	testkit.Slow(t)
	alone(t, func(d *desk, n *kv.Node) {
		d.openBalances(n, 10)
		d.set(n, "config/a")
		d.kvctl("backup before", 0)
		d.prints("delete -record kvtable/balances/r/!a4#", "1\n")
		d.typing(yesAfter(func() { d.payBonus(n) }), "rewind -table balances before", 4,
			"nothing was changed")
		d.kvctl("backup after", 0)

		for _, flags := range []string{"-yes", "-dry-run", "-yes -only-add"} {
			d.kvctl("rewind -table balances before "+flags, 4, "nothing was changed",
				"bonus is done in the cluster, and has not run in the backup")
		}
		d.hasBalances(n, "map[30:9]")
		d.prints("delete config/a", "1\n")
		d.kvctl("rewind -yes -prefix config/ before", 0, "The migrations of table balances differ")

		d.kvctl("delete -yes -prefix kvtable/balances/", 0)
		d.kvctl("rewind -yes -table balances after", 0)
		d.payBonus(n)
		d.hasBalances(n, "map[30:9]")

		d.kvctl("rewind -yes -other-migrations -table balances before", 0, "bonus is done")
		d.hasBalances(n, "map[0:10]")
	})
}

// failAt starts a release whose migration fails at a balance, with an error that names a person.
func (d *desk) failAt(n *kv.Node, id int) {
	d.Helper()
	stuck, _ := balancesWithBonus(func(b balance) error {
		if b.ID == id {
			return errors.New("ann@example.com is taken")
		}
		return nil
	})
	d.must(stuck.Prepare(d.Context(), n))
	time.Sleep(time.Second)
}

func TestOnlyOperatorsSeeWhereAMigrationFails(t *testing.T) {
	alone(t, func(d *desk, n *kv.Node) {
		d.openBalances(n, 10)
		d.failAt(n, 4)
		d.kvctl("status -json", 4, `"error": "ann@example.com`, `"record": "kvtable/balances/r/`)
		for _, path := range []string{"/cluster", "/cluster.json"} {
			page := httptest.NewRecorder()
			kvhttp.Status(n).ServeHTTP(page, httptest.NewRequest("GET", path, nil))
			body := page.Body.String()
			if strings.Contains(body, "ann@") || strings.Contains(body, "!a4") ||
				!strings.Contains(body, "at a record") || !strings.Contains(body, "kvctl status") {
				d.Errorf("%s shows data, or does not say where to look", path)
			}
		}
	})
}

func TestAnExportOfAPartNamesNoOtherRecord(t *testing.T) {
	testkit.Slow(t)
	alone(t, func(d *desk, n *kv.Node) {
		d.openBalances(n, 10)
		d.failAt(n, 4)
		if all := d.results("export"); strings.Contains(all, "ann@") {
			d.Errorf("the export has the error:\n%s", all)
		}
		parts := [][]string{{"1"}, {"3"}, {"6"}, {"1", "6"}, {"2", "9"}}
		for i, ids := range parts {
			args := []string{"export"}
			for _, id := range ids {
				args = append(args, "kvtable/*/r/!a"+id+"#")
			}
			part := d.results(args...)
			d.write(fmt.Sprint(i), part)
			for _, id := range []string{"3", "4", "9"} {
				stored := base64.StdEncoding.EncodeToString([]byte("!a" + id + "#"))
				if !slices.Contains(ids, id) && strings.Contains(part, stored) {
					d.Errorf("the export of %v names the record %s:\n%s", ids, id, part)
				}
			}
		}
		for i, ids := range parts {
			n = d.elsewhere()
			d.kvctl(fmt.Sprint("import ", i), 0)
			d.payBonus(n)
			d.hasBalances(n, fmt.Sprintf("map[30:%d]", len(ids)))
		}
	})
}

// afterBonus runs f with the exports and backups of ten balances from before and after the bonus.
func afterBonus(t *testing.T, f func(*desk, *kv.Node)) {
	alone(t, func(d *desk, n *kv.Node) {
		d.openBalances(n, 10)
		d.kvctl("export -out before", 0)
		d.kvctl("backup monday", 0)
		d.payBonus(n)
		d.kvctl("export -out after", 0)
		d.kvctl("backup tuesday", 0)
		f(d, n)
	})
}

func (d *desk) textOf(file string) string {
	d.Helper()
	text, err := os.ReadFile(file)
	d.must(err)
	return string(text)
}

func TestRecordsWithOtherMigrationsAreNotMigratedTwice(t *testing.T) {
	testkit.Slow(t)
	afterBonus(t, func(d *desk, n *kv.Node) {
		for _, line := range []string{"rewind -yes -table balances tuesday",
			"import -yes -overwrite after"} {
			d.kvctl("delete -yes -prefix kvtable/balances/", 0)
			d.must(n.Transact(d.Context(),
				func(tx *kv.Tx) error { return balances().Put(tx, balance{ID: 1}) }))
			out := d.kvctl(line+" -other-migrations", 0)
			d.payBonus(n)
			d.hasBalances(n, "map[30:10]")
			if !strings.Contains(out, "bonus of table balances is done here too") {
				d.Errorf("%s does not tell of the migration", line)
			}
		}
	})
}

func TestAnImportOfOnlyTheMigrations(t *testing.T) {
	testkit.Slow(t)
	afterBonus(t, func(d *desk, _ *kv.Node) {
		d.kvctl("export -out lists kvtable/balances/g/", 0)
		n := d.elsewhere()
		d.kvctl("import lists", 0)
		_, records, _ := strings.Cut(d.textOf("after"), `{"key":"kvtable/balances/r/`)
		d.write("rest", `{"key":"kvtable/balances/r/`+records)
		d.kvctl("import rest", 4, "bonus is done in the cluster")
		d.kvctl("import -other-migrations rest", 0)
		d.payBonus(n)
		d.hasBalances(n, "map[30:10]")

		d.openBalances(d.elsewhere(), 1)
		d.kvctl("import lists", 4, "Not carried over: the migrations of table balances")
	})
}

func TestAGarbledListOfMigrationsIsTakenFromABackup(t *testing.T) {
	testkit.Slow(t)
	afterBonus(t, func(d *desk, n *kv.Node) {
		d.set(n, "kvtable/balances/g/done")
		d.kvctl("export -backup tuesday -out lists kvtable/balances/g/", 0)
		d.kvctl("import -raw -overwrite -yes lists", 0)
		d.kvctl("status", 0, "bonus of the table balances is done")

		d.set(n, "kvtable/balances/g/begun")
		d.kvctl("status", 4, "import -raw -overwrite")
		d.kvctl("rewind -yes -table balances tuesday", 1, "import -raw -overwrite")
		d.kvctl("import -raw -overwrite -yes lists", 0)
		d.payBonus(n)
		d.hasBalances(n, "map[30:10]")
	})
}

func TestEachExportOfAFileHasItsOwnMigrations(t *testing.T) {
	testkit.Slow(t)
	afterBonus(t, func(d *desk, _ *kv.Node) {
		before, after := d.textOf("before"), d.textOf("after")
		for _, joined := range []string{after + before, before + after} {
			n := d.elsewhere()
			d.typing(strings.NewReader(joined), "import -yes -overwrite -", 4, "Left out: 10")
			d.payBonus(n)
			d.hasBalances(n, "map[30:10]")
		}
	})
}

func TestARunningServiceMigratesTheRecordsThatComeBack(t *testing.T) {
	testkit.Slow(t)
	afterBonus(t, func(d *desk, n *kv.Node) {
		d.kvctl("delete -yes -prefix kvtable/balances/", 0)
		d.kvctl("rewind -yes -table balances monday", 0)
		time.Sleep(time.Minute)
		d.hasBalances(n, "map[30:10]")

		// A migration that began in the middle would miss the records that follow.
		d.kvctl("delete -yes -prefix kvtable/balances/", 0)
		before := d.textOf("before")
		middle := strings.Index(before, `{"key":"kvtable/balances/r/!a5`)
		d.typing(io.MultiReader(strings.NewReader(before[:middle]+`{"export":"begin"}`+"\n"),
			meanwhile(func() { time.Sleep(time.Minute) }),
			strings.NewReader(before[middle:]+`{"export":"end"}`)), "import -", 0)
		time.Sleep(time.Minute)
		d.hasBalances(n, "map[30:10]")
	})
}

// bonusEnv makes a process of this test binary run the new release in a directory, until it is
// killed. It prints a line for each call of the migration's function.
const bonusEnv = "KVCTL_TEST_BONUS"

func runBonusUntilKilled(t *testing.T, arg string) {
	var dir string
	var calls atomic.Int64
	table, _ := balancesWithBonus(func(b balance) error {
		fmt.Println(b.ID)
		if calls.Add(1) > 700 { // however slow the test is, the kill comes before the end
			<-t.Context().Done()
		}
		return nil
	})
	d := newDesk(t)
	d.must(json.Unmarshal([]byte(arg), &dir))
	_, err := kvhost.Start(context.Background(), kvhost.Options{Dir: dir}, table)
	d.must(err)
	<-t.Context().Done()
}

func TestAMigrationAddsOnceThroughKill9(t *testing.T) {
	testkit.RealTime(t)
	if arg := os.Getenv(bonusEnv); arg != "" {
		runBonusUntilKilled(t, arg)
		return
	}
	t.Chdir(t.TempDir())
	d := newDesk(t)
	onHost := func(f func(*kv.Node)) {
		h, err := kvhost.Start(t.Context(), kvhost.Options{Dir: "data"})
		d.must(err)
		defer func() { d.must(h.Close()) }()
		d.serve("n1", deskAdmin(h.Node()))
		f(h.Node())
	}
	onHost(func(n *kv.Node) {
		d.openBalances(n, 2000)
		d.kvctl("backup before", 0)
	})
	// A batch has 256 records, so one kill comes within a batch, and one during a commit.
	for _, after := range []int{400, 512} {
		cmd, lines := testkit.SelfCommand(t, bonusEnv, "data"), 0
		cmd.Args = append(cmd.Args, "-test.timeout=3m", "-test.run=^"+t.Name()+"$")
		testkit.KillWhen(t, cmd, 2*time.Minute, func(string) bool {
			lines++
			return lines >= after
		})
		if lines < after {
			t.Fatalf("the process has ended after %d lines", lines)
		}
	}
	onHost(func(n *kv.Node) {
		got := d.countBalances(n)
		if !strings.Contains(got, "[0:") || !strings.Contains(got, " 30:") {
			t.Fatalf("the kills have not come in the middle: %s", got)
		}
		d.payBonus(n)
		d.hasBalances(n, "map[30:2000]")
		d.kvctl("rewind -yes -table balances before", 4, "bonus is done in the cluster")
		d.kvctl("export -out all", 0)
	})
	n := d.elsewhere()
	d.must(balances().Prepare(t.Context(), n)) // the import need not wait for a service then
	d.kvctl("import all", 0)
	d.payBonus(n)
	d.hasBalances(n, "map[30:2000]")
}
