//go:build heavy && linux && duckdb

package kvctl

import (
	"cmp"
	"fmt"
	"maps"
	"math/big"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/private"
	"github.com/hessonite/kv/kvtable"
)

type customer struct{ Tenant, Email, Name, Country string }

func (d *desk) customers(n *kv.Node, name string) *kvtable.Table[customer] {
	t := kvtable.New(name, func(c customer) kvtable.Key { return kvtable.K(c.Tenant, c.Email) },
		kvtable.Options[customer]{Partitioned: true})
	d.must(t.Prepare(d.Context(), n))
	return t
}

// startPostgres runs Debian's server on a socket in a directory of its own, and points psql there.
func (d *desk) startPostgres() {
	found, _ := filepath.Glob("/usr/lib/postgresql/*/bin/postgres")
	if len(found) == 0 {
		d.Fatal("install Debian's package postgresql")
	}
	dir, err := os.MkdirTemp("", "pg") // a socket needs a short path
	d.must(err)
	d.Cleanup(func() { _ = os.RemoveAll(dir) })
	attr := &syscall.SysProcAttr{}
	if os.Getuid() == 0 { // the server refuses root
		const nobody = 65534
		attr.Credential = &syscall.Credential{Uid: nobody, Gid: nobody}
		d.must(os.Chown(dir, nobody, nobody))
	}
	run := func(program string, args ...string) {
		cmd := exec.Command(filepath.Join(filepath.Dir(found[len(found)-1]), program), args...)
		cmd.SysProcAttr, cmd.Dir = attr, dir
		if out, err := cmd.CombinedOutput(); err != nil {
			d.Fatalf("%s: %v\n%s", program, err, out)
		}
	}
	for name, value := range map[string]string{"PGHOST": dir, "PGPORT": "5432", "PGUSER": "test",
		"PGDATABASE": "postgres", "PGCLIENTENCODING": ""} {
		d.Setenv(name, value)
	}
	d.must(os.Unsetenv("PGCLIENTENCODING"))
	run("initdb", "-D", "data", "-U", "test", "-A", "trust", "--no-sync", "--no-locale",
		"-E", "UTF8")
	run("pg_ctl", "-D", "data", "-l", "log", "-w", "-o", "-F -h '' -k "+dir, "start")
	d.Cleanup(func() { run("pg_ctl", "-D", "data", "-m", "immediate", "-w", "stop") })
}

// The help of export -records says that DuckDB and jq read its files.
const (
	duckDBScript = `kvctl export -records -backup archive -at "8h ago" -out night
duckdb -csv -c "
  SELECT u.Country, count(*) AS orders, sum(o.Cents) AS cents
  FROM 'night/orders.jsonl' o JOIN 'night/users.jsonl' u USING (Tenant, Email)
  WHERE o.Placed::TIMESTAMPTZ >= '2027-02-01 00:30:00Z'
  GROUP BY ALL ORDER BY ALL"`
	jqScript = `kvctl export -records -tenant acme -out acme
jq -c 'select(.Email == "ann@acme.example") | {Placed, Note}' acme/orders.jsonl`
)

// Each recipe for other databases in docs/tasks/data.md runs as it stands there, with the real
// programs.
func TestThePageOfQuestions(t *testing.T) {
	d := newDesk(t)
	_, queries := d.pageOfData()
	scripts := append([]string{duckDBScript, jqScript}, d.scriptsOf(queries, 3)...)
	rowsOfExample := regexp.MustCompile("(?s)func rowsOf.*?\n}\n").
		FindString(d.content("../../example_load_test.go"))
	if rowsOfExample == "" || !strings.Contains(d.content("data_records_test.go"), rowsOfExample) {
		t.Fatal("the Example has another rowsOf than the tests")
	}
	d.installKvctl()
	t.Setenv("TZ", "UTC")
	d.write(".duckdbrc", "SET autoinstall_known_extensions = false;\n")
	d.startPostgres()

	var o kv.Options
	private.Of(&o).Node.Wall = func() time.Time {
		return time.Now().Add(-8*time.Hour - time.Minute)
	}
	n := d.serveToShell(o)

	orders := someSales(3000)
	for i := range orders { // as time.Now gives them in different zones
		orders[i].Placed = orders[i].Placed.Add(time.Duration(i) * 1001)
		if i%2 == 1 {
			orders[i].Placed = orders[i].Placed.In(time.FixedZone("", 90*60))
		}
	}
	var users []customer
	for _, tenant := range []string{"acme", "acme corp", "zed"} {
		for _, name := range []string{"ann", "bob"} {
			users = append(users, customer{tenant, name + "@" + tenant + ".example",
				oddTexts[len(users)] + "ä", map[string]string{"ann": "DE", "bob": "NO"}[name]})
		}
	}
	loadAll(d, n, d.sales(n, "orders", true), orders...)
	loadAll(d, n, d.customers(n, "users"), users...)
	d.archiveOneCut(n)

	d.askDuckDB(scripts[0], orders)

	var anns []sale
	for row, err := range rowsOf[sale](strings.NewReader(d.shell(scripts[1]))) {
		d.must(err)
		anns = append(anns, row)
	}
	if want := slices.DeleteFunc(slices.Clone(orders), func(s sale) bool {
		return s.Email != "ann@acme.example"
	}); !slices.EqualFunc(anns, want, func(a, b sale) bool {
		return a.Note == b.Note && a.Placed.Equal(b.Placed)
	}) {
		t.Errorf("jq: got %d orders, want %d, or others", len(anns), len(want))
	}

	d.shell("! PGHOST=$PWD bash -e -c " + admin.Quote(scripts[2])) // a night without the server
	d.shell(scripts[2])
	d.write("night.sh", scripts[2])
	d.shellPrints(`psql -X -Atq -v ON_ERROR_STOP=1 -c 'BEGIN ISOLATION LEVEL REPEATABLE READ' \
		-c 'SELECT 1' -c '\! bash -e night.sh && echo copied' -c 'SELECT count(*) FROM orders'`,
		"1\ncopied\n3000\n") // a report during the next night
	d.shell("psql -X -At -c 'SELECT doc FROM orders' > back.jsonl")
	loadsAs(d, n, d.sales(n, "back", false), "back.jsonl", orders)

	// The users go as CSV to a database in Latin-1, and move in from there.
	d.shell(scripts[3])
	d.shell("createdb -E LATIN1 -T template0 latin")
	t.Setenv("PGDATABASE", "latin")
	d.shell(`PGCLIENTENCODING=UTF8 psql -X -v ON_ERROR_STOP=1 \
		-c 'CREATE TABLE users (tenant text, email text,
			full_name text NOT NULL, country text)' \
		-c '\copy users FROM users.csv (FORMAT csv, HEADER)'`)
	d.shell(scripts[4])
	loadsAs(d, n, d.customers(n, "moved"), "users.jsonl", users)
}

// askDuckDB compares the answers to the script's question, and to four more, with the model's.
func (d *desk) askDuckDB(script string, orders []sale) {
	counts, cents := map[string]int{}, map[string]*big.Int{"DE": {}, "NO": {}}
	months, notes, tags, lines := map[string]int{}, map[string]int{}, map[string]int{}, int64(0)
	for _, s := range orders {
		country := map[string]string{"ann": "DE", "bob": "NO"}[s.Email[:3]]
		if !s.Placed.Before(time.Date(2027, 2, 1, 0, 30, 0, 0, time.UTC)) {
			counts[country]++
			cents[country].Add(cents[country], big.NewInt(s.Cents))
		}
		months[s.Placed.UTC().Format("2006-01")]++
		notes[fmt.Sprintf("x%X", s.Note)]++
		for _, tag := range s.Tags {
			tags[fmt.Sprintf("x%X", tag)]++
		}
		lines += s.Lines[0][0] * s.Lines[2][0]
	}
	d.shellPrints(script, fmt.Sprintf("Country,orders,cents\nDE,%d,%d\nNO,%d,%d\n",
		counts["DE"], cents["DE"], counts["NO"], cents["NO"]))

	ask := func(query, want string) {
		d.Helper()
		d.shellPrints(`duckdb -csv -noheader -c "`+query+`"`, want)
	}
	table := func(counts map[string]int) (text string) {
		for _, key := range slices.Sorted(maps.Keys(counts)) {
			text += fmt.Sprintf("%s,%d\n", key, counts[key])
		}
		return text
	}
	const file, grouped = " FROM 'night/orders.jsonl'", " GROUP BY ALL ORDER BY ALL"
	ask("SELECT strftime(Placed::TIMESTAMPTZ, '%Y-%m'), count(*)"+file+grouped, table(months))
	ask("SELECT 'x' || hex(Note), count(*)"+file+grouped, table(notes))
	ask("SELECT 'x' || hex(tag), count(*) FROM (SELECT unnest(Tags) AS tag"+file+")"+grouped,
		table(tags))
	last := slices.MaxFunc(orders, func(a, b sale) int { return cmp.Compare(a.ID, b.ID) })
	ask("SELECT max(ID), count(DISTINCT ID), min(Lines[1][2]), sum(Lines[1][1] * Lines[3][1]) "+
		"FROM read_json('night/orders.jsonl', sample_size = -1)",
		fmt.Sprintf("%d,%d,%d,%d\n", last.ID, len(orders), last.Lines[0][1], lines))
}
