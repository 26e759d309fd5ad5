package kv_test

import (
	"context"
	"fmt"
	"log"

	kv "github.com/hessonite/kv"
)

// Cached pages make room for each other. The entry without the mark stays.
func ExampleEvictable() {
	ctx := context.Background()
	n, err := kv.Open(ctx, kv.Options{MaxMemory: 4 << 20})
	if err != nil {
		log.Fatal(err)
	}
	defer n.Close()
	if err := n.Set(ctx, []byte("motto"), []byte("still here")); err != nil {
		log.Fatal(err)
	}
	page := make([]byte, 64<<10)
	for i := range 100 {
		key := fmt.Appendf(nil, "page:%d", i)
		err = n.Set(ctx, key, page, kv.Evictable())
		if err != nil {
			log.Fatal(err)
		}
	}
	motto, err := n.Get(ctx, []byte("motto"))
	fmt.Println(string(motto), err, n.Status().Evicted > 0)
	// Output: still here <nil> true
}
