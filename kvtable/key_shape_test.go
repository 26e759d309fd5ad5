//go:build heavy

package kvtable

import (
	"errors"
	"strings"
	"testing"

	"github.com/hessonite/kv"
)

func TestKeyOfTheWrongShapeIsRefusedInEveryCall(t *testing.T) {
	inBothLayouts(t, func(t *testing.T, n *kv.Node, partitioned bool) {
		ctx, r := t.Context(), n.Reader(t.Context())
		declare := func() map[string]func(Key) error {
			users := New("users", tenantAndAge, Options[user]{Partitioned: partitioned})
			byTag := users.Multi("tags", func(u user) (keys []Key) { // none for the zero value
				for _, tag := range u.Tags {
					keys = append(keys, K(tag, u.Age))
				}
				return keys
			})
			sums := users.Sum("sums", func(u user) (Key, int64) { return tenantAndAge(u), 5 })
			must(t, users.Prepare(ctx, n))
			if count, _ := users.Count(r, Query{}); count == 0 {
				must(t, put(t, n, users, user{Email: "red", Age: 7, Tags: []string{"x"}}))
			}
			return map[string]func(Key) error{
				"Get":         func(k Key) error { return second(users.Get(r, k)) },
				"GetMany":     func(k Key) error { return second(users.GetMany(r, K("red", 7), k)) },
				"Index.Get":   func(k Key) error { return second(byTag.Get(r, k)) },
				"Sum.Get":     func(k Key) error { return second(sums.Get(r, k)) },
				"Sum.GetMany": func(k Key) error { return second(sums.GetMany(r, k)) },
				"List":        func(k Key) error { return second(users.List(r, Query{Prefix: k})) },
				"In":          func(k Key) error { return second(byTag.In(k).Count(r, Query{})) },
				"DeleteAll": func(k Key) error {
					return second(users.DeleteAll(ctx, n, Query{Prefix: k}))
				},
				"Delete": func(k Key) error {
					return n.Transact(ctx, func(tx *kv.Tx) error { return users.Delete(tx, k) })
				},
				"Follow": func(k Key) (err error) {
					for _, err = range users.Follow(ctx, n, k) {
						break
					}
					return err
				},
			}
		}
		// The first program has seen the keys in its writes, and the second in Prepare.
		for _, calls := range []map[string]func(Key) error{declare(), declare()} {
			for name, call := range calls {
				for _, k := range []Key{K(7), K(7, "red"), K("red", "7"), K("red", 7, 1)} {
					if err := call(k); !errors.Is(err, kv.ErrInvalid) {
						t.Errorf("%s of %s got %v", name, k.core().Quoted(), err)
					}
				}
				if err := call(K("blue", 8)); err != nil && !errors.Is(err, kv.ErrNotFound) {
					t.Errorf("%s of a key that no record has got %v", name, err)
				}
			}
			if err := calls["Get"](K("red")); err == nil ||
				!strings.Contains(err.Error(), "(string), but the keys of table \"users\" have "+
					"(string, integer)") {
				t.Errorf("got %v, want both shapes", err)
			}
		}
	})
}

func second[V any](_ V, err error) error { return err }

func TestKeysOfSeveralShapesAreSpared(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		rare := func(u user) Key {
			if u.Email == "org" {
				return K(u.ID, u.Age)
			}
			return K(u.ID)
		}
		both := New("both", rare)
		must(t, put(t, n, both, user{ID: "b", Email: "org"}))
		told := New("told", rare, Options[user]{MixedKeys: true})
		for _, table := range []*Table[user]{both, told} {
			must(t, put(t, n, table, user{ID: "a"}))
			for _, k := range []Key{K("a", "b"), K((*int)(nil))} {
				is(t, second(table.Get(n.Reader(t.Context()), k)), kv.ErrNotFound)
			}
		}

		// Another process has written a second shape, which a lookup then finds in the store.
		knowingOne := func() *Table[user] {
			one := New("both", rare)
			must(t, put(t, n, one, user{ID: "a"}))
			return one
		}
		r := n.Reader(t.Context())
		lists(t, n, knowingOne(), Query{Prefix: K("b", 0)}, "b")
		must(t, second(knowingOne().Get(r, K("b", 0))))
		must(t, second(knowingOne().GetMany(r, K("c", 0), K("b", 0))))
		_, err := knowingOne().Get(r, K("c", 0))
		if !errors.Is(err, kv.ErrInvalid) || !strings.Contains(err.Error(), "Options.MixedKeys") {
			t.Errorf("got %v, want an error that names the option", err)
		}
	})
}
