package kvtable_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"slices"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/kvhost"
	"github.com/hessonite/kv/kvtable"
)

// A table with an index, on a host.
func Example() {
	type Book struct{ ISBN, Author, Title string }
	books := kvtable.New("books", func(b Book) kvtable.Key { return kvtable.K(b.ISBN) })
	byAuthor := books.Index("author", func(b Book) kvtable.Key { return kvtable.K(b.Author) })

	dir, err := os.MkdirTemp("", "example")
	check(err)
	defer os.RemoveAll(dir)
	ctx := context.Background()
	h, err := kvhost.Start(ctx, kvhost.Options{Dir: dir}, books)
	check(err)
	defer h.Close()
	n := h.Node()

	check(n.Transact(ctx, func(tx *kv.Tx) error {
		return books.Insert(tx, Book{"0141439580", "Austen", "Emma"})
	}))
	fmt.Println(books.Get(n.Reader(ctx), kvtable.K("0141439580")))
	fmt.Println(byAuthor.Count(n.Reader(ctx), kvtable.Query{Prefix: kvtable.K("Austen")}))
	// Output:
	// {0141439580 Austen Emma} <nil>
	// 1 <nil>
}

// A partial index lists each team's open tasks, the most urgent first.
func ExampleTable_Index() {
	type Task struct {
		Team, Name string
		Rank       int
		Done       bool
	}
	tasks := kvtable.New("tasks", func(t Task) kvtable.Key { return kvtable.K(t.Team, t.Name) },
		kvtable.Options[Task]{Partitioned: true})
	open := tasks.Index("open", func(t Task) kvtable.Key {
		if t.Done {
			return kvtable.Key{} // the index leaves the task out
		}
		return kvtable.K(t.Team, t.Rank)
	})

	ctx := context.Background()
	n, stop := start(tasks)
	defer stop()
	check(n.Transact(ctx, func(tx *kv.Tx) error {
		return errors.Join(
			tasks.Insert(tx, Task{Team: "red", Name: "deploy", Rank: 3}),
			tasks.Insert(tx, Task{Team: "red", Name: "test", Rank: 2}),
			tasks.Insert(tx, Task{Team: "red", Name: "write", Rank: 1, Done: true}),
			tasks.Insert(tx, Task{Team: "blue", Name: "plan", Rank: 1}))
	}))

	for task, err := range open.All(n.Reader(ctx), kvtable.Query{Prefix: kvtable.K("red")}) {
		check(err)
		fmt.Println(task.Name)
	}
	// Output:
	// test
	// deploy
}

func ExampleTable_Unique() {
	type User struct{ ID, Email string }
	users := kvtable.New("users", func(u User) kvtable.Key { return kvtable.K(u.ID) })
	byEmail := users.Unique("email", func(u User) kvtable.Key { return kvtable.K(u.Email) })

	ctx := context.Background()
	n, stop := start(users)
	defer stop()

	for _, u := range []User{{"ann", "a@example.com"}, {"amy", "a@example.com"}} {
		err := n.Transact(ctx, func(tx *kv.Tx) error { return users.Insert(tx, u) })
		if errors.Is(err, kvtable.ErrTaken) {
			fmt.Println(u.ID, "must choose another address")
			continue
		}
		check(err)
	}
	fmt.Println(byEmail.Get(n.Reader(ctx), kvtable.K("a@example.com")))
	// Output:
	// amy must choose another address
	// {ann a@example.com} <nil>
}

func ExampleTable_Multi() {
	type Post struct {
		ID   int
		Tags []string
	}
	posts := kvtable.New("posts", func(p Post) kvtable.Key { return kvtable.K(p.ID) })
	byTag := posts.Multi("tags", func(p Post) (keys []kvtable.Key) {
		for _, tag := range p.Tags {
			keys = append(keys, kvtable.K(tag))
		}
		return keys
	})

	ctx := context.Background()
	n, stop := start(posts)
	defer stop()
	check(n.Transact(ctx, func(tx *kv.Tx) error {
		return errors.Join(
			posts.Insert(tx, Post{1, []string{"go", "raft"}}),
			posts.Insert(tx, Post{2, []string{"go"}}))
	}))

	page, err := byTag.List(n.Reader(ctx), kvtable.Query{Prefix: kvtable.K("raft")})
	fmt.Println(page.Items, err)
	// Output:
	// [{1 [go raft]}] <nil>
}

// A sum keeps each shop's revenue for each day.
func ExampleTable_Sum() {
	type Sale struct {
		Shop, ID, Day string
		Cents         int64
	}
	sales := kvtable.New("sales", func(s Sale) kvtable.Key { return kvtable.K(s.Shop, s.ID) })
	revenue := sales.Sum("revenue", func(s Sale) (kvtable.Key, int64) {
		return kvtable.K(s.Shop, s.Day), s.Cents
	})

	ctx := context.Background()
	n, stop := start(sales)
	defer stop()
	check(n.Transact(ctx, func(tx *kv.Tx) error {
		return errors.Join(
			sales.Insert(tx, Sale{"acme", "a", "2027-01-04", 500}),
			sales.Insert(tx, Sale{"acme", "b", "2027-01-04", 250}),
			sales.Insert(tx, Sale{"acme", "c", "2027-01-05", 100}))
	}))

	for day, err := range revenue.All(n.Reader(ctx), kvtable.Query{Prefix: kvtable.K("acme")}) {
		check(err)
		fmt.Println(day.Key.Parts(), day.Count, day.Sum)
	}
	// Output:
	// [acme 2027-01-04] 2 750
	// [acme 2027-01-05] 1 100
}

// In a multi-tenant service, a foreign key has the tenant too, because it is the parent's whole ID.
func ExampleRefer() {
	type Project struct{ Org, ID string }
	type Task struct{ Org, ID, Project string }
	projects := kvtable.New("projects",
		func(p Project) kvtable.Key { return kvtable.K(p.Org, p.ID) },
		kvtable.Options[Project]{Partitioned: true})
	tasks := kvtable.New("tasks", func(t Task) kvtable.Key { return kvtable.K(t.Org, t.ID) },
		kvtable.Options[Task]{Partitioned: true})
	byProject := kvtable.Refer(tasks, "project", projects,
		func(t Task) kvtable.Key { return kvtable.K(t.Org, t.Project) }, kvtable.Cascade)

	ctx := context.Background()
	n, stop := start(projects, tasks)
	defer stop()

	task, launch := Task{"acme", "paint", "launch"}, kvtable.K("acme", "launch")
	err := n.Transact(ctx, func(tx *kv.Tx) error { return tasks.Insert(tx, task) })
	fmt.Println("the project is missing:", errors.Is(err, kvtable.ErrDangling))

	check(n.Transact(ctx, func(tx *kv.Tx) error {
		return errors.Join(projects.Insert(tx, Project{"acme", "launch"}), tasks.Insert(tx, task))
	}))
	fmt.Println(byProject.Count(n.Reader(ctx), kvtable.Query{Prefix: launch}))

	check(n.Transact(ctx, func(tx *kv.Tx) error { return projects.Delete(tx, launch) }))
	fmt.Println(byProject.Count(n.Reader(ctx), kvtable.Query{Prefix: launch}))
	// Output:
	// the project is missing: true
	// 1 <nil>
	// 0 <nil>
}

// Deleting a tag removes it from all posts.
func ExampleReferAll() {
	type Tag struct{ Name string }
	type Post struct {
		ID   int
		Tags []string
	}
	posts := kvtable.New("posts", func(p Post) kvtable.Key { return kvtable.K(p.ID) })
	tags := kvtable.New("tags", func(t Tag) kvtable.Key { return kvtable.K(t.Name) })
	kvtable.ReferAll(posts, "tags", tags, func(p Post) (keys []kvtable.Key) {
		for _, tag := range p.Tags {
			keys = append(keys, kvtable.K(tag))
		}
		return keys
	}, func(p *Post, gone kvtable.Key) {
		p.Tags = slices.DeleteFunc(p.Tags, func(tag string) bool { return kvtable.K(tag) == gone })
	})

	ctx := context.Background()
	n, stop := start(tags, posts)
	defer stop()
	check(n.Transact(ctx, func(tx *kv.Tx) error {
		return errors.Join(tags.Insert(tx, Tag{"go"}), tags.Insert(tx, Tag{"raft"}),
			posts.Insert(tx, Post{1, []string{"go", "raft"}}))
	}))

	check(n.Transact(ctx, func(tx *kv.Tx) error { return tags.Delete(tx, kvtable.K("raft")) }))
	fmt.Println(posts.Get(n.Reader(ctx), kvtable.K(1)))
	// Output:
	// {1 [go]} <nil>
}

// Each shop's invoices are numbered from 1.
func ExampleNewSequence() {
	type Invoice struct {
		Shop string
		No   int64
	}
	invoices := kvtable.New("invoices",
		func(i Invoice) kvtable.Key { return kvtable.K(i.Shop, i.No) })
	numbers := kvtable.NewSequence("invoice-numbers", invoices)

	ctx := context.Background()
	n, stop := start(invoices)
	defer stop()

	for _, shop := range []string{"acme", "acme", "bolt"} {
		fmt.Println(kv.TransactValue(ctx, n, func(tx *kv.Tx) (Invoice, error) {
			no, err := numbers.Next(tx, kvtable.K(shop))
			if err != nil {
				return Invoice{}, err
			}
			return Invoice{shop, no}, invoices.Insert(tx, Invoice{shop, no})
		}))
	}
	// Output:
	// {acme 1} <nil>
	// {acme 2} <nil>
	// {bolt 1} <nil>
}

// A search ignores case and accents, matches the last word as a prefix, and stays within its scope.
func ExampleNewSearch() {
	type Note struct{ Org, ID, Text string }
	notes := kvtable.New("notes", func(n Note) kvtable.Key { return kvtable.K(n.Org, n.ID) })
	search := kvtable.NewSearch("text", notes, func(n Note) (kvtable.Key, string) {
		return kvtable.K(n.Org), n.Text
	})

	ctx := context.Background()
	n, stop := start(notes)
	defer stop()
	check(n.Transact(ctx, func(tx *kv.Tx) error {
		return errors.Join(
			notes.Insert(tx, Note{"acme", "a", "Café in Łódź"}),
			notes.Insert(tx, Note{"acme", "b", "Café in Oslo"}),
			notes.Insert(tx, Note{"bolt", "c", "Café in Łódź"}))
	}))

	page, err := search.Find(n.Reader(ctx), kvtable.K("acme"), "cafe lod", kvtable.Query{})
	fmt.Println(page.Items, err)
	// Output:
	// [{acme a Café in Łódź}] <nil>
}

// This reads a range of one room's messages page by page, the newest first.
func ExampleQuery() {
	type Message struct {
		Room string
		No   int
	}
	messages := kvtable.New("messages",
		func(m Message) kvtable.Key { return kvtable.K(m.Room, m.No) })

	ctx := context.Background()
	n, stop := start(messages)
	defer stop()
	check(n.Transact(ctx, func(tx *kv.Tx) (err error) {
		for no := range 8 {
			err = errors.Join(err, messages.Insert(tx, Message{"lobby", no}))
		}
		return err
	}))

	q := kvtable.Query{Prefix: kvtable.K("lobby"), Since: kvtable.K(3), Reverse: true, Limit: 2}
	for {
		page, err := messages.List(n.Reader(ctx), q)
		check(err)
		fmt.Println(page.Items)
		if page.Next == "" {
			break
		}
		q.After = page.Next // a service sends this cursor to its client
	}
	// Output:
	// [{lobby 7} {lobby 6}]
	// [{lobby 5} {lobby 4}]
	// [{lobby 3}]
}

// A feed merges the posts of several authors, the newest first.
func ExampleIndex_In() {
	type Post struct {
		No     int
		Author string
	}
	posts := kvtable.New("posts", func(p Post) kvtable.Key { return kvtable.K(p.No) })
	byAuthor := posts.Index("author", func(p Post) kvtable.Key { return kvtable.K(p.Author, p.No) })

	ctx := context.Background()
	n, stop := start(posts)
	defer stop()
	check(n.Transact(ctx, func(tx *kv.Tx) (err error) {
		for no, author := range []string{"ann", "bob", "eve", "ann"} {
			err = errors.Join(err, posts.Insert(tx, Post{no, author}))
		}
		return err
	}))

	feed := byAuthor.In(kvtable.K("ann"), kvtable.K("bob"))
	page, err := feed.List(n.Reader(ctx), kvtable.Query{Reverse: true, Limit: 20})
	fmt.Println(page.Items, err)
	// Output:
	// [{3 ann} {1 bob} {0 ann}] <nil>
}

// start runs a host in a temporary directory. A service gives it a permanent one.
func start(parts ...kv.Part) (n *kv.Node, stop func()) {
	dir, err := os.MkdirTemp("", "example")
	check(err)
	h, err := kvhost.Start(context.Background(), kvhost.Options{Dir: dir}, parts...)
	check(err)
	return h.Node(), func() { check(errors.Join(h.Close(), os.RemoveAll(dir))) }
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
