package compat

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/kvtable"
)

// NextService is a service whose users skip releases. Its first start on a store of an earlier
// release brings another function for an index, a shorter Expires and a migration, all at once. To
// that start, each stored entry of the index is wrong.
type NextService struct {
	was       *State
	users     *kvtable.Table[User]
	byJoined  *kvtable.Index[User]
	migration *kvtable.Migration
}

// NextService declares that service. The state must have Users.
func (s *State) NextService() *NextService {
	users := kvtable.New("users", User.id,
		kvtable.Options[User]{Version: 2, Expires: aYearEarlier, ExpiresVersion: 1})
	users.Unique("email", User.email)
	users.Multi("tags", User.tags)
	return &NextService{
		was:      s,
		users:    users,
		byJoined: users.Index("joined", yearOfJoining),
		migration: kvtable.NewMigration("tag", users, func(tx *kv.Tx, u User) error {
			u.Tags = append(u.Tags, "migrated")
			return users.Put(tx, u)
		}),
	}
}

func aYearEarlier(u User) time.Time {
	if u.Expires.IsZero() {
		return time.Time{}
	}
	return u.Expires.AddDate(-1, 0, 0)
}

func yearOfJoining(u User) kvtable.Key { return kvtable.K(u.Joined.Year()) }

// Parts returns what each host starts.
func (next *NextService) Parts() []kv.Part { return []kv.Part{next.users} }

// Check waits until all three changes have reached each record. The hosts must be ready.
func (next *NextService) Check(ctx context.Context, t testing.TB, n *kv.Node) {
	t.Helper()
	r := n.Reader(ctx, kv.Linearizable())
	for !next.isApplied(t, r) {
		time.Sleep(time.Second)
	}
	for _, u := range next.was.Users {
		u.Tags = slices.Concat(u.Tags, []string{"migrated"})
		yields(t, next.byJoined.All(r, kvtable.Query{Prefix: yearOfJoining(u)}), u)
	}
	report, err := next.users.Check(ctx, n)
	if err != nil || report != (kvtable.Report{Records: len(next.was.Users)}) {
		t.Errorf("the check of the table reports %+v, %v", report, err)
	}
}

// isApplied reports whether the migration is done, and each record has its new expiry.
func (next *NextService) isApplied(t testing.TB, r kv.Reader) bool {
	t.Helper()
	for _, u := range next.was.Users {
		if !expiryOf(t, r, next.users.Prefix(), u.id()).Equal(aYearEarlier(u)) {
			return false
		}
	}
	done, err := next.migration.Done(r)
	must(t, err)
	return done
}

// expiryOf returns when the store deletes a record. It fails the test once the reader's context has
// ended.
func expiryOf(t testing.TB, r kv.Reader, table []byte, id kvtable.Key) time.Time {
	t.Helper()
	it, err := r.Lookup(slices.Concat(table, []byte("r/"+id.String())))
	must(t, err)
	return it.ExpiresAt
}
