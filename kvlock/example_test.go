package kvlock_test

import (
	"context"
	"fmt"
	"log"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/kvlock"
)

func ExampleAcquire() {
	ctx := context.Background()
	n, err := kv.Open(ctx, kv.Options{})
	if err != nil {
		log.Fatal(err)
	}
	defer n.Close()

	l, err := kvlock.Acquire(ctx, n, "report", 10*time.Second)
	if err != nil {
		log.Fatal(err)
	}
	defer l.Release(ctx)

	var b kv.Batch
	l.Guard(&b) // ErrConflict unless the lock is still held
	b.Set([]byte("{report}state"), []byte("sent"))
	_, err = n.Write(l.Context(), &b)

	fmt.Println(l.Token(), err)
	// Output: 1 <nil>
}

func ExampleLead() {
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	n, err := kv.Open(ctx, kv.Options{})
	if err != nil {
		log.Fatal(err)
	}
	defer n.Close()
	schedule := func(ctx context.Context, token uint64) error {
		fmt.Println("leading with token", token)
		stop() // as SIGTERM would
		<-ctx.Done()
		return nil
	}

	err = kvlock.Lead(ctx, n, "cron", 10*time.Second, func(ctx context.Context, l *kvlock.Lock) error {
		return schedule(ctx, l.Token()) // must return when ctx ends
	})

	fmt.Println(err)
	// Output:
	// leading with token 1
	// context canceled
}
