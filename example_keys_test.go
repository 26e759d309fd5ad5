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
	const size = 2
	var cursor []byte
	for {
		got := 0
		for it, err := range n.Scan(ctx, prefix, kv.Sorted(), kv.After(cursor), kv.Limit(size)) {
			if err != nil {
				log.Fatal(err)
			}
			fmt.Printf("%s\n", it.Key)
			cursor, got = it.Key, got+1
		}
		if got < size {
			break // a short or empty page is the last one
		}
		fmt.Println("next page")
	}
	// Output:
	// order/ann/2025-01-20
	// order/ann/2025-03-02
	// next page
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

func ExampleNode_GetMany() {
	ctx := context.Background()
	n, err := kv.Open(ctx, kv.Options{})
	if err != nil {
		log.Fatal(err)
	}
	defer n.Close()
	_ = n.Set(ctx, []byte("user:1"), []byte("Ada"))

	items, err := n.GetMany(ctx, [][]byte{[]byte("user:1"), []byte("user:2")})
	if err != nil {
		log.Fatal(err)
	}
	for _, it := range items {
		fmt.Printf("%s %v %q\n", it.Key, it.Exists(), it.Value)
	}
	// Output:
	// user:1 true "Ada"
	// user:2 false ""
}

// Money moves between two accounts, whichever groups hold them. The second transfer finds too
// little, and writes nothing.
func ExampleNode_Transact() {
	ctx := context.Background()
	n, err := kv.Open(ctx, kv.Options{})
	if err != nil {
		log.Fatal(err)
	}
	defer n.Close()
	ann, bob := []byte("balance/ann"), []byte("balance/bob")
	_ = n.Set(ctx, ann, []byte("10"))
	errTooLittle := errors.New("too little money")

	for range 2 {
		err := n.Transact(ctx, func(tx *kv.Tx) error {
			value, err := tx.Get(ann)
			if err != nil {
				return err
			}
			if has, _ := strconv.Atoi(string(value)); has < 7 {
				return errTooLittle // nothing is written
			}
			tx.Add(ann, -7)
			tx.Add(bob, 7)
			return nil
		})
		left, _ := n.Get(ctx, ann)
		got, _ := n.Get(ctx, bob)
		fmt.Printf("ann %s, bob %s: %v\n", left, got, err)
	}
	// Output:
	// ann 3, bob 7: <nil>
	// ann 3, bob 7: too little money
}

// A report adds up the balances of one moment, whatever is written meanwhile.
func ExampleNode_Snapshot() {
	ctx := context.Background()
	n, err := kv.Open(ctx, kv.Options{})
	if err != nil {
		log.Fatal(err)
	}
	defer n.Close()
	_ = n.Set(ctx, []byte("balance/ann"), []byte("10"))
	err = n.Transact(ctx, func(tx *kv.Tx) error { // all or nothing; tx can read and scan too
		tx.Add([]byte("balance/ann"), -7)
		tx.Add([]byte("balance/bob"), 7)
		return nil
	})
	if err != nil {
		log.Fatal(err)
	}

	sum := 0
	err = n.Snapshot(ctx, []byte("balance/"), func(tx *kv.ReadTx) error {
		for it, err := range tx.Scan([]byte("balance/")) {
			if err != nil {
				return err
			}
			has, _ := strconv.Atoi(string(it.Value))
			sum += has
		}
		return nil
	})
	fmt.Println(sum, err)
	// Output: 10 <nil>
}

func ExampleNode_DeletePrefix() {
	ctx := context.Background()
	n, err := kv.Open(ctx, kv.Options{})
	if err != nil {
		log.Fatal(err)
	}
	defer n.Close()
	for _, year := range []string{"2023", "2024", "2025"} {
		_ = n.Set(ctx, []byte("log/"+year), nil)
	}

	gone, err := n.DeletePrefix(ctx, []byte("log/"), kv.Between(nil, []byte("log/2025")))
	if err != nil {
		log.Fatal(err)
	}
	left, err := n.Count(ctx, []byte("log/"))
	fmt.Println(gone, left, err)
	// Output: 2 1 <nil>
}

// apply keeps a copy up to date with the events of Follow.
func apply(cache map[string]string, e kv.Event) {
	switch {
	case e.Reset:
		clear(cache)
	case e.Deleted:
		delete(cache, string(e.Key))
	case e.Key != nil:
		cache[string(e.Key)] = string(e.Value)
	}
}

// A copy of all keys with a prefix.
func ExampleNode_Follow() {
	ctx := context.Background()
	n, err := kv.Open(ctx, kv.Options{})
	if err != nil {
		log.Fatal(err)
	}
	defer n.Close()
	if err := n.Set(ctx, []byte("stock:tea"), []byte("12")); err != nil {
		log.Fatal(err)
	}

	cache := map[string]string{}
	for e, err := range n.Follow(ctx, []byte("stock:")) {
		if err != nil {
			log.Fatal(err)
		}
		if apply(cache, e); e.Complete {
			break // or go on, and the copy follows every change
		}
	}
	fmt.Println(cache)
	// Output: map[stock:tea:12]
}

// A watch yields what has changed since a position, however much later it begins.
func ExampleNode_Watch() {
	ctx := context.Background()
	n, err := kv.Open(ctx, kv.Options{})
	if err != nil {
		log.Fatal(err)
	}
	defer n.Close()
	position, err := n.Position(ctx)
	if err != nil {
		log.Fatal(err)
	}
	if err := n.Set(ctx, []byte("stock:tea"), []byte("12")); err != nil {
		log.Fatal(err)
	}

	for e, err := range n.Watch(ctx, []byte("stock:"), position) {
		if err != nil {
			log.Fatal(err)
		}
		fmt.Printf("%s = %s\n", e.Key, e.Value) // store e.Position() to go on here after a restart
		break
	}
	// Output: stock:tea = 12
}
