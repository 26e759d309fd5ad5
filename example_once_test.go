package kv_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"strconv"
	"time"

	"github.com/hessonite/kv"
)

// A counter whose window ends a minute after its first count.
func ExampleNode_Add() {
	ctx := context.Background()
	n, err := kv.Open(ctx, kv.Options{})
	if err != nil {
		log.Fatal(err)
	}
	defer n.Close()
	for range 2 {
		visits, err := n.Add(ctx, []byte("visits:ann"), 1, kv.TTL(time.Minute))
		fmt.Println(visits, err)
	}
	// Output:
	// 1 <nil>
	// 2 <nil>
}

// The last ticket is sold once.
func ExampleNode_Update() {
	ctx := context.Background()
	n, err := kv.Open(ctx, kv.Options{})
	if err != nil {
		log.Fatal(err)
	}
	defer n.Close()
	_ = n.Set(ctx, []byte("{show}left"), []byte("1"))
	errSoldOut := errors.New("sold out")
	for _, buyer := range []string{"ann", "bob"} {
		_, err := n.Update(ctx, []byte("{show}left"), func(old kv.Item, b *kv.Batch) error {
			if left, _ := strconv.Atoi(string(old.Value)); left == 0 {
				return errSoldOut
			}
			b.Add(old.Key, -1)
			b.Set([]byte("{show}ticket:"+buyer), nil)
			return nil
		})
		fmt.Println(buyer, err)
	}
	// Output:
	// ann <nil>
	// bob sold out
}

// A write that is sent twice under one ID happens once.
func ExampleOnce() {
	ctx := context.Background()
	n, err := kv.Open(ctx, kv.Options{})
	if err != nil {
		log.Fatal(err)
	}
	defer n.Close()
	id := kv.NewRequestID() // before the first try
	balance, err := n.Add(ctx, []byte("balance"), 10, kv.Once(id))
	fmt.Println(balance, err)
	fmt.Println(n.Add(ctx, []byte("balance"), 10, kv.Once(id)))
	// Output:
	// 10 <nil>
	// 10 <nil>
}

// A session lasts for as long as it is used.
func ExampleNode_Touch() {
	ctx := context.Background()
	n, err := kv.Open(ctx, kv.Options{})
	if err != nil {
		log.Fatal(err)
	}
	defer n.Close()
	session := []byte("session:1")
	_ = n.Set(ctx, session, []byte("ann"), kv.TTL(time.Minute))
	it, err := n.Touch(ctx, session, time.Hour)
	fmt.Printf("%s %v %v\n", it.Value, time.Until(it.ExpiresAt) > time.Minute, err)
	// Output: ann true <nil>
}
