package compat

import (
	"context"
	"errors"
	"iter"
	"reflect"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/kvtable"
)

// User is a record of the table "users".
type User struct {
	ID      int
	Email   string
	Joined  time.Time
	Score   float64
	Tags    []string
	Expires time.Time `json:",omitzero"`
}

func (u User) id() kvtable.Key    { return kvtable.K(u.ID) }
func (u User) email() kvtable.Key { return kvtable.K(u.Email) }

func (u User) joined() kvtable.Key {
	return kvtable.K(u.Joined, u.Score, u.ID > 0, [16]byte{byte(u.ID)})
}

func (u User) tags() (keys []kvtable.Key) {
	for _, tag := range u.Tags {
		keys = append(keys, kvtable.K(tag))
	}
	return keys
}

// checkUsers finds each record by its ID and through each index. Only one may need a repair: its
// writer lacked an index, and has left a mark.
func (s *State) checkUsers(ctx context.Context, t testing.TB, n *kv.Node) {
	t.Helper()
	if len(s.Users) == 0 {
		return
	}
	users := kvtable.New("users", User.id,
		kvtable.Options[User]{Version: 2, Expires: func(u User) time.Time { return u.Expires }})
	byEmail, byJoined := users.Unique("email", User.email), users.Index("joined", User.joined)
	byTag, r := users.Multi("tags", User.tags), n.Reader(ctx, kv.Linearizable())

	// These come before Prepare, which would build an index that was lost.
	yields(t, users.All(r, kvtable.Query{}), s.Users...)
	yields(t, byTag.All(r, kvtable.Query{Prefix: kvtable.K("all")}), s.Users...)
	for _, u := range s.Users {
		yields(t, users.All(r, kvtable.Query{Prefix: u.id()}), u)
		yields(t, byEmail.All(r, kvtable.Query{Prefix: u.email()}), u)
		yields(t, byJoined.All(r, kvtable.Query{Prefix: u.joined()}), u)
	}
	err := n.Transact(ctx, func(tx *kv.Tx) error {
		return users.Insert(tx, User{ID: 1000, Email: s.Users[0].Email})
	})
	if !errors.Is(err, kvtable.ErrTaken) {
		t.Errorf("a second record with the same email: %v", err)
	}
	report, err := users.Check(ctx, n)
	if err != nil || report != (kvtable.Report{Records: len(s.Users), Repaired: 1}) {
		t.Errorf("the check of the table reports %+v, %v", report, err)
	}
	must(t, users.Prepare(ctx, n))
}

func yields[T any](t testing.TB, query iter.Seq2[T, error], want ...T) {
	t.Helper()
	var got []T
	for u, err := range query {
		must(t, err)
		got = append(got, u)
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("a query yields\n%v, not\n%v", got, want)
	}
}
