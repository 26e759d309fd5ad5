//go:build heavy

package kvtable

import (
	"errors"
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvtest"
)

func TestSequence(t *testing.T) {
	inBothLayouts(t, func(t *testing.T, n *kv.Node, partitioned bool) {
		d := plainDesk(t, n, partitioned)
		numbers := NewSequence("numbers", d.tickets)
		d.prepared()
		open := func(org string, fails error) (no int64, err error) {
			err = n.Transact(t.Context(), func(tx *kv.Tx) (err error) {
				no, err = numbers.Next(tx, K(org))
				return errors.Join(err, d.tickets.Insert(tx, deskRow{Org: org, No: no}), fails)
			})
			return no, err
		}
		opens := func(org string, want int64) {
			t.Helper()
			if got, err := open(org, nil); got != want || err != nil {
				t.Fatalf("%s got %d, %v; want %d", org, got, err, want)
			}
		}
		opens("red", 1)
		opens("redder", 1)
		is(t, second(open("red", errors.ErrUnsupported)), errors.ErrUnsupported)
		opens("red", 2)
		must(t, d.delete(d.tickets, K("red", 2)))
		opens("red", 3)
		must(t, put(t, n, d.tickets, deskRow{Org: "red", No: 99}, deskRow{Org: "blue", No: -5},
			deskRow{Org: "full", No: math.MaxInt64}))
		opens("red", 100)
		opens("blue", 1)
		is(t, second(open("full", nil)), kv.ErrOverflow)

		must(t, n.Transact(t.Context(), func(tx *kv.Tx) error { // more calls than it has scans
			for want := int64(101); want < 500; want += 4 {
				if got, err := numbers.Next(tx, K("red")); err != nil {
					return err
				} else if got != want {
					t.Fatalf("got %d, want %d", got, want)
				}
				must(t, d.tickets.Insert(tx, deskRow{Org: "red", No: want + 3}))
			}
			for _, scope := range []Key{{}, K(7), K("red", 1), K((*int)(nil))} {
				is(t, second(numbers.Next(tx, scope)), kv.ErrInvalid)
			}
			return nil
		}))
	})
}

func TestSequenceOfAWholeTable(t *testing.T) {
	inBothLayouts(t, func(t *testing.T, n *kv.Node, partitioned bool) {
		bills := New("bills", func(no int64) Key { return K(no) },
			Options[int64]{Partitioned: partitioned})
		numbers := NewSequence("numbers", bills)
		must(t, bills.PrepareInBackground(t.Context(), n))
		must(t, put(t, n, bills, 9, 10))
		for want := int64(11); want < 13; want++ {
			must(t, n.Transact(t.Context(), func(tx *kv.Tx) error {
				got, err := numbers.Next(tx, Key{})
				if got != want {
					t.Errorf("got %d, want %d", got, want)
				}
				return err
			}))
		}
	})
}

// The indexes of two tables may have one name, and so a program may name their sequences alike.
func TestSequencesOfTwoTablesWithOneNameLeaveNoGaps(t *testing.T) {
	inBothLayouts(t, func(t *testing.T, n *kv.Node, partitioned bool) {
		var sequences []*Sequence
		for _, name := range []string{"bills", "offers"} {
			table := New(name, func(no int64) Key { return K("red", no) },
				Options[int64]{Partitioned: partitioned})
			sequences = append(sequences, NewSequence("numbers", table))
			must(t, table.Prepare(t.Context(), n))
		}
		for want := int64(1); want < 3; want++ {
			for _, numbers := range sequences {
				got, err := kv.TransactValue(t.Context(), n,
					func(tx *kv.Tx) (int64, error) { return numbers.Next(tx, K("red")) })
				if got != want || err != nil {
					t.Errorf("%s got %d, %v; want %d", numbers.core.Table.Name, got, err, want)
				}
			}
		}
	})
}

func TestANumberWhoseRecordIsRefusedIsGivenBack(t *testing.T) {
	inBothLayouts(t, func(t *testing.T, n *kv.Node, partitioned bool) {
		d, newer := plainDesk(t, n, partitioned), plainDesk(t, n, partitioned)
		for _, program := range []*helpDesk{d, newer} {
			program.tickets.Unique("text", func(r deskRow) Key { return K(r.Org, r.Text) })
		}
		newer.tickets.Index("agent", deskRow.parent) // so each write marks, and clears the notes
		numbers := NewSequence("numbers", d.tickets)
		d.prepared()
		newer.prepared()
		// A run may lose to the sweeper of those marks, so only the last one is judged.
		var tx *kv.Tx
		var wrong []error
		takes := func(want int64) {
			if got, err := numbers.Next(tx, K("red")); got != want || err != nil {
				wrong = append(wrong, fmt.Errorf("got %d, %v; want %d", got, err, want))
			}
		}
		writes := func(no int64, text string, want error) {
			err := d.tickets.Put(tx, deskRow{Org: "red", No: no, Text: text})
			if !errors.Is(err, want) {
				wrong = append(wrong, fmt.Errorf("%d with %q: got %v, want %v", no, text, err, want))
			}
		}
		for _, run := range []func(){
			func() {
				takes(1)
				writes(1, "a", nil)
			},
			func() { // both come back, whichever is refused first
				takes(2)
				takes(3)
				writes(2, "a", ErrTaken)
				writes(3, "a", ErrTaken)
			},
			func() { // it is used after all, and a refused change does not free it
				takes(2)
				writes(2, "a", ErrTaken)
				writes(2, "b", nil)
				writes(2, "a", ErrTaken)
				takes(3)
			},
			func() { // that was for this transaction, and so stays taken
				takes(4)
				writes(4, "a", ErrTaken)
				writes(3, "a", ErrTaken)
				takes(4)
			},
		} {
			must(t, n.Transact(t.Context(), func(this *kv.Tx) error {
				tx, wrong = this, nil
				run()
				return nil
			}))
			must(t, errors.Join(wrong...))
		}
	})
}

func TestNoDeletionFreesANumber(t *testing.T) {
	inBothLayouts(t, func(t *testing.T, n *kv.Node, partitioned bool) {
		d := newDesk(t, n, partitioned)
		numbers := NewSequence("numbers", d.comments)
		d.prepared()
		for org, remove := range map[string]func(org string) error{
			"one":     func(org string) error { return d.delete(d.comments, K(org, 3)) },
			"cascade": func(org string) error { return d.delete(d.orgs, K(org)) },
			"all": func(org string) error {
				return second(d.comments.DeleteAll(t.Context(), n, Query{Prefix: K(org)}))
			},
		} {
			d.fill(org, 1, 1, 4)
			must(t, remove(org))
			must(t, d.delete(d.comments, K(org, 1))) // a lower number does not lower the last
			got, err := kv.TransactValue(t.Context(), n,
				func(tx *kv.Tx) (int64, error) { return numbers.Next(tx, K(org)) })
			if got != 4 || err != nil {
				t.Errorf("%s got %d, %v; want 4", org, got, err)
			}
		}
	})
}

func TestAScopeThatLacksAPartIsRefused(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		bills := New("bills", func(r deskRow) Key { return K(r.Org, 2027, r.No) })
		numbers := NewSequence("numbers", bills)
		must(t, bills.Prepare(t.Context(), n))
		must(t, put(t, n, bills, deskRow{Org: "red", No: 1}))
		must(t, n.Transact(t.Context(), func(tx *kv.Tx) error {
			is(t, second(numbers.Next(tx, K("red"))), kv.ErrInvalid)
			is(t, second(numbers.Next(tx, K("blue"))), kv.ErrInvalid)
			return second(numbers.Next(tx, K("blue", 2027)))
		}))
	})
}

func TestFurtherNumbersTakeNoRoundTrip(t *testing.T) {
	testkit.Slow(t)
	kvtest.Bubble(t, func(t *testing.T) {
		c := kvtest.NewHosts(t, 3)
		d := plainDesk(t, c.Node((c.Primary([]byte("{red#}"))+1)%3), true)
		numbers := NewSequence("numbers", d.tickets)
		d.prepared()
		for i := range 3 {
			c.SlowLink(i, (i+1)%3, time.Millisecond)
			c.SlowLink((i+1)%3, i, time.Millisecond)
		}
		must(t, d.n.Transact(t.Context(), func(tx *kv.Tx) error {
			must(t, second(numbers.Next(tx, K("red"))))
			began := time.Now()
			for range 100 {
				must(t, second(numbers.Next(tx, K("red"))))
			}
			if took := time.Since(began); took > 0 {
				t.Errorf("100 further numbers have taken %v", took)
			}
			return nil
		}))
	})
}

// The stored type names the Go type of the scope. Another name would count as a changed field.
func TestASequenceKeepsItsStoredType(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		users := New("users", userID)
		NewSequence("numbers", users)
		must(t, users.Prepare(t.Context(), n))
		stored, err := n.Get(t.Context(), users.core.Sequences[0].Keys.Accepted())
		must(t, err)
		if want := `"scope":"string:kvtable.Key"`; !strings.Contains(string(stored), want) {
			t.Errorf("got %s, want a type with %s", stored, want)
		}
	})
}
