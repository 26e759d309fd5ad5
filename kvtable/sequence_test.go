package kvtable

import (
	"errors"
	"math"
	"testing"

	"github.com/hessonite/kv"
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
					t.Errorf("%s got %d, %v; want %d", numbers.of.name, got, err, want)
				}
			}
		}
	})
}
