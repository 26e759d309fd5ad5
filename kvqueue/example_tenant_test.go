package kvqueue_test

import (
	"context"
	"errors"
	"fmt"
	"log"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/kvqueue"
	"github.com/hessonite/kv/kvtable"
)

// This deletes a tenant with its jobs and its records.
func ExampleQueue_CancelLane() {
	type Org struct{ ID string }
	orgs := kvtable.New("orgs", func(o Org) kvtable.Key { return kvtable.K(o.ID) })
	exports := kvqueue.New[string]("exports", kvqueue.Options{})

	ctx := context.Background()
	n, err := kv.Open(ctx, kv.Options{})
	if err != nil {
		log.Fatal(err)
	}
	defer n.Close()
	if err := n.Transact(ctx, func(tx *kv.Tx) error {
		return errors.Join(orgs.Put(tx, Org{"acme"}), exports.Put(tx, "all", kvqueue.Lane("acme")))
	}); err != nil {
		log.Fatal(err)
	}

	deleteTenant := func() error {
		if _, err := exports.CancelLane(ctx, n, "acme"); err != nil {
			return err
		}
		_, err := orgs.DeleteAll(ctx, n, kvtable.Query{Prefix: kvtable.K("acme")})
		return err
	}
	fmt.Println(deleteTenant())
	stats, err := exports.Stats(ctx, n)
	fmt.Println(stats.Due, err)
	// Output:
	// <nil>
	// 0 <nil>
}
