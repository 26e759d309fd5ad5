package kvhost_test

import (
	"context"
	"fmt"
	"log"
	"os"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/kvhost"
	"github.com/hessonite/kv/kvqueue"
	"github.com/hessonite/kv/kvtable"
)

// A service on a single host, with a table and a job queue.
func ExampleStart() {
	type User struct{ Email, Name string }
	users := kvtable.New("users", func(u User) kvtable.Key { return kvtable.K(u.Email) })
	mails := kvqueue.New[string]("mails", kvqueue.Options{})
	sent := make(chan string, 1)
	sendMail := func(_ context.Context, _ *kv.Node, job *kvqueue.Job[string]) error {
		sent <- job.Value
		return nil
	}

	dir, err := os.MkdirTemp("", "data")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(dir)

	ctx := context.Background()
	h, err := kvhost.Start(ctx, kvhost.Options{Dir: dir}, users, kvqueue.Worker(mails, 8, sendMail))
	if err != nil {
		log.Fatal(err)
	}
	defer h.Close()

	// The record and the job are stored together, or not at all.
	err = h.Node().Transact(ctx, func(tx *kv.Tx) error {
		if err := users.Insert(tx, User{"ann@example.com", "Ann"}); err != nil {
			return err
		}
		return mails.Put(tx, "ann@example.com")
	})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("welcome,", <-sent)
	// Output: welcome, ann@example.com
}

// reporter is a background task that runs on each host.
type reporter struct{ started chan struct{} }

var _ kv.Runner = (*reporter)(nil)

func (r *reporter) Prepare(context.Context, *kv.Node) error { return nil }

func (r *reporter) Run(ctx context.Context, _ *kv.Node) error {
	fmt.Println("running")
	close(r.started)
	<-ctx.Done()
	fmt.Println("stopped")
	return nil
}

// Parts of your own: a function for each start, and a background task that Close waits for.
func ExampleStart_ownParts() {
	dir, err := os.MkdirTemp("", "data")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(dir)

	seed := kv.PartFunc(func(ctx context.Context, n *kv.Node) error {
		fmt.Println("prepared")
		return n.Set(ctx, []byte("config/version"), []byte("1")) // it does no harm twice
	})
	task := &reporter{started: make(chan struct{})}
	h, err := kvhost.Start(context.Background(), kvhost.Options{Dir: dir}, task, seed)
	if err != nil {
		log.Fatal(err)
	}
	<-task.started
	fmt.Println(h.Close())
	// Output:
	// prepared
	// running
	// stopped
	// <nil>
}
