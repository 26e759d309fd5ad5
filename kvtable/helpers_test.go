//go:build heavy

package kvtable

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvtest"
)

type user struct {
	ID    string
	Email string   `json:",omitempty"`
	Age   int      `json:",omitempty"`
	Tags  []string `json:",omitempty"`
}

func userID(u user) Key { return K(u.ID) }
func age(u user) Key    { return K(u.Age) }

func email(u user) Key {
	if u.Email == "" {
		return Key{}
	}
	return K(u.Email)
}

func tags(u user) (keys []Key) {
	for _, tag := range u.Tags {
		keys = append(keys, K(tag))
	}
	return keys
}

// bubble runs f on a standalone node.
func bubble(t *testing.T, f func(t *testing.T, n *kv.Node)) {
	kvtest.Bubble(t, func(t *testing.T) {
		n, err := kv.Open(t.Context(), kv.Options{})
		must(t, err)
		defer n.Close()
		f(t, n)
	})
}

var must = testkit.Must

func is(t testing.TB, err, want error) {
	t.Helper()
	if !errors.Is(err, want) {
		t.Fatalf("the error is %v, want %v", err, want)
	}
}

func put[T any](t testing.TB, n *kv.Node, table *Table[T], values ...T) error {
	for some := range slices.Chunk(values, 500) {
		err := n.Transact(t.Context(), func(tx *kv.Tx) (err error) {
			for _, v := range some {
				err = errors.Join(err, table.Put(tx, v))
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func manyUsers(count int) (all []user) {
	for i := range count {
		id := fmt.Sprintf("u%05d", i)
		all = append(all, user{ID: id, Email: fmt.Sprint(i, "@x"), Age: i % 90})
	}
	return all
}

type lister interface {
	List(kv.Reader, Query) (Page[user], error)
}

// lists checks the IDs that all pages of a query have.
func lists(t *testing.T, n *kv.Node, l lister, q Query, want ...string) {
	t.Helper()
	var got []string
	for {
		page, err := l.List(n.Reader(t.Context()), q)
		must(t, err)
		if q.After != "" && len(page.Items) == 0 {
			t.Fatal("a page has pointed to an empty one")
		}
		for _, u := range page.Items {
			got = append(got, u.ID)
		}
		if q.After = page.Next; q.After == "" {
			break
		}
	}
	if !slices.Equal(got, want) {
		t.Fatalf("%+v lists %q, want %q", q, got, want)
	}
}

func countKeys(t *testing.T, n *kv.Node, prefix string) int {
	t.Helper()
	count, err := n.Count(t.Context(), []byte(prefix))
	must(t, err)
	return count
}

// countEntries counts the entries and claims of all indexes of the table "users".
func countEntries(t *testing.T, n *kv.Node) int {
	return countKeys(t, n, "kvtable/users/i/") + countKeys(t, n, "kvtable/users/u/")
}
