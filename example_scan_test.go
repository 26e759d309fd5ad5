package kv_test

import (
	"context"
	"fmt"
	"log"
	"time"

	kv "github.com/hessonite/kv"
)

// openOrders opens a store with three orders of Ann, and one of Anna.
func openOrders(ctx context.Context) *kv.Node {
	n, err := kv.Open(ctx, kv.Options{})
	if err != nil {
		log.Fatal(err)
	}
	for _, key := range []string{
		"order/ann/2025-03-14", "order/ann/2025-01-20", "order/ann/2025-03-02",
		"order/anna/2025-02-11",
	} {
		if err := n.Set(ctx, []byte(key), nil); err != nil {
			log.Fatal(err)
		}
	}
	return n
}

// With Sorted, a scan yields its entries in the order of their keys.
func ExampleNode_Scan() {
	ctx := context.Background()
	n := openOrders(ctx)
	defer n.Close()

	for it, err := range n.Scan(ctx, []byte("order/ann/"), kv.Sorted()) {
		if err != nil {
			log.Fatal(err)
		}
		fmt.Printf("%s\n", it.Key)
	}
	// Output:
	// order/ann/2025-01-20
	// order/ann/2025-03-02
	// order/ann/2025-03-14
}

// The last key of a page is the cursor for the next one.
func ExampleSorted_pages() {
	ctx := context.Background()
	n := openOrders(ctx)
	defer n.Close()

	prefix := []byte("order/ann/")
	var cursor []byte
	for i := range 2 {
		fmt.Println("page", i+1)
		page := n.Scan(ctx, prefix, kv.Sorted(), kv.After(cursor), kv.Limit(2))
		for it, err := range page {
			if err != nil {
				log.Fatal(err)
			}
			fmt.Printf("%s\n", it.Key)
			cursor = it.Key
		}
	}
	// Output:
	// page 1
	// order/ann/2025-01-20
	// order/ann/2025-03-02
	// page 2
	// order/ann/2025-03-14
}

// If keys end with a time, the latest entries are the last ones, and a range of time is a range of
// keys.
func ExampleSorted_time() {
	ctx := context.Background()
	n := openOrders(ctx)
	defer n.Close()
	prefix := []byte("order/ann/")
	march := time.Date(2025, time.March, 1, 0, 0, 0, 0, time.UTC)
	april := march.AddDate(0, 1, 0)

	at := func(t time.Time) []byte { return []byte("order/ann/" + t.UTC().Format(time.DateOnly)) }
	latest := n.Scan(ctx, prefix, kv.Sorted(), kv.Reverse(), kv.Limit(2))
	inMarch := n.Scan(ctx, prefix, kv.Sorted(), kv.Between(at(march), at(april)))

	for it, err := range latest {
		fmt.Printf("latest: %s %v\n", it.Key, err)
	}
	for it, err := range inMarch {
		fmt.Printf("in March: %s %v\n", it.Key, err)
	}
	// Output:
	// latest: order/ann/2025-03-14 <nil>
	// latest: order/ann/2025-03-02 <nil>
	// in March: order/ann/2025-03-02 <nil>
	// in March: order/ann/2025-03-14 <nil>
}
