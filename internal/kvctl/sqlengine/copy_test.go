//go:build heavy

package sqlengine

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/ncruces/go-sqlite3"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/table/keypart"
	"github.com/hessonite/kv/internal/testing/testkit"
)

type pair struct {
	Name string
	N    int
}

// pairs has the tables a and b, each with 3 tenants of 10 records.
func pairs() *store {
	st := &store{partitioned: true}
	for _, table := range []string{"a", "b"} {
		declare[pair](st, table)
		for n := range 10 {
			for _, tenant := range []string{"red", "redder", "blue"} {
				st.put(table, pair{tenant, n}, tenant, n)
			}
		}
	}
	return st
}

func TestOnlyTheFieldsOfTheKeyNarrow(t *testing.T) {
	testkit.Slow(t)
	for _, c := range []struct {
		from, tenant string
		rows, read   int
	}{
		{"a WHERE _id1 = 'red'", "", 10, 10},
		{"a WHERE _id1 = 'red' AND _id2 = 3", "", 1, 1},
		{"a WHERE _id1 = 'red' AND (n = 1 OR name = 'x')", "", 1, 10},
		{"a WHERE _id2 = 3", "", 3, 30},
		{"a WHERE name = 'red'", "", 10, 30},
		{"a WHERE _id1 = 'RED' COLLATE nocase", "", 10, 30},
		{"a WHERE _id1 IN ('red', 'blue')", "", 20, 30},
		{"a JOIN b USING (n) WHERE a._id1 = 'red' AND b._id1 = 'blue'", "", 10, 20},
		{"a LEFT JOIN b ON a._id1 = 'red' AND b._id = a._id", "", 30, 60},
		{"a AS x, a AS y WHERE x._id1 = 'red' AND y._id1 = 'blue'", "", 100, 20},
		{"a JOIN b USING (n)", "red", 10, 20},
		{"a WHERE _id1 = 'red' AND _id2 = 3", "red", 1, 1},
		{"a WHERE _id1 = 'blue'", "red", 0, 0},
	} {
		st := pairs()
		o := Options{Main: st.read}
		if c.tenant != "" {
			o.Tenants = []string{string(keypart.Append(nil, c.tenant))}
		}
		expect(t, o, map[string]string{"SELECT count(*) FROM " + c.from: fmt.Sprint(c.rows)})
		if st.sent != c.read || st.exports > 1 {
			t.Errorf("%s: %d requests read %d records, want %d", c.from, st.exports, st.sent, c.read)
		}
	}
}

func TestEachTypeOfIDIsFound(t *testing.T) {
	testkit.Slow(t)
	st := &store{}
	declare[pair](st, "t")
	for i, id := range []any{"7", 7, -7, 8.0, true, uint64(1 << 63), [16]byte{15: 1}, []byte{0xff},
		time.Date(2027, 1, 31, 1, 2, 3, 5e8, time.UTC), "a #{|%", ""} {
		st.put("t", pair{N: i}, id)
	}
	results := map[string]string{}
	for constant, want := range map[string]string{"'7'": "0", "7": "1", "7.0": "1", "-7": "2", "8": "3",
		"true": "4", "uint('9223372036854775808')": "5", "'00000000-0000-0000-0000-000000000001'": "6",
		"x'ff'": "7", "'2027-01-31 01:02:03.5'": "8", "'a #{|%'": "9", "''": "10",
		"CAST(7 AS INTEGER)": "0; 1", "NULL": "",
	} {
		results["SELECT n FROM t WHERE _id1 = "+constant+" ORDER BY n"] = want
	}
	expect(t, Options{Main: st.read}, results)
}

func TestCopyStartsOverOnceIfTheSnapshotEnds(t *testing.T) {
	for failures, want := range map[int]string{1: "30", 2: "!" + kv.ErrVersionGone.Error()} {
		st := pairs()
		read := func(ctx context.Context, q admin.Query, f func(admin.Page) error) error {
			if err := st.read(ctx, q, f); err != nil || !q.Export || st.exports > failures {
				return err
			}
			return admin.Errorf(admin.Failed, "%v; try again", kv.ErrVersionGone)
		}
		expect(t, Options{Main: read}, map[string]string{"SELECT count(*) FROM a": want})
	}
}

func TestEndOfTheContextInterruptsSQLite(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	s, err := Prepare(ctx, "WITH RECURSIVE r(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM r) "+
		"SELECT n FROM r WHERE n = 1", Options{Main: pairs().read})
	must(t, err)
	must(t, s.Copy(ctx))
	for _, err = range s.Rows(ctx) {
		go cancel() // the search for a second row never ends
	}
	if !errors.Is(err, context.Canceled) {
		t.Errorf("the rows end with %v", err)
	}
	must(t, s.Close())
	cancel()
}

func TestJoinUsesAnIndex(t *testing.T) {
	s, err := Prepare(t.Context(), "SELECT count(*) FROM a JOIN b USING (name, n)",
		Options{Main: pairs().read})
	must(t, err)
	defer s.Close()
	must(t, s.Copy(t.Context()))
	for _, err := range s.Rows(t.Context()) {
		must(t, err)
	}
	scanned := 0
	for lookup := range s.scratch.Stmts() {
		scanned += lookup.Status(sqlite3.STMTSTATUS_FULLSCAN_STEP, false)
	}
	if scanned == 0 || scanned > (indexAfter+1)*30 {
		t.Errorf("the join has scanned %d rows", scanned)
	}
}

func TestTemporaryFilesAreUnlinkedAndEncrypted(t *testing.T) {
	testkit.Slow(t)
	dir := t.TempDir()
	t.Setenv("TMPDIR", dir)
	st := &store{}
	declare[pair](st, "t")
	for n := range 20 {
		st.put("t", pair{Name: strings.Repeat("secret", 1<<20/6)}, n)
	}
	s, err := Prepare(t.Context(), "SELECT name FROM t", Options{Main: st.read})
	must(t, err)
	defer s.Close()
	must(t, s.Copy(t.Context()))
	descriptors, err := filepath.Glob("/proc/self/fd/*")
	must(t, err)
	spilled := 0
	for _, descriptor := range descriptors {
		if path, _ := os.Readlink(descriptor); strings.HasPrefix(path, dir) {
			content, err := os.ReadFile(descriptor)
			must(t, err)
			spilled += len(content)
			if bytes.Contains(content, []byte("secret")) || !strings.HasSuffix(path, "(deleted)") {
				t.Errorf("%s is readable", path)
			}
		}
	}
	if spilled < 1<<20 {
		t.Errorf("only %d bytes have left the memory", spilled)
	}
}

func TestChangesAreListedAndNotApplied(t *testing.T) {
	testkit.Slow(t)
	const one = " WHERE a._id1 = 'red' AND a._id2 = 3"
	const key = "kvtable/a/r/{red#}!a3#"
	for text, want := range map[string]string{
		"UPDATE a SET n = n + 1, name = 7" + one: "UPDATE  [N Name]: " + key + ` [3 "red"] [4 "7"]`,

		"UPDATE OR IGNORE a SET n = '5'" + one:          "UPDATE IGNORE [N]: " + key + " [3] [5]",
		"UPDATE a SET n = b.n * 0 FROM b" + one:         "UPDATE  [N]: " + key + " [3] [0]",
		"UPDATE a SET n = (SELECT sum(n) FROM a)" + one: "UPDATE  [N]: " + key + " [3] [135]",
		"DELETE FROM a" + one:                           "DELETE  []: " + key + " [] []",
		"DELETE FROM a WHERE false":                     "DELETE  []:",

		"REPLACE INTO a VALUES('x', 1.0), ('y', NULL)": "INSERT REPLACE [Name N]:" +
			`  [] ["x" 1]  [] ["y" <nil>]`,
		`INSERT INTO main.a AS x ("n") SELECT n FROM a` + one: "INSERT  [N]:  [] [3]",
		"INSERT INTO a DEFAULT VALUES":                        "INSERT  []:  [] []",
	} {
		s, err := Prepare(t.Context(), text, Options{Main: pairs().read})
		must(t, err)
		for round := range 4 {
			if round%2 == 0 {
				must(t, s.Copy(t.Context()))
			}
			if got := describeChanges(t, s); got != want {
				t.Errorf("%s\n got: %s\nwant: %s", text, got, want)
			}
		}
		must(t, s.Close())
	}
}

func describeChanges(t *testing.T, s *Statement) string {
	var names []string
	for _, c := range s.Target().Columns {
		names = append(names, c.Name)
	}
	show := func(values []any) (shown []string) {
		for _, v := range values {
			shown = append(shown, fmt.Sprintf("%#v", v))
		}
		return shown
	}
	text := fmt.Sprintf("%s %s %v:", s.Target().Action, s.Target().Conflict, names)
	for c, err := range s.Changes(t.Context()) {
		must(t, err)
		text += fmt.Sprintf(" %s %v %v", c.Stored.Key, show(c.Old), show(c.New))
	}
	return text
}

func TestAttachedFiles(t *testing.T) {
	testkit.Slow(t)
	dir := t.TempDir()
	database, list := filepath.Join(dir, "old #1?.db"), filepath.Join(dir, "list.txt")
	db, err := sqlite3.OpenFlags(database, sqlite3.OPEN_READWRITE|sqlite3.OPEN_CREATE)
	must(t, err)
	must(t, db.Exec("PRAGMA journal_mode = wal; CREATE TABLE t(n INT); INSERT INTO t VALUES(2), (77)"))
	must(t, db.Close())
	must(t, os.WriteFile(list, []byte("Name;Price;Total;VIP\nred;9,50;1.234;true\nblue;10;;\n"), 0o600))
	o := Options{Main: pairs().read, Files: []File{{"old", database}, {"list", list}}}
	expect(t, o, map[string]string{
		"SELECT count(*) FROM a JOIN old.t USING (n)":                          "3",
		"SELECT DISTINCT name FROM a JOIN list USING (name) WHERE price > 9.7": "blue",
		"SELECT sum(total) FROM list":                                          "!decimals or thousands",
		`SELECT "total:text" FROM list`:                                        "1.234; ",
		"SELECT column_name, type FROM kv_columns WHERE schema_name != 'main'": "n|int; Name|text; " +
			"Price|decimal; Total:text|text; VIP|boolean",
		"DELETE FROM old.t":               "!can only be read",
		"SELECT name FROM list WHERE vip": "red",
		"DELETE FROM list":                "!can only be read",
	})
	o.Files = o.Files[1:]
	expect(t, o, map[string]string{"SELECT name FROM list WHERE vip = 'true'": "!without quotes"})

	must(t, os.WriteFile(list, []byte("The teams\n\nname\ngreen\n"), 0o600))
	expect(t, o, map[string]string{
		"DELETE FROM a WHERE name IN (SELECT name FROM list)":                   "!title",
		"SELECT n FROM a WHERE EXISTS (SELECT 1 FROM list WHERE name = a.name)": "!title",
		"SELECT count(*) FROM list":                                             "2",
	})
	must(t, os.WriteFile(list, []byte("day\n01.03.2024\n15.02.2024\n"), 0o600))
	expect(t, o, map[string]string{"SELECT * FROM list WHERE day >= '2024-02-01'": "!2024-03-01"})
	for file, want := range map[File]string{{"a", list}: "!table a already",
		{"x", dir}: "!no regular file", {"x", list + "s"}: "!no such file"} {
		o.Files = []File{file}
		expect(t, o, map[string]string{"SELECT 1": want})
	}
}
