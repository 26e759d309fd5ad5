package main

import (
	"context"
	"errors"
	"os"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/kvhost"
	"github.com/hessonite/kv/kvtable"
)

const dir = "dev-data" // list it in .gitignore

type User struct{ ID, Name string }

var users = kvtable.New("users", func(u User) kvtable.Key { return kvtable.K(u.ID) })

// seed fills an empty table. So a restart keeps what you have changed.
func seed(ctx context.Context, n *kv.Node) error {
	return n.Transact(ctx, func(tx *kv.Tx) error {
		page, err := users.List(tx, kvtable.Query{Limit: 1})
		if err != nil || len(page.Items) > 0 {
			return err
		}
		return errors.Join(users.Put(tx, User{"ann", "Ann"}), users.Put(tx, User{"bob", "Bob"}))
	})
}

// Start runs a lone host. Add your service's other parts.
func Start(ctx context.Context) (*kvhost.Host, error) {
	return kvhost.Start(ctx, kvhost.Options{Dir: dir}, users, kv.PartFunc(seed))
}

// Reset throws all data away. Stop the service first.
func Reset() error { return os.RemoveAll(dir) }

// Script runs a one-off transaction with the service's own tables, so that their indexes hold.
// It works whether the service runs or not, once that has started for the first time.
func Script(ctx context.Context, f func(*kv.Tx) error) error {
	h, err := kvhost.Attach(ctx, kvhost.Options{Dir: dir}, users)
	if err != nil {
		return err
	}
	return errors.Join(h.Node().Transact(ctx, f), h.Close())
}
