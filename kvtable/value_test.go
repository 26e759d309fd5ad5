//go:build heavy

package kvtable

import (
	"bytes"
	"errors"
	"reflect"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/table"
)

func TestARecordThatWouldChangeIsRefused(t *testing.T) {
	type event struct {
		Name  string
		Extra any
	}
	events := New("events", func(event) Key { return K(1) })
	bubble(t, func(t *testing.T, n *kv.Node) {
		must(t, put(t, n, events, event{"first", 7}))
		is(t, put(t, n, events, event{Name: "caf\xe9"}), kv.ErrInvalid)
		is(t, put(t, n, events, event{Extra: int64(1<<53 + 1)}), kv.ErrInvalid)
		if got, err := events.Get(n.Reader(t.Context()), K(1)); got != (event{"first", 7.0}) {
			t.Fatalf("got %v, %v, want the first record", got, err)
		}
	})
}

// Most values are not decoded again when they are written. These must be.
func TestKeysThatWouldChangeAreRefused(t *testing.T) {
	type visit struct {
		Draft string   `json:"-" kv:"-"`
		Tags  []string `json:",omitempty"`
		At    time.Time
		Note  *[]string
	}
	calls := 0
	for name, c := range map[string]struct {
		v   visit
		key func(visit) Key
	}{
		"a field that is left out": {visit{Draft: "a"}, func(v visit) Key { return K(v.Draft) }},
		"an empty list":            {visit{Tags: []string{}}, func(v visit) Key { return K(v.Tags == nil) }},
		"a pointer to nil": {visit{Note: new([]string)},
			func(v visit) Key { return K(v.Note == nil) }},
		"the name of a zone": {visit{At: time.Unix(0, 0).In(time.FixedZone("GMT", 0))},
			func(v visit) Key { return K(v.At.Format("MST")) }},
		"a function with a state": {visit{}, func(visit) Key {
			calls++
			return K(calls)
		}},
	} {
		indexed := New("visits", func(visit) Key { return K(1) })
		indexed.Index("x", c.key)
		for _, visits := range []*Table[visit]{New("visits", c.key), indexed} {
			if _, err := visits.core.Encode(&c.v); !errors.Is(err, kv.ErrInvalid) {
				t.Errorf("%s: got %v", name, err)
			}
		}
	}
}

// A type of plain fields mostly does without decoding the old record. With these it must not.
func TestPlainTypesKeepUnknownFields(t *testing.T) {
	type line struct{ N int }
	type order struct {
		Rate  float64
		Count int `json:",omitempty"`
		Lines []line
	}
	orders := New("orders", func(order) Key { return K(1) })
	bubble(t, func(t *testing.T, n *kv.Node) {
		ctx, key := t.Context(), orders.core.Keys.Record(K(1).text)
		for old, keeps := range map[string]bool{
			`{"Rate":1,"Lines":null,"X":1}`:              true,
			`{"Rate":1,"Lines":[{"N":1,"X":1}]}`:         true,
			`{"Rate":1,"Count":0,"Lines":null}`:          true,
			`{"Rate":12345678901234567891,"Lines":null}`: true,
			`{"Rate":"high","Lines":null}`:               false,
		} {
			must(t, n.Set(ctx, key, []byte("1 0 $ "+old)))
			err := n.Transact(ctx, func(tx *kv.Tx) error {
				v, _ := orders.Get(tx, K(1))
				return orders.Put(tx, v)
			})
			stored, _ := n.Get(ctx, key)
			_, data, _ := bytes.Cut(stored, []byte(" $ "))
			got := table.ParseJSON(data)
			if len(got.Text) != len(old) || (err == nil) != keeps { // a field may move
				t.Errorf("%s: got %s, %v", old, stored, err)
			}
		}
	})
}

// Calls that yield many values decode them in one place.
func TestValuesShareNothing(t *testing.T) {
	users := New("users", userID)
	bubble(t, func(t *testing.T, n *kv.Node) {
		want := []user{{ID: "a", Age: 1, Tags: []string{"x"}}, {ID: "b", Tags: []string{"y"}},
			{ID: "c"}}
		must(t, put(t, n, users, want...))
		r := n.Reader(t.Context())
		var all []user
		for u, err := range users.All(r, Query{}) {
			must(t, err)
			all = append(all, u)
		}
		byID, err := users.GetMany(r, K("a"), K("b"), K("c"))
		must(t, err)
		page, err := users.Where(func(u user) bool { return u.ID != "a" }).List(r, Query{})
		must(t, err)
		for _, got := range [][]user{all, {byID[K("a")], byID[K("b")], byID[K("c")]},
			append(want[:1:1], page.Items...)} {
			if !reflect.DeepEqual(got, want) {
				t.Errorf("got %v, want %v", got, want)
			}
		}
	})
}
