//go:build heavy

package kvtable

import (
	"errors"
	"sync"
	"testing"

	"github.com/hessonite/kv"
)

// heldUsers is a table in which a write of the user "held" stops halfway, until release is closed.
type heldUsers struct {
	*Table[user]
	numbers          *Sequence
	reached, release chan struct{}
}

func newHeldUsers(t *testing.T, n *kv.Node) *heldUsers {
	h := &heldUsers{Table: New("users", userID)}
	h.numbers = NewSequence("numbers", h.Table)
	h.Index("age", func(u user) Key {
		if u.ID == "held" {
			h.reached <- struct{}{}
			<-h.release
		}
		return age(u)
	})
	must(t, h.Prepare(t.Context(), n))
	must(t, put(t, n, h.Table, user{ID: "ann"}))
	return h
}

// hold begins a write on another goroutine, and returns what lets it go to its end.
func (h *heldUsers) hold(tx *kv.Tx) (finish func()) {
	h.reached, h.release = make(chan struct{}, 2), make(chan struct{})
	var writer sync.WaitGroup
	writer.Go(func() { _ = h.Put(tx, user{ID: "held"}) })
	<-h.reached
	return func() {
		close(h.release)
		writer.Wait()
	}
}

func TestWriteBesideAnotherOneFailsTheTransaction(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		users := newHeldUsers(t, n)
		for name, write := range map[string]func(*kv.Tx){
			"Insert": func(tx *kv.Tx) { _ = users.Insert(tx, user{ID: "bob"}) },
			"Put":    func(tx *kv.Tx) { _ = users.Put(tx, user{ID: "bob"}) },
			"Delete": func(tx *kv.Tx) { _ = users.Delete(tx, K("ann")) },
			"Next":   func(tx *kv.Tx) { _, _ = users.numbers.Next(tx, K("scope")) },
			"Update": func(tx *kv.Tx) {
				_, _ = users.Update(tx, K("ann"), func(*user) error { return nil })
			},
		} {
			err := n.Transact(t.Context(), func(tx *kv.Tx) error {
				defer users.hold(tx)()
				write(tx)
				return nil
			})
			if !errors.Is(err, kv.ErrInvalid) {
				t.Errorf("the transaction with %s got %v", name, err)
			}
		}
		lists(t, n, users, Query{}, "ann")
	})
}

func TestFunctionThatReturnsDuringAWriteCommitsNothing(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		users := newHeldUsers(t, n)
		var finish func()
		err := n.Transact(t.Context(), func(tx *kv.Tx) error {
			err := users.Put(tx, user{ID: "bob"})
			finish = users.hold(tx)
			return err
		})
		finish()
		is(t, err, kv.ErrInvalid)
		lists(t, n, users, Query{}, "ann")
	})
}

func TestUpdateMayWriteOtherRecordsButNotItsOwn(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		users := New("users", userID)
		must(t, put(t, n, users, user{ID: "ann"}))
		during := func(write func(*kv.Tx) error) error {
			return n.Transact(t.Context(), func(tx *kv.Tx) error {
				_, err := users.Update(tx, K("ann"), func(u *user) error {
					u.Age++
					return write(tx)
				})
				return err
			})
		}
		must(t, during(func(tx *kv.Tx) error { return users.Put(tx, user{ID: "bob"}) }))
		is(t, during(func(tx *kv.Tx) error { return users.Put(tx, user{ID: "ann", Age: 9}) }),
			kv.ErrInvalid)
		is(t, during(func(tx *kv.Tx) error { return users.Delete(tx, K("ann")) }), kv.ErrInvalid)
		lists(t, n, users, Query{}, "ann", "bob")
	})
}

func TestGoroutinesThatShareATransactionLoseNoUpdate(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		users := New("users", userID)
		years := users.Sum("years", func(u user) (Key, int64) { return K(u.ID), int64(u.Age) })
		must(t, users.Prepare(t.Context(), n))
		must(t, put(t, n, users, user{ID: "ann"}))
		want := 0
		for range 300 {
			errs := make([]error, 4)
			err := n.Transact(t.Context(), func(tx *kv.Tx) error {
				var all sync.WaitGroup
				for i := range errs {
					all.Go(func() {
						_, errs[i] = users.Update(tx, K("ann"), func(u *user) error { u.Age++; return nil })
					})
				}
				all.Wait()
				return errors.Join(errs...)
			})
			if err == nil {
				want += len(errs)
			} else {
				is(t, err, kv.ErrInvalid)
			}
		}
		ann, err := users.Get(n.Reader(t.Context()), K("ann"))
		must(t, err)
		total, err := years.Get(n.Reader(t.Context()), K("ann"))
		must(t, err)
		if ann.Age != want || total.Sum != int64(want) {
			t.Errorf("after %d updates the record has %d, and its sum %d", want, ann.Age, total.Sum)
		}
	})
}
