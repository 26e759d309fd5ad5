package kvqueue_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/kvhost"
	"github.com/hessonite/kv/kvqueue"
)

type Mail struct{ To string }

var mails = kvqueue.New[Mail]("mails", kvqueue.Options{Timeout: time.Minute})

// A host runs a job that was enqueued together with another write.
func Example() {
	sent := make(chan string)
	deliver := func(_ context.Context, _ *kv.Node, j *kvqueue.Job[Mail]) error {
		sent <- j.Value.To
		return nil
	}

	dir, err := os.MkdirTemp("", "example")
	check(err)
	defer os.RemoveAll(dir)
	ctx := context.Background()
	h, err := kvhost.Start(ctx, kvhost.Options{Dir: dir}, kvqueue.Worker(mails, 8, deliver))
	check(err)
	defer h.Close()
	n := h.Node()

	err = n.Transact(ctx, func(tx *kv.Tx) error {
		tx.Set([]byte("signed-up/ann"), nil)
		return mails.Put(tx, Mail{To: "ann@example.com"})
	})
	check(err)
	fmt.Println(<-sent)
	// Output: ann@example.com
}

// A job that fails is retried after its backoff.
func Example_retries() {
	flaky := kvqueue.New[Mail]("flaky", kvqueue.Options{
		Tries: 5,
		Backoff: func(attempt int) time.Duration {
			return time.Duration(attempt) * time.Millisecond
		},
	})
	sent := make(chan struct{})
	deliver := func(_ context.Context, _ *kv.Node, j *kvqueue.Job[Mail]) error {
		fmt.Println("attempt", j.Try)
		if j.Try < 3 {
			return errors.New("the provider is down")
		}
		close(sent)
		return nil
	}

	ctx := context.Background()
	n, stop := start(kvqueue.Worker(flaky, 1, deliver))
	defer stop()
	check(n.Transact(ctx, func(tx *kv.Tx) error {
		return flaky.Put(tx, Mail{To: "ann@example.com"})
	}))
	<-sent
	// Output:
	// attempt 1
	// attempt 2
	// attempt 3
}

// A permanent error makes a job a dead letter at once. This lists the dead jobs, and retries them.
func ExampleQueue_Dead() {
	deliver := func(context.Context, *kv.Node, *kvqueue.Job[Mail]) error {
		return kvqueue.Permanent(errors.New("no such mailbox"))
	}

	ctx := context.Background()
	n, stop := start(kvqueue.Worker(mails, 1, deliver))
	defer stop()
	check(n.Transact(ctx, func(tx *kv.Tx) error {
		return mails.Put(tx, Mail{To: "ann@example.com"})
	}))

	var dead []kvqueue.DeadJob[Mail]
	for range time.Tick(time.Millisecond) { // until the attempt has failed
		var err error
		dead, err = kv.Collect(mails.Dead(n.Reader(ctx), ""))
		if check(err); len(dead) > 0 {
			break
		}
	}
	for _, j := range dead {
		fmt.Println(j.Value.To, "has failed:", j.Error)
		check(n.Transact(ctx, func(tx *kv.Tx) error { return mails.Retry(tx, j.ID) }))
	}
	// Output:
	// ann@example.com has failed: no such mailbox
}

func ExampleJob_Done() {
	count := func(ctx context.Context, n *kv.Node, j *kvqueue.Job[Mail]) error {
		return n.Transact(ctx, func(tx *kv.Tx) error {
			tx.Add([]byte("mails-to/"+j.Value.To), 1) // happens exactly once
			return j.Done(tx)
		})
	}

	ctx := context.Background()
	n, stop := start(kvqueue.Worker(mails, 8, count))
	defer stop()
	check(n.Transact(ctx, func(tx *kv.Tx) error {
		return mails.Put(tx, Mail{To: "ann@example.com"})
	}))

	for e, err := range n.Follow(ctx, []byte("mails-to/")) {
		if check(err); e.Key != nil {
			fmt.Printf("%s: %s\n", e.Key, e.Value)
			break
		}
	}
	// Output:
	// mails-to/ann@example.com: 1
}

var exports = kvqueue.New[string]("exports", kvqueue.Options{PerLane: 2})

// Each tenant's jobs wait in a lane of their own, and the lanes take turns.
func ExampleLane() {
	ctx := context.Background()
	n, stop := start()
	defer stop()

	for _, tenant := range []string{"acme", "acme", "acme", "bolt"} {
		check(n.Transact(ctx, func(tx *kv.Tx) error {
			return exports.Put(tx, "invoices.csv", kvqueue.Lane(tenant))
		}))
	}
	for j, err := range exports.List(n.Reader(ctx), kvqueue.Filter{Lane: "bolt"}) {
		check(err)
		fmt.Println(j.Lane, j.Value, j.State)
	}
	// Output:
	// bolt invoices.csv waiting
}

func ExampleUnique() {
	ctx := context.Background()
	n, stop := start()
	defer stop()

	for range 2 {
		added, err := kv.TransactValue(ctx, n, func(tx *kv.Tx) (kvqueue.Added, error) {
			return mails.Add(tx, Mail{To: "ann@example.com"}, kvqueue.Unique("welcome/ann"))
		})
		check(err)
		fmt.Println("duplicate:", added.Duplicate)
	}
	// Output:
	// duplicate: false
	// duplicate: true
}

// A burst of changes to one account leaves one waiting job.
func ExampleCoalesce() {
	syncs := kvqueue.New[string]("syncs", kvqueue.Options{})

	ctx := context.Background()
	n, stop := start()
	defer stop()

	for _, account := range []string{"ann", "ann", "bob", "ann"} {
		check(n.Transact(ctx, func(tx *kv.Tx) error {
			return syncs.Put(tx, account, kvqueue.Coalesce(account))
		}))
	}
	waiting, err := kv.Collect(syncs.List(n.Reader(ctx), kvqueue.Filter{}))
	fmt.Println(len(waiting), err)
	// Output:
	// 2 <nil>
}

// This schedules a reminder, and cancels it by its ID.
func ExampleQueue_Add() {
	ctx := context.Background()
	n, stop := start()
	defer stop()

	err := n.Transact(ctx, func(tx *kv.Tx) error {
		added, err := mails.Add(tx, Mail{To: "ann@example.com"}, kvqueue.Delay(24*time.Hour))
		tx.Set([]byte("reminder/ann"), []byte(added.ID))
		return err
	})
	check(err)

	fmt.Println(n.Transact(ctx, func(tx *kv.Tx) error {
		id, err := tx.Get([]byte("reminder/ann"))
		if err != nil {
			return err
		}
		tx.Delete([]byte("reminder/ann"))
		return mails.Cancel(tx, string(id))
	}))
	// Output:
	// <nil>
}

// Two cron jobs. The queue also needs a Worker, on any host.
func ExamplePeriodic() {
	monthly := kvqueue.Schedule{Cron: "0 9 1 * *", Zone: "Europe/Berlin"}
	nightly := kvqueue.Schedule{Every: 24 * time.Hour, Offset: 3 * time.Hour} // 03:00 UTC
	parts := []kv.Part{
		kvqueue.Periodic(mails, "invoices", monthly, Mail{To: "books@example.com"}),
		kvqueue.Periodic(mails, "report", nightly, Mail{To: "boss@example.com"}),
	}

	ctx := context.Background()
	n, stop := start(parts...)
	defer stop()

	for s, err := range mails.Schedules(n.Reader(ctx)) {
		check(err)
		fmt.Println(s.Name, "runs next at", s.Period.Format("15:04"))
	}
	// Unordered output:
	// invoices runs next at 09:00
	// report runs next at 03:00
}

// The handler of an hourly schedule bills each hour once, even if periods are skipped.
func ExampleJob_since() {
	bill := func(ctx context.Context, n *kv.Node, j *kvqueue.Job[Mail]) error {
		return n.Transact(ctx, func(tx *kv.Tx) error {
			hours := j.Period.Sub(j.Since) / time.Hour // more than 1 after skipped or dead hourly runs
			tx.Add([]byte("hours-billed"), int64(hours))
			return j.Done(tx)
		})
	}
	hourly := kvqueue.Periodic(mails, "billing", kvqueue.Schedule{Every: time.Hour}, Mail{})
	_, stop := start(hourly, kvqueue.Worker(mails, 1, bill))
	defer stop()
}

// A schedule is created and removed together with its tenant.
func ExampleQueue_RepeatTx() {
	ctx := context.Background()
	n, stop := start()
	defer stop()

	signUp := func(tenant, zone string) error {
		return n.Transact(ctx, func(tx *kv.Tx) error {
			tx.Set([]byte("tenant/"+tenant), nil)
			monthly := kvqueue.Schedule{Cron: "@monthly", Zone: zone}
			return exports.RepeatTx(tx, "usage", monthly, tenant, kvqueue.Lane(tenant))
		})
	}
	leave := func(tenant string) error {
		return n.Transact(ctx, func(tx *kv.Tx) error {
			tx.Delete([]byte("tenant/" + tenant))
			return exports.StopRepeatingTx(tx, "usage", kvqueue.Lane(tenant))
		})
	}
	check(signUp("acme", "Asia/Tokyo"))
	check(signUp("bolt", "Europe/Oslo"))
	check(leave("acme"))

	for s, err := range exports.Schedules(n.Reader(ctx)) {
		check(err)
		fmt.Println(s.Lane, s.Name, s.Schedule.Zone)
	}
	// Output:
	// bolt usage Europe/Oslo
}

var receipts = kvqueue.New[Mail]("receipts", kvqueue.Options{KeepDone: 7 * 24 * time.Hour})

// With KeepDone, a finished job can still be found.
func ExampleQueue_List() {
	deliver := func(context.Context, *kv.Node, *kvqueue.Job[Mail]) error { return nil }

	ctx := context.Background()
	n, stop := start(kvqueue.Worker(receipts, 1, deliver))
	defer stop()
	check(n.Transact(ctx, func(tx *kv.Tx) error {
		return receipts.Put(tx, Mail{To: "ann@example.com"})
	}))

	for range time.Tick(time.Millisecond) {
		done, err := kv.Collect(receipts.List(n.Reader(ctx), kvqueue.Filter{State: kvqueue.Done}))
		if check(err); len(done) > 0 {
			fmt.Println("the mail to", done[0].Value.To, "is", done[0].State)
			break
		}
	}
	// Output:
	// the mail to ann@example.com is done
}

// A program without kvhost calls Work itself.
func ExampleQueue_Work() {
	ctx := context.Background()
	n, err := kv.Open(ctx, kv.Options{})
	check(err)
	defer n.Close()
	sent := make(chan string, 1)
	send := func(_ context.Context, _ string, m Mail) error { sent <- m.To; return nil }

	n.Go(func(ctx context.Context) { // ctx ends when the node or its host closes
		_ = mails.Work(ctx, n, 8, func(ctx context.Context, j *kvqueue.Job[Mail]) error {
			return send(ctx, j.ID, j.Value)
		})
	})
	check(n.Transact(ctx, func(tx *kv.Tx) error {
		return mails.Put(tx, Mail{To: "ann@example.com"})
	}))
	fmt.Println(<-sent)
	// Output: ann@example.com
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
