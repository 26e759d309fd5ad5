//go:build heavy

package sqlengine

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ncruces/go-sqlite3"

	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/internal/testing/testseed"
)

type randomRow struct {
	Text string    `json:",omitempty"`
	N    int64     `json:",omitempty"`
	F    float64   `json:",omitempty"`
	On1  bool      `json:",omitempty"`
	P    *int64    `json:",omitempty"`
	At   time.Time `json:",omitzero"`
}

// generator makes statements on the tables a and b.
type generator struct {
	*rand.Rand
	aliases []string
}

func pick[T any](g *generator, from ...T) T { return from[g.IntN(len(from))] }

// fill gives a store and a plain database the same rows.
func (g *generator) fill(t *testing.T) (*store, *sqlite3.Conn) {
	st := &store{partitioned: g.IntN(2) == 0}
	plain, err := sqlite3.Open(":memory:")
	must(t, err)
	for _, table := range []string{"a", "b"} {
		declare[randomRow](st, table)
		insert, err := recreate(plain, table, []string{"_id1", "_id2", "text TEXT", "n INTEGER",
			"f REAL", "on1 BOOLEAN", "p INTEGER", "at TEXT"})
		must(t, err)
		for _, first := range []any{"x", "X", "xy", "1", "2.0", int64(1), int64(2)} {
			for second := range g.Int64N(4) {
				r := randomRow{Text: pick(g, "", "x", "X", "1", "2.0", "é"), N: g.Int64N(4) - 1,
					F: pick(g, 0, 1, 2, 0.5), On1: g.IntN(2) == 0, P: pick(g, nil, new(g.Int64N(3))),
					At: time.Unix(g.Int64N(3)*40_000, 0).In(time.FixedZone("", g.IntN(3)*3600))}
				var p any
				if r.P != nil {
					p = *r.P
				}
				st.put(table, r, first, second)
				must(t, insertRow(insert, first, second, r.Text, r.N, r.F, r.On1, p,
					r.At.UTC().Format(time.DateTime)))
			}
		}
		must(t, insert.Close())
	}
	return st, plain
}

func (g *generator) column() string {
	return pick(g, g.aliases...) + "." + pick(g, "_id1", "_id1", "_id2", "text", "n", "f", "p")
}

func (g *generator) constant() string {
	return pick(g, "'x'", "'x'", "'X'", "'1'", "'2.0'", "''", "0", "1", "2", "2.0", "0.5", "NULL")
}

func (g *generator) condition(depth int) string {
	alias := pick(g, g.aliases...)
	switch kind := g.IntN(14); {
	case kind < 4 && depth > 0:
		return "(" + g.condition(depth-1) + pick(g, " AND ", " AND ", " OR ") +
			g.condition(depth-1) + ")"
	case kind < 6:
		return alias + "._id1 = " + g.constant() +
			pick(g, "", "", " COLLATE nocase", " AND "+alias+"._id2 = 1")
	case kind < 9:
		return g.column() + pick(g, " = ", " = ", " IS ", " < ") + g.column() +
			pick(g, "", "", " COLLATE nocase", " + 0")
	case kind < 10:
		return g.column() + pick(g, " = ", " IS ", " != ", " >= ", " IS NOT ") + g.constant()
	case kind < 11:
		return pick(g, alias+".on1", "NOT "+alias+".on1", alias+".at > '1970-01-01 11:06:40'",
			g.column()+" = CAST(2 AS INTEGER)", g.column()+" IN ("+g.constant()+", "+g.constant()+")")
	}
	outer := g.column()
	inner := generator{g.Rand, append(slices.Clip(g.aliases), fmt.Sprint("s", depth))}
	from := fmt.Sprintf(" FROM %s AS s%d WHERE %s)", pick(g, "a", "b"), depth,
		inner.simpleCondition(depth))
	return pick(g, "EXISTS (SELECT 1", "NOT EXISTS (SELECT 1", outer+" IN (SELECT "+inner.column(),
		outer+" NOT IN (SELECT "+inner.column()) + from
}

// simpleCondition ends the nesting of subqueries.
func (g *generator) simpleCondition(depth int) string {
	if depth > 0 {
		return g.condition(depth - 1)
	}
	return g.column() + " = " + pick(g, g.column(), g.constant())
}

// statement returns a SELECT whose result does not depend on the plan, but for its order.
func (g *generator) statement(joins int) string {
	g.aliases = []string{"t0"}
	from := pick(g, "a", "b") + " AS t0"
	for i := range joins {
		g.aliases = append(g.aliases, fmt.Sprint("t", i+1))
		from += fmt.Sprintf(" %s JOIN %s AS t%d ON %s", pick(g, "", "LEFT", "LEFT", "RIGHT", "FULL"),
			pick(g, "a", "b"), i+1, g.condition(1))
	}
	from = " FROM " + from + pick(g, "", " WHERE "+g.condition(2), " WHERE "+g.condition(1))
	first := g.column()
	return pick(g,
		"SELECT "+first+", "+g.column()+", t0.at, t0.on1"+from,
		"SELECT count(*), sum(t0.n), max(t0.at), count("+first+")"+from,
		"SELECT "+first+", count(*), total(t0.f)"+from+" GROUP BY 1",
		"SELECT DISTINCT "+first+from+" ORDER BY 1 LIMIT 3 OFFSET 1",
		"SELECT "+first+", rank() OVER (ORDER BY t0.n)"+from,
		"SELECT quote("+first+")"+from+" EXCEPT SELECT quote(text) FROM b WHERE _id1 = 'x'")
}

// engineRows returns the sorted rows of a statement. With whole, it copies all records.
func engineRows(t *testing.T, st *store, text string, whole bool) (rows []string) {
	s, err := Prepare(t.Context(), text, Options{Main: st.read})
	if err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	defer s.Close()
	for _, table := range s.tables {
		if whole {
			table.prefixes = []string{""}
		}
	}
	must(t, s.Copy(t.Context()))
	for row, err := range s.Rows(t.Context()) {
		must(t, err)
		rows = append(rows, describeRow(row))
	}
	slices.Sort(rows)
	return rows
}

func describeRow(row []any) string {
	var cells []string
	for _, v := range row {
		cells = append(cells, fmt.Sprintf("%T %[1]v", v))
	}
	return strings.Join(cells, "|")
}

func plainRows(t *testing.T, db *sqlite3.Conn, text string) (rows []string) {
	s, _, err := db.Prepare(text)
	must(t, err)
	defer s.Close()
	for s.Step() {
		row := make([]any, s.ColumnCount())
		must(t, s.Columns(row...))
		rows = append(rows, describeRow(row))
	}
	must(t, s.Err())
	slices.Sort(rows)
	return rows
}

func TestRandomSelectsAgreeWithPlainSQLite(t *testing.T) {
	testkit.Slow(t)
	seed := testseed.For(t)
	for round := range uint64(testkit.BySize(5, 40, 400)) {
		g := &generator{Rand: rand.New(rand.NewPCG(seed, round))}
		st, plain := g.fill(t)
		for range 40 {
			text := g.statement(g.IntN(3))
			got, want := engineRows(t, st, text, false), plainRows(t, plain, text)
			if !slices.Equal(got, want) {
				t.Errorf("round %d: %s\n got: %.300q\nwant: %.300q", round, text,
					strings.Join(got, "; "), strings.Join(want, "; "))
			}
		}
		must(t, plain.Close())
	}
}

func TestRandomJoinsAreTheSameWithoutNarrowing(t *testing.T) {
	testkit.Slow(t)
	seed := testseed.For(t)
	for round := range uint64(testkit.BySize(4, 40, 400)) {
		g := &generator{Rand: rand.New(rand.NewPCG(seed, round))}
		st, plain := g.fill(t)
		must(t, plain.Close())
		for range 40 {
			text := g.statement(1)
			got, want := engineRows(t, st, text, false), engineRows(t, st, text, true)
			if !slices.Equal(got, want) {
				t.Errorf("round %d: %s has %d rows, and %d without narrowing", round, text, len(got),
					len(want))
			}
		}
	}
}
