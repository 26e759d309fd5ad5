package kvtable_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"strings"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/kvtable"
)

type Person struct {
	Org                string
	No                 int
	Name, Status, City string
	Joined             time.Time
}

// Member says that a person is on a list.
type Member struct {
	Org          string
	List, Person int
}

var (
	people = kvtable.New("people", func(p Person) kvtable.Key { return kvtable.K(p.Org, p.No) },
		kvtable.Options[Person]{Partitioned: true})
	byName = people.Index("name", func(p Person) kvtable.Key {
		return kvtable.K(p.Org, strings.ToLower(p.Name))
	})
	byStatus = people.Index("status", func(p Person) kvtable.Key {
		return kvtable.K(p.Org, p.Status)
	})
	byDate = people.Index("date", func(p Person) kvtable.Key {
		return kvtable.K(p.Org, p.Joined)
	})
	names = kvtable.NewSearch("names", people, func(p Person) (kvtable.Key, string) {
		return kvtable.K(p.Org), p.Name
	})
	members = kvtable.New("members", func(m Member) kvtable.Key {
		return kvtable.K(m.Org, m.List, m.Person)
	}, kvtable.Options[Member]{Partitioned: true})
)

// Form is what a client has chosen above a list. Each filter is optional.
type Form struct {
	Org, Words, Status, City string
	List, Page               int
	Month                    time.Time // its first moment
	Desc                     bool
}

func Example_listScreen() {
	ctx := context.Background()
	n, err := kv.Open(ctx, kv.Options{})
	if err != nil {
		log.Fatal(err)
	}
	defer n.Close()
	if err := errors.Join(people.Prepare(ctx, n), members.Prepare(ctx, n)); err != nil {
		log.Fatal(err)
	}
	err = n.Transact(ctx, func(tx *kv.Tx) (err error) {
		for no, name := range []string{"Mary Major", "Ann Marsh", "Bob Brown", "Mark Minor"} {
			joined := time.Date(2026, time.March, 1+no, 0, 0, 0, 0, time.UTC)
			err = errors.Join(err, people.Put(tx, Person{"acme", no, name, "active", "Oslo", joined}),
				members.Put(tx, Member{"acme", 1 + no/3, no}))
		}
		return err
	})
	if err != nil {
		log.Fatal(err)
	}
	f := Form{Org: "acme", Words: "mar", Status: "active", List: 1,
		Month: time.Date(2026, time.March, 1, 0, 0, 0, 0, time.UTC)}

	org := kvtable.K(f.Org)
	sel := people.In(org).OrderBy(byName, org)
	if f.Words != "" {
		sel = sel.And(names.Match(org, f.Words))
	}
	if f.Status != "" {
		sel = sel.And(byStatus.In(kvtable.K(org, f.Status)))
	}
	if !f.Month.IsZero() {
		sel = sel.And(byDate.Range(org, kvtable.K(f.Month), kvtable.K(f.Month.AddDate(0, 1, 0))))
	}
	if f.List != 0 {
		sel = sel.And(kvtable.Via(members.In(kvtable.K(org, f.List)), people, org))
	}
	if f.City != "" {
		sel = sel.Where(func(p Person) bool { return p.City == f.City })
	}
	page, total, err := sel.ListWithTotal(n.Reader(ctx),
		kvtable.Query{Skip: 20 * f.Page, Limit: 20, Reverse: f.Desc})

	for _, p := range page.Items {
		fmt.Println(p.Name, p.Joined.Format(time.DateOnly))
	}
	fmt.Println(total, err)
	// Output:
	// Ann Marsh 2026-03-02
	// Mary Major 2026-03-01
	// 2 <nil>
}
