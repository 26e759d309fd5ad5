package kvhost_test

import (
	"context"
	"fmt"
	"log"
	"os"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/kvhost"
	"github.com/hessonite/kv/kvtable"
)

type Account struct{ Name, PasswordHash string }

var accounts = kvtable.New("accounts", func(a Account) kvtable.Key { return kvtable.K(a.Name) })

// setPassword is a subcommand of the service. It works whether the service runs or not.
func setPassword(ctx context.Context, o kvhost.Options, name, hash string) error {
	h, err := kvhost.Attach(ctx, o, accounts)
	if err != nil {
		return err
	}
	defer h.Close()
	return h.Node().Transact(ctx, func(tx *kv.Tx) error {
		account, err := accounts.Get(tx, kvtable.K(name))
		if err != nil {
			return err
		}
		account.PasswordHash = hash
		return accounts.Put(tx, account)
	})
}

// A maintenance command changes a record while the service runs. It is usually another process.
func ExampleAttach() {
	dir, err := os.MkdirTemp("", "data")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(dir)

	ctx := context.Background()
	o := kvhost.Options{Dir: dir}
	service, err := kvhost.Start(ctx, o, accounts)
	if err != nil {
		log.Fatal(err)
	}
	defer service.Close()
	err = service.Node().Transact(ctx, func(tx *kv.Tx) error {
		return accounts.Put(tx, Account{Name: "ann", PasswordHash: "old"})
	})
	if err != nil {
		log.Fatal(err)
	}

	if err := setPassword(ctx, o, "ann", "new"); err != nil {
		log.Fatal(err)
	}
	fmt.Println(accounts.Get(service.Node().Reader(ctx), kvtable.K("ann")))
	// Output: {ann new} <nil>
}
