package kvtable_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/kvtable"
)

type User struct {
	Team, ID, Email string
	Joined          time.Time
}

var (
	users    = kvtable.New("users", func(u User) kvtable.Key { return kvtable.K(u.Team, u.ID) })
	byEmail  = users.Unique("email", func(u User) kvtable.Key { return kvtable.K(u.Email) })
	byJoined = users.Index("joined", func(u User) kvtable.Key {
		return kvtable.K(u.Team, u.Joined)
	})
)

func Example() {
	ctx := context.Background()
	n, err := kv.Open(ctx, kv.Options{})
	if err != nil {
		log.Fatal(err)
	}
	defer n.Close()

	if err := users.Prepare(ctx, n); err != nil {
		log.Fatal(err)
	}

	ann := User{Team: "red", ID: "ann", Email: "ann@example.com", Joined: time.Now()}
	err = n.Transact(ctx, func(tx *kv.Tx) error { return users.Insert(tx, ann) })
	if errors.Is(err, kvtable.ErrTaken) {
		fmt.Println("somebody else has this address")
	}

	err = n.Transact(ctx, func(tx *kv.Tx) error {
		u, err := users.Get(tx, kvtable.K("red", "ann"))
		if err != nil {
			return err
		}
		u.Email = "ann@example.org"
		return users.Put(tx, u)
	})
	fmt.Println(err)

	u, err := byEmail.Get(n.Reader(ctx), kvtable.K("ann@example.org"))
	fmt.Println(u.ID, err)

	cursor := ""
	page, err := byJoined.List(n.Reader(ctx), kvtable.Query{
		Prefix:  kvtable.K("red"),
		From:    kvtable.K("red", time.Now().AddDate(0, -1, 0)), // a whole key
		Reverse: true,                                           // the newest first
		Limit:   20,
		After:   cursor, // page.Next of the page before, or ""
	})
	fmt.Println(len(page.Items), err)

	deleted, err := users.DeleteAll(ctx, n, kvtable.Query{Prefix: kvtable.K("red")})
	fmt.Println(deleted, err)
	// Output:
	// <nil>
	// ann <nil>
	// 1 <nil>
	// 1 <nil>
}

func ExampleTable_Follow() {
	ctx := context.Background()
	n, err := kv.Open(ctx, kv.Options{})
	if err != nil {
		log.Fatal(err)
	}
	defer n.Close()

	team := map[kvtable.Key]User{}
	for c, err := range users.Follow(ctx, n, kvtable.K("red")) {
		switch {
		case err != nil:
			log.Fatal(err)
		case c.Reset:
			clear(team)
		case c.Complete:
			fmt.Println("the team has", len(team), "members")
			return // or go on, to keep the copy up to date
		case c.Deleted:
			delete(team, c.ID)
		default:
			team[c.ID] = c.Value
		}
	}
	// Output: the team has 0 members
}

func ExampleOptions() {
	type Product struct {
		ID    string
		Cents int // version 0 had Price, in euros
	}
	products := kvtable.New("products", func(p Product) kvtable.Key { return kvtable.K(p.ID) },
		kvtable.Options[Product]{
			Version: 1,
			Upgrade: func(version int, data []byte) (Product, error) {
				var old struct {
					ID    string
					Price int
				}
				err := json.Unmarshal(data, &old)
				return Product{ID: old.ID, Cents: 100 * old.Price}, err
			},
		})
	fmt.Println(string(products.Prefix()))
	// Output: kvtable/products/
}
