package kvtable_test

import (
	"context"
	"errors"
	"fmt"
	"log"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/kvtable"
)

type Org struct{ ID string }

type Ticket struct {
	Org  string
	No   int64
	Text string
}

var (
	orgs = kvtable.New("orgs", func(o Org) kvtable.Key { return kvtable.K(o.ID) },
		kvtable.Options[Org]{Partitioned: true})
	tickets = kvtable.New("tickets", func(t Ticket) kvtable.Key { return kvtable.K(t.Org, t.No) },
		kvtable.Options[Ticket]{Partitioned: true})
)

var byOrg = kvtable.Refer(tickets, "org", orgs,
	func(t Ticket) kvtable.Key { return kvtable.K(t.Org) }, kvtable.Cascade)

var numbers = kvtable.NewSequence("ticket-numbers", tickets)

var words = kvtable.NewSearch("words", tickets, func(t Ticket) (kvtable.Key, string) {
	return kvtable.K(t.Org), t.Text
})

func Example_helpDesk() {
	ctx := context.Background()
	n, err := kv.Open(ctx, kv.Options{})
	if err != nil {
		log.Fatal(err)
	}
	defer n.Close()
	if err := errors.Join(orgs.Prepare(ctx, n), tickets.Prepare(ctx, n)); err != nil {
		log.Fatal(err)
	}

	open := func(org, text string) (int64, error) {
		return kv.TransactValue(ctx, n, func(tx *kv.Tx) (int64, error) {
			no, err := numbers.Next(tx, kvtable.K(org))
			if err != nil {
				return 0, err
			}
			return no, tickets.Insert(tx, Ticket{Org: org, No: no, Text: text})
		})
	}
	const text = "The printer in the Café is on fire"
	_, err = open("acme", text)
	fmt.Println(errors.Is(err, kvtable.ErrDangling))
	err = n.Transact(ctx, func(tx *kv.Tx) error { return orgs.Insert(tx, Org{"acme"}) })
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(open("acme", text))

	page, err := words.Find(n.Reader(ctx), kvtable.K("acme"), "cafe print", kvtable.Query{Limit: 20})
	fmt.Println(page.Items, err)

	fmt.Println(orgs.DeleteAll(ctx, n, kvtable.Query{Prefix: kvtable.K("acme")}))
	fmt.Println(byOrg.Count(n.Reader(ctx), kvtable.Query{Prefix: kvtable.K("acme")}))
	// Output:
	// true
	// 1 <nil>
	// [{acme 1 The printer in the Café is on fire}] <nil>
	// 1 <nil>
	// 0 <nil>
}
