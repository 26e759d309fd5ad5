package kvqueue_test

import (
	"context"
	"fmt"
	"log"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/kvqueue"
)

type Mail struct{ To string }

var mails = kvqueue.New[Mail]("mails", kvqueue.Options{Timeout: time.Minute})

func Example() {
	ctx := context.Background()
	n, err := kv.Open(ctx, kv.Options{})
	if err != nil {
		log.Fatal(err)
	}
	defer n.Close()
	sent := make(chan string, 1)
	send := func(_ context.Context, _ string, m Mail) error { sent <- m.To; return nil }

	err = n.Transact(ctx, func(tx *kv.Tx) error {
		tx.Set([]byte("signed-up/ann"), nil)
		return mails.Put(tx, Mail{To: "ann@example.com"})
	})
	if err != nil {
		log.Fatal(err)
	}

	n.Go(func(ctx context.Context) { // ctx ends when the node or its host closes
		_ = mails.Work(ctx, n, 8, func(ctx context.Context, j *kvqueue.Job[Mail]) error {
			return send(ctx, j.ID, j.Value)
		})
	})
	fmt.Println(<-sent)
	// Output: ann@example.com
}

func ExampleJob_Done() {
	var n *kv.Node
	count := func(ctx context.Context, j *kvqueue.Job[Mail]) error {
		return n.Transact(ctx, func(tx *kv.Tx) error {
			tx.Add([]byte("mails-to/"+j.Value.To), 1) // happens exactly once
			return j.Done(tx)
		})
	}
	_ = mails.Work(context.Background(), n, 8, count)
}

var exports = kvqueue.New[string]("exports", kvqueue.Options{PerLane: 2})

func ExampleLane() {
	var n *kv.Node
	tenant := "acme"
	_ = n.Transact(context.Background(), func(tx *kv.Tx) error {
		return exports.Put(tx, "invoices.csv", kvqueue.Lane(tenant))
	})
}

func ExampleQueue_Add() {
	var n *kv.Node
	ctx := context.Background()
	err := n.Transact(ctx, func(tx *kv.Tx) error {
		added, err := mails.Add(tx, Mail{To: "ann@example.com"}, kvqueue.Delay(24*time.Hour))
		tx.Set([]byte("reminder/ann"), []byte(added.ID))
		return err
	})
	fmt.Println(err)
}

func ExampleQueue_Repeat() {
	var n *kv.Node
	ctx := context.Background()
	nightly := kvqueue.Schedule{Every: 24 * time.Hour, Offset: 3 * time.Hour} // 03:00 UTC
	err := mails.Repeat(ctx, n, "report", nightly, Mail{To: "boss@example.com"})
	fmt.Println(err)
}

func ExampleSchedule() {
	var n *kv.Node
	ctx := context.Background()
	monthly := kvqueue.Schedule{Cron: "0 9 1 * *", Zone: "Europe/Berlin"}
	err := mails.Repeat(ctx, n, "invoices", monthly, Mail{To: "books@example.com"})
	fmt.Println(err)
}

func ExampleQueue_RepeatTx() {
	var n *kv.Node
	signUp := func(ctx context.Context, tenant, zone string) error {
		return n.Transact(ctx, func(tx *kv.Tx) error {
			tx.Set([]byte("tenant/"+tenant), nil)
			monthly := kvqueue.Schedule{Cron: "@monthly", Zone: zone}
			return exports.RepeatTx(tx, "usage", monthly, tenant, kvqueue.Lane(tenant))
		})
	}
	leave := func(ctx context.Context, tenant string) error {
		return n.Transact(ctx, func(tx *kv.Tx) error {
			tx.Delete([]byte("tenant/" + tenant))
			return exports.StopRepeatingTx(tx, "usage", kvqueue.Lane(tenant))
		})
	}
	fmt.Println(signUp(context.Background(), "acme", "Asia/Tokyo"))
	fmt.Println(leave(context.Background(), "acme"))
}

var receipts = kvqueue.New[Mail]("receipts", kvqueue.Options{KeepDone: 7 * 24 * time.Hour})

func ExampleQueue_List() {
	var n *kv.Node
	done := kvqueue.Filter{State: kvqueue.Done}
	for j, err := range receipts.List(n.Reader(context.Background()), done) {
		if err != nil {
			log.Fatal(err)
		}
		fmt.Println("the mail to", j.Value.To, "went out at", j.Finished)
	}
}

func ExampleQueue_Dead() {
	var n *kv.Node
	ctx := context.Background()
	for j, err := range mails.Dead(n.Reader(ctx), "") {
		if err == nil {
			log.Printf("trying %s again, which has failed with %q", j.ID, j.Error)
			err = n.Transact(ctx, func(tx *kv.Tx) error { return mails.Retry(tx, j.ID) })
		}
		if err != nil {
			log.Fatal(err)
		}
	}
}
