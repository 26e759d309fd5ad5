//go:build heavy

package kvtable

import (
	"flag"
	"fmt"
	"math"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/hessonite/kv"
)

var addGolden = flag.Bool("add-golden", false, "write the golden file of a new format")

// goldenTable declares the table of a golden file. Format 2 has two files, because a table with a
// sum need not be partitioned.
type goldenTable struct {
	*Table[user]
	old            *Table[user] // has only the unique index
	byEmail, byAge *Index[user]
	ages           *Sum[user]
}

func eachGolden(t *testing.T, f func(t *testing.T, n *kv.Node, file string, g goldenTable)) {
	for _, name := range []string{"format1", "format2-sum", "format2-partitioned", "format3"} {
		o := Options[user]{Version: 2, Partitioned: name == "format2-partitioned"}
		g := goldenTable{Table: New("users", userID, o), old: New("users", userID, o)}
		g.Multi("tags", tags)
		g.byEmail, g.byAge = g.Unique("email", email), g.Index("age", age)
		if g.old.Unique("email", email); name != "format1" {
			g.ages = g.Sum("ages", func(u user) (Key, int64) { return K("}", 1), int64(u.Age) })
		}
		if name == "format3" {
			g.MultiSum("ages-of-tags", agesOfTags)
		}
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, n *kv.Node) { f(t, n, "testdata/"+name+".txt", g) })
		})
	}
}

// The golden files are what every later release must read. They are never rewritten.
func TestStoredFormat(t *testing.T) {
	eachGolden(t, func(t *testing.T, n *kv.Node, golden string, users goldenTable) {
		must(t, users.Prepare(t.Context(), n))
		must(t, put(t, n, users.Table, user{"ann", "ann@example.com", 42, []string{"a b", "{x}|"}}))
		var got strings.Builder
		must(t, n.Transact(t.Context(), func(tx *kv.Tx) error { // before the marks are worked off
			must(t, users.old.Put(tx, user{ID: "bob", Age: -7}))
			for it, err := range tx.Scan(users.Prefix()) {
				must(t, err)
				if len(it.Key) > len(users.Prefix())+1 { // see TestStoredTypes
					fmt.Fprintf(&got, "%q\t%q\n", it.Key, it.Value)
				}
			}
			return nil
		}))
		if _, err := os.Stat(golden); *addGolden && err != nil {
			must(t, os.WriteFile(golden, []byte(got.String()), 0o644))
		}
		if want, err := os.ReadFile(golden); string(want) != got.String() {
			t.Fatalf("the format has changed (%v):\n%s", err, got.String())
		}
	})
}

func TestReadsTheGoldenFile(t *testing.T) {
	eachGolden(t, func(t *testing.T, n *kv.Node, golden string, users goldenTable) {
		text, err := os.ReadFile(golden)
		must(t, err)
		for line := range strings.Lines(string(text)) {
			k, v, _ := strings.Cut(strings.TrimSpace(line), "\t")
			key, _ := strconv.Unquote(k)
			value, _ := strconv.Unquote(v)
			must(t, n.Set(t.Context(), []byte(key), []byte(value)))
		}
		lists(t, n, users.byAge, Query{}, "bob", "ann")
		if u, err := users.byEmail.Get(n.Reader(t.Context()), K("ann@example.com")); u.Age != 42 {
			t.Fatal(u, err)
		}
		if users.ages != nil {
			hasTotals(t, n.Reader(t.Context()), users.ages, Query{}, Total{K("}", 1), 2, 35})
		}
	})
}

func TestStoredTypes(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		must(t, New("users", userID, Options[user]{Version: 2}).Prepare(t.Context(), n))
		want := `{"types":[{"version":2,"hash":"47a018a7b654d102","fields":{"":"struct",` +
			`"age":"integer","email":"string","id":"string","tags":"list","tags[]":"string"}}]}`
		if got, err := n.Get(t.Context(), []byte("kvtable/users/t")); string(got) != want {
			t.Errorf("the format has changed (%v): %s", err, got)
		}
	})
}

func TestStoredKeys(t *testing.T) {
	got := K("a/b c", []byte{0, '{', '|'}, 0, 42, -42, uint64(math.MaxUint64), 1.5, true,
		time.Date(2026, 12, 30, 8, 0, 0, 5, time.UTC), [16]byte{15: 0xab}).String()
	const want = "a/b%20c#%00|0|1#!a0#!b42#!Y57#!t18446744073709551615#!xbff8000000000000#!1#" +
		"!@d2026-12-30T08:00:00.000000005#!u000000000000000000000000000000ab#"
	if got != want {
		t.Fatalf("the format has changed: %s", got)
	}
}
