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
	Credit          int64
}

var (
	users = kvtable.New("users", func(u User) kvtable.Key { return kvtable.K(u.Team, u.ID) },
		kvtable.Options[User]{Partitioned: true})
	byEmail  = users.Unique("email", func(u User) kvtable.Key { return kvtable.K(u.Email) })
	byJoined = users.Index("joined", func(u User) kvtable.Key {
		return kvtable.K(u.Team, u.Joined)
	})
)

var credit = users.Sum("credit", func(u User) (kvtable.Key, int64) {
	return kvtable.K(u.Team), u.Credit
})

// The calls of a table, on a node without kvhost. Such a program calls Prepare itself.
func ExampleTable() {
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
		_, err := users.Update(tx, kvtable.K("red", "ann"), func(u *User) error {
			u.Email = "ann@example.org"
			return nil
		})
		return err
	})
	fmt.Println(err)

	u, err := byEmail.Get(n.Reader(ctx), kvtable.K("ann@example.org"))
	fmt.Println(u.ID, err)

	cursor := ""
	page, err := byJoined.List(n.Reader(ctx), kvtable.Query{
		Prefix:  kvtable.K("red"),
		Since:   kvtable.K(n.Now().AddDate(0, -1, 0)),
		Reverse: true, // the newest first
		Limit:   20,
		After:   cursor, // page.Next of the page before, or ""
	})
	fmt.Println(len(page.Items), err)

	page, err = byJoined.In(kvtable.K("red"), kvtable.K("blue")).
		Where(func(u User) bool { return u.Credit == 0 }).
		List(n.Reader(ctx), kvtable.Query{Reverse: true, Limit: 20})
	fmt.Println(len(page.Items), err)

	for u, err := range users.All(n.Reader(ctx), kvtable.Query{Prefix: kvtable.K("red")}) {
		if err == nil {
			err = n.Transact(ctx, func(tx *kv.Tx) error {
				_, err := users.Update(tx, kvtable.K(u.Team, u.ID), func(u *User) error {
					u.Credit += 30
					return nil
				})
				return err
			})
		}
		if err != nil && !errors.Is(err, kv.ErrNotFound) { // somebody may have deleted it since
			log.Fatal(err)
		}
	}

	total, err := credit.Get(n.Reader(ctx), kvtable.K("red"))
	fmt.Println(total.Count, total.Sum, err)

	deleted, err := users.DeleteAll(ctx, n, kvtable.Query{Prefix: kvtable.K("red")})
	fmt.Println(deleted, err)
	// Output:
	// <nil>
	// ann <nil>
	// 1 <nil>
	// 1 <nil>
	// 1 30 <nil>
	// 1 <nil>
}

// A table cannot become partitioned, so its records move to a new one.
func ExampleTable_Load() {
	ctx := context.Background()
	n, err := kv.Open(ctx, kv.Options{})
	if err != nil {
		log.Fatal(err)
	}
	defer n.Close()

	oldUsers := kvtable.New("people", func(u User) kvtable.Key { return kvtable.K(u.Team, u.ID) })
	err = errors.Join(users.Prepare(ctx, n), n.Transact(ctx, func(tx *kv.Tx) error {
		return oldUsers.Insert(tx, User{Team: "red", ID: "ann", Credit: 5})
	}))
	if err != nil {
		log.Fatal(err)
	}

	loaded, err := users.Load(ctx, n, oldUsers.All(n.Reader(ctx), kvtable.Query{}))
	fmt.Println(loaded, err)

	total, err := credit.Get(n.Reader(ctx), kvtable.K("red"))
	fmt.Println(total.Count, total.Sum, err)
	// Output:
	// 1 <nil>
	// 1 5 <nil>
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

func ExampleOptions_upgrade() {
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
