//go:build heavy

package sqlcmd

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/ncruces/go-sqlite3"

	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvtable"
)

type item struct {
	ID    int64
	Name  string
	Count int64
	Score float64
	Sold  bool
	Note  *string
	Shelf int64
}

type shelf struct{ ID, Size int64 }

const plainSchema = `
	PRAGMA foreign_keys = on;
	CREATE TABLE shelves(ID INTEGER PRIMARY KEY, Size INTEGER NOT NULL);
	CREATE TABLE items(ID INTEGER PRIMARY KEY, Name TEXT NOT NULL DEFAULT '' UNIQUE,
		Count INTEGER NOT NULL DEFAULT 0, Score REAL NOT NULL DEFAULT 0,
		Sold BOOLEAN NOT NULL DEFAULT 0, Note TEXT,
		Shelf INTEGER NOT NULL REFERENCES shelves ON DELETE CASCADE)`

// statements makes random writes. Its insertions never repeat a record, which only SQLite refuses.
type statements struct {
	*rand.Rand
	made int
}

func (g *statements) pick(choices ...string) string {
	text := choices[g.IntN(len(choices))]
	for strings.Contains(text, "#") {
		text = strings.Replace(text, "#", fmt.Sprint(g.IntN(8)), 1)
	}
	return text
}

func (g *statements) condition() string {
	return g.pick("id % 3 = 1", "count > #", "sold", "note IS NULL", "name LIKE '%#%'", "id = #",
		"score < #.5", "shelf IN (SELECT id FROM shelves WHERE size > #)", "note > 'n#'") +
		g.pick("", "", " AND id > #", " OR shelf = #")
}

func (g *statements) next() string {
	g.made++
	set := g.pick("count = count + #", "count = -count, score = count", "sold = NOT sold",
		"score = score / 3 + #", "note = NULL", "note = name || '\"é#'", "note = count",
		"name = name || '#'", "name = 'n#'", "shelf = #", "count = nullif(count, #)",
		"count = (SELECT size FROM shelves WHERE id = shelf)", "count = '#'")
	return g.pick(
		"UPDATE items SET "+set+" WHERE "+g.condition(),
		"UPDATE items SET "+set+" WHERE "+g.condition(),
		"UPDATE items SET count = s.size + # FROM shelves s WHERE s.id = shelf AND s.size > #",
		"UPDATE shelves SET size = (SELECT count(*) FROM items WHERE shelf = shelves.id)",
		"DELETE FROM items WHERE id % 4 = # AND "+g.condition(),
		"DELETE FROM shelves WHERE id = # AND size < #",
		"INSERT OR IGNORE INTO shelves VALUES (#, #), (#, #), (#, #)",
		fmt.Sprintf("INSERT INTO items (id, name, shelf) VALUES (#, 'v%d', #)", g.made),
		fmt.Sprintf("INSERT OR IGNORE INTO items (id, name, shelf, note) "+
			"SELECT id + #0, 'n' || (id + #), id, %d FROM shelves ORDER BY id", g.made),
		fmt.Sprintf("INSERT INTO items SELECT id + %d000, name || '/%[1]d', count, score, sold, "+
			"note, shelf FROM items WHERE id < 100 AND %s", g.made, g.condition()))
}

// plainRows returns the rows of a query as fmt prints their values.
func plainRows(t *testing.T, db *sqlite3.Conn, query string) (rows []string) {
	s, _, err := db.Prepare(query)
	testkit.Must(t, err)
	defer s.Close()
	for s.Step() {
		row := make([]any, s.ColumnCount())
		testkit.Must(t, s.Columns(row...))
		rows = append(rows, fmt.Sprint(row))
	}
	return rows
}

func TestRandomWritesGiveTheRowsOfPlainSQLite(t *testing.T) {
	testkit.Slow(t)
	for seed := range uint64(testkit.BySize(2, 20, 200)) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			db, err := sqlite3.Open(":memory:")
			testkit.Must(t, err)
			defer db.Close()
			testkit.Must(t, db.Exec(plainSchema))
			onNode(t, func(r *rig) { compareWrites(t, r, db, seed) })
		})
	}
}

func compareWrites(t *testing.T, r *rig, db *sqlite3.Conn, seed uint64) {
	K := kvtable.K
	shelves := kvtable.New("shelves", func(s shelf) kvtable.Key { return K(s.ID) })
	items := kvtable.New("items", func(i item) kvtable.Key { return K(i.ID) })
	items.Unique("name", func(i item) kvtable.Key { return K(i.Name) })
	kvtable.Refer(items, "shelf", shelves, func(i item) kvtable.Key { return K(i.Shelf) },
		kvtable.Cascade)
	r.prepare(shelves, items)
	list := []string{
		"INSERT INTO shelves VALUES (0, 1), (1, 5), (2, 3), (3, 7), (4, 0), (5, 2)",
		"INSERT INTO items SELECT a.id * 6 + b.id, 'i' || a.id || b.id, b.size, a.size / 4.0, " +
			"a.id > b.id, nullif('n' || b.id, 'n2'), a.id FROM shelves a, shelves b",
	}
	g := &statements{Rand: rand.New(rand.NewPCG(seed, 0))}
	for range 40 {
		list = append(list, g.next())
	}
	for _, statement := range list {
		refusal := db.Exec(statement)
		got := r.run(r.Context(), nil, "-yes", statement)
		if got.status > 1 || (got.status == 1) != (refusal != nil) {
			r.Fatalf("%s\nSQLite: %v\nkvctl: %+v", statement, refusal, got)
		}
		var rows []string
		for _, s := range all(r, shelves) {
			rows = append(rows, fmt.Sprint([]any{s.ID, s.Size}))
		}
		for _, i := range all(r, items) {
			var note any
			if i.Note != nil {
				note = *i.Note
			}
			sold := map[bool]int{true: 1}[i.Sold]
			row := []any{i.ID, i.Name, i.Count, i.Score, sold, note, i.Shelf}
			rows = append(rows, fmt.Sprint(row))
		}
		want := append(plainRows(t, db, "SELECT * FROM shelves ORDER BY id"),
			plainRows(t, db, "SELECT * FROM items ORDER BY id")...)
		if fmt.Sprint(rows) != fmt.Sprint(want) {
			r.Fatalf("%s\ngives %v\nwant  %v", statement, rows, want)
		}
	}
	isSound(r, items)
}
