//go:build heavy

package kvtable

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/hessonite/kv"
)

type numberedRow struct {
	Org  string
	No   int64
	Text string
}

// numberedTable is a table with a sequence.
type numberedTable struct {
	*Table[numberedRow]
	numbers *Sequence
	t       *testing.T
	n       *kv.Node
}

func declareNumbered(t *testing.T, n *kv.Node, name, sequence string, partitioned bool) numberedTable {
	table := New(name, func(r numberedRow) Key { return K(r.Org, r.No) },
		Options[numberedRow]{Partitioned: partitioned})
	return numberedTable{table, NewSequence(sequence, table), t, n}
}

func prepareNumbered(t *testing.T, n *kv.Node, name, sequence string, partitioned bool) numberedTable {
	x := declareNumbered(t, n, name, sequence, partitioned)
	must(t, x.Prepare(t.Context(), n))
	return x
}

// issues inserts a record for each wanted number.
func (x numberedTable) issues(org string, want ...int64) {
	x.t.Helper()
	for _, no := range want {
		got, err := kv.TransactValue(x.t.Context(), x.n, func(tx *kv.Tx) (int64, error) {
			no, err := x.numbers.Next(tx, K(org))
			return no, errors.Join(err, x.Insert(tx, numberedRow{org, no, x.core.Name}))
		})
		if got != no || err != nil {
			x.t.Fatalf("%s of %s got %d, %v; want %d", org, x.core.Name, got, err, no)
		}
	}
}

func (x numberedTable) remove(org string, no int64) {
	must(x.t, x.n.Transact(x.t.Context(), func(tx *kv.Tx) error { return x.Delete(tx, K(org, no)) }))
}

func (x numberedTable) loadFrom(old numberedTable) {
	_, err := x.Load(x.t.Context(), x.n, old.All(x.n.Reader(x.t.Context()), Query{}))
	must(x.t, err)
}

func (x numberedTable) load(rows ...numberedRow) {
	_, err := x.Load(x.t.Context(), x.n, func(yield func(numberedRow, error) bool) {
		_ = slices.ContainsFunc(rows, func(r numberedRow) bool { return !yield(r, nil) })
	})
	must(x.t, err)
}

func TestRaiseOfASequence(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		bills := prepareNumbered(t, n, "bills", "numbers", true)
		must(t, n.Transact(t.Context(), func(tx *kv.Tx) error {
			for i := range 200 { // more scopes than a transaction has scans
				must(t, bills.numbers.Raise(tx, K(fmt.Sprint("org", i)), 1000))
			}
			is(t, bills.numbers.Raise(tx, K((*int)(nil)), 1), kv.ErrInvalid)
			must(t, bills.numbers.Raise(tx, K("org1"), -1))
			return bills.numbers.Raise(tx, K("org1"), 7)
		}))
		bills.issues("org1", 1001)
		bills.issues("org199", 1001)
		bills.issues("other", 1)

		must(t, n.Transact(t.Context(), func(tx *kv.Tx) error {
			takes := func(want int64) {
				t.Helper()
				if got, err := bills.numbers.Next(tx, K("red")); got != want || err != nil {
					t.Errorf("got %d, %v; want %d", got, err, want)
				}
			}
			must(t, bills.numbers.Raise(tx, K("red"), 10))
			takes(11)
			must(t, bills.numbers.Raise(tx, K("red"), 20))
			takes(21)
			// A refused record does not give back a number that Raise has covered since.
			must(t, bills.numbers.Raise(tx, K("red"), 21))
			is(t, bills.Insert(tx, numberedRow{"red", 21, "\xff"}), kv.ErrInvalid)
			takes(22)
			return nil
		}))
	})
}

func TestAMovedTableKeepsItsNumbers(t *testing.T) {
	for _, move := range []struct {
		sequence string
		from, to bool // Options.Partitioned
	}{
		{"numbers", false, false}, {"numbers", true, true},
		{"numbers-2", false, true}, {"numbers-2", true, false},
	} {
		bubble(t, func(t *testing.T, n *kv.Node) {
			old := prepareNumbered(t, n, "bills", "numbers", move.from)
			old.issues("blue", 1, 2, 3)
			old.remove("blue", 3)
			old.issues("red", 1)
			old.remove("red", 1)
			offers := prepareNumbered(t, n, "offers", "numbers", move.from)
			offers.issues("blue", 1, 2, 3, 4, 5, 6)

			moved := prepareNumbered(t, n, "bills-2", move.sequence, move.to)
			moved.loadFrom(old)
			moved.loadFrom(old)
			moved.issues("blue", 4)
			moved.issues("red", 2)
			moved.issues("green", 1)
			offers.issues("blue", 7)
		})
	}
}

func TestAMovedTableWithoutRecordsKeepsItsNumbers(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		old := prepareNumbered(t, n, "bills", "numbers", false)
		old.issues("red", 1)
		old.remove("red", 1)
		moved := prepareNumbered(t, n, "bills-2", "numbers", false)
		moved.loadFrom(old)
		moved.issues("red", 2)
	})
}

func TestASequenceCannotChangeItsLayout(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		prepareNumbered(t, n, "bills", "numbers", false).issues("red", 1)
		err := declareNumbered(t, n, "bills-2", "numbers", true).Prepare(t.Context(), n)
		is(t, err, ErrSchema)
		if !strings.Contains(err.Error(), "give it another name, and Load moves its numbers") {
			t.Errorf("the error names no remedy: %v", err)
		}
	})
}

func TestAnImportTakesNoNumbersOfAnotherTable(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		prepareNumbered(t, n, "offers", "numbers", false).issues("red", 1, 2, 3, 4)
		bills := prepareNumbered(t, n, "bills", "numbers", false)
		bills.load()
		bills.load(numberedRow{"red", 1, "imported"})
		bills.issues("red", 2)
	})
}

func TestALoadedNumberStaysTakenWhoeverDeletesItsRecord(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		bills := prepareNumbered(t, n, "bills", "numbers", false)
		bills.load(numberedRow{"red", 9, ""}, numberedRow{"red", 5, ""})
		tool := New("bills", func(r numberedRow) Key { return K(r.Org, r.No) })
		must(t, n.Transact(t.Context(), func(tx *kv.Tx) error { return tool.Delete(tx, K("red", 9)) }))
		bills.issues("red", 10)
	})
}
