//go:build heavy

package kvtable

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/table"
	"github.com/hessonite/kv/internal/table/format"
	"github.com/hessonite/kv/internal/table/indexing"
	"github.com/hessonite/kv/internal/table/steps"
	"github.com/hessonite/kv/internal/testing/testkit"
)

// searchDesk is a program whose tickets have the search "words".
type searchDesk struct {
	*helpDesk
	words *Search[deskRow]
}

func newSearchDesk(t *testing.T, n *kv.Node, partitioned bool) searchDesk {
	d := plainDesk(t, n, partitioned)
	return searchDesk{d, NewSearch("words", d.tickets, textOf)}
}

func (d searchDesk) start() searchDesk {
	must(d, d.tickets.Prepare(d.Context(), d.n))
	return d
}

// asV07 prepares the tickets with the index of that release, which takes ł for no l.
func asV07(t *testing.T, n *kv.Node, partitioned bool) *Table[deskRow] {
	tickets := plainDesk(t, n, partitioned).tickets
	tickets.Multi("words", func(r deskRow) (keys []Key) {
		for word := range strings.FieldsSeq(strings.ToLower(r.Text)) {
			keys = append(keys, K(r.Org, word))
		}
		return keys
	})
	must(t, tickets.Prepare(t.Context(), n))
	return tickets
}

func (d searchDesk) schema() format.Schema {
	s, err := steps.CurrentSchema(d.Context(), d.n, d.tickets.core, table.Key{})
	must(d, err)
	return s
}

// state returns the indexes that writers keep, with a + behind each that is built.
func (d searchDesk) state() string {
	var kept []string
	for _, x := range d.schema().Indexes {
		if x.Kept() && x.Built {
			kept = append(kept, x.Name+"+")
		} else if x.Kept() {
			kept = append(kept, x.Name)
		}
	}
	slices.Sort(kept)
	return strings.Join(kept, " ")
}

func (d searchDesk) keysOf(index string) (count int) {
	for _, prefix := range d.tickets.core.Keys.PrefixesOf(index) {
		count += countKeys(d.T, d.n, prefix)
	}
	return count
}

func ticket(no int64, text string) deskRow { return deskRow{Org: "red", No: no, Text: text} }

func fillers(count int) (rows []deskRow) {
	for no := range int64(count) {
		rows = append(rows, ticket(100+no, fmt.Sprint("filler ", no)))
	}
	return rows
}

func TestANewSearchHasOnlyTheNewIndex(t *testing.T) {
	inBothLayouts(t, func(t *testing.T, n *kv.Node, partitioned bool) {
		d := newSearchDesk(t, n, partitioned).start()
		must(t, put(t, n, d.tickets, ticket(1, "Łódź Acme™")))
		d.finds(d.words, "acme lodz", 1)
		if s := newSearchDesk(t, n, partitioned).start().schema(); s.Last != 1 ||
			d.state() != "words.rules-2+" {
			t.Errorf("got %+v", s)
		}
	})
}

func TestPrepareReplacesTheOldIndexOfASearch(t *testing.T) {
	inBothLayouts(t, func(t *testing.T, n *kv.Node, partitioned bool) {
		old := asV07(t, n, partitioned)
		must(t, put(t, n, old, ticket(1, "Łódź"), ticket(2, manyWords("w", MaxIndexKeys))))
		d := newSearchDesk(t, n, partitioned).start()
		d.finds(d.words, "lodz", 1)
		d.finds(d.words, "w255", 2)
		d.isSound()
		if left := d.keysOf("words"); left > 0 || d.state() != "words.rules-2+" {
			t.Errorf("got the indexes %q, and %d keys of the old one", d.state(), left)
		}
	})
}

func TestPrepareWorksOffTheMarksOfAMove(t *testing.T) {
	testkit.Slow(t)
	bubble(t, func(t *testing.T, n *kv.Node) {
		d := newSearchDesk(t, n, false)
		must(t, indexing.Register(t.Context(), n, d.words.core.Index)) // Prepare would leave a sweeper
		must(t, indexing.Complete(t.Context(), n, d.words.core.Index))
		must(t, put(t, n, asV07(t, n, false), append(fillers(table.MaxMarks+1), ticket(1, "Łódź"))...))
		d.start().finds(d.words, "lodz", 1)
	})
}

func TestDropIndexDropsBothIndexesOfASearch(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		d := newSearchDesk(t, n, false).start()
		must(t, put(t, n, d.tickets, ticket(1, "Łódź")))
		asV07(t, n, false)
		must(t, d.tickets.DropIndex(t.Context(), n, "words"))
		if left := d.keysOf("words") + d.keysOf("words.rules-2"); left > 0 || d.state() != "" {
			t.Errorf("DropIndex has left %d keys, and the indexes %q", left, d.state())
		}
	})
}

// Prepare would take such an index for the old one of the search, and drop it.
func TestNoIndexHasTheNameOfTheSearch(t *testing.T) {
	index := func(tickets *Table[deskRow]) { tickets.Index("words", deskRow.org) }
	search := func(tickets *Table[deskRow]) { NewSearch("words", tickets, textOf) }
	for _, steps := range [][2]func(*Table[deskRow]){{index, search}, {search, index}} {
		func() {
			tickets := New("tickets", deskRow.id)
			steps[0](tickets)
			defer func() {
				if got := fmt.Sprint(recover()); !strings.Contains(got, "two indexes") {
					t.Errorf("got the panic %q", got)
				}
			}()
			steps[1](tickets)
		}()
	}
}

func TestTheNewIndexHasANameForEachSearch(t *testing.T) {
	long := strings.Repeat("n", 92)
	for name, want := range map[string]string{
		long:       long + ".rules-2",
		long + "a": long[:75] + "-0241cb53b2805632.rules-2",
	} {
		if got := format.NewWordsIndex(name); got != want || !format.IsName(got) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
