package kvcache_test

import (
	"context"
	"fmt"
	"log"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/kvcache"
)

func Example() {
	ctx := context.Background()
	n, err := kv.Open(ctx, kv.Options{})
	if err != nil {
		log.Fatal(err)
	}
	defer n.Close()
	database := map[string]int{"tea": 3}

	prices, err := kvcache.New(n, kvcache.Options[int]{Prefix: "price:", TTL: time.Hour, Near: 1000})
	if err != nil {
		log.Fatal(err)
	}
	defer prices.Close()
	load := func(ctx context.Context) (int, error) { return database["tea"], nil }
	fmt.Println(prices.Get(ctx, "tea", load))

	database["tea"] = 4 // first change the source, then delete
	if err := prices.Delete(ctx, "tea"); err != nil {
		log.Fatal(err)
	}
	fmt.Println(prices.Get(ctx, "tea", load))
	// Output:
	// 3 <nil>
	// 4 <nil>
}
