//go:build heavy

package kvtable

import (
	"errors"
	"slices"
	"testing"
	"time"
	"uuid"

	"github.com/hessonite/kv"
)

func TestErrorsPrintKeysAsKvctlTakesThem(t *testing.T) {
	const id = "0192f0c1-7b3a-7c00-8000-0000000000b2"
	key := K(uuid.MustParse(id), time.Date(2027, 1, 5, 9, 30, 0, 0, time.UTC), "ann", 7)
	if got := key.core().Quoted(); got != `(`+id+`, 2027-01-05T09:30:00Z, "ann", 7)` {
		t.Errorf("got %s", got)
	}
}

func TestAMissingRecordNamesItsTable(t *testing.T) {
	users := New("users", userID)
	byEmail := users.Unique("email", email)
	bubble(t, func(t *testing.T, n *kv.Node) {
		must(t, users.Prepare(t.Context(), n))
		r := n.Reader(t.Context())
		for want, err := range map[string]error{
			`key not found in table "users"`:                  second(users.Get(r, K("ann"))),
			`key not found in index "email" of table "users"`: second(byEmail.Get(r, K("a@x"))),
		} {
			is(t, err, kv.ErrNotFound)
			if err.Error() != want {
				t.Errorf("got %q, want %q", err, want)
			}
		}
	})
}

// The internal packages have a TakenError of their own, which no call may hand out.
func TestEachWriteReturnsThePublicTakenError(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		ctx, users := t.Context(), New("users", userID)
		users.Unique("email", email)
		must(t, users.Prepare(ctx, n))
		must(t, put(t, n, users, user{ID: "ann", Email: "a"}, user{ID: "bob", Email: "b"}))
		second := user{ID: "cat", Email: "a"}
		inTx := func(f func(*kv.Tx) error) (failure error) {
			must(t, n.Transact(ctx, func(tx *kv.Tx) error {
				failure = f(tx)
				return nil
			}))
			return failure
		}
		unwrapped := []error{
			inTx(func(tx *kv.Tx) error { return users.Insert(tx, second) }),
			inTx(func(tx *kv.Tx) error { return users.Put(tx, second) }),
			inTx(func(tx *kv.Tx) error {
				_, err := users.Update(tx, K("bob"), func(u *user) error {
					u.Email = "a"
					return nil
				})
				return err
			}),
		}
		for _, err := range unwrapped {
			if _, ok := err.(*TakenError); !ok {
				t.Errorf("got %T: %[1]v", err)
			}
		}
		_, wrapped := users.Load(ctx, n, func(yield func(user, error) bool) { yield(second, nil) })
		taken, ok := errors.AsType[*TakenError](wrapped)
		if !ok || !slices.Equal(taken.Duplicates[0].IDs, []Key{K("ann"), K("cat")}) {
			t.Errorf("got %v, and in it %+v", wrapped, taken)
		}
		passedOn := inTx(func(tx *kv.Tx) error {
			_, err := users.Update(tx, K("bob"), func(*user) error { return wrapped })
			return err
		})
		if passedOn != wrapped {
			t.Errorf("got %v, want the error of the function as it is", passedOn)
		}
	})
}
