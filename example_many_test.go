package kv_test

import (
	"context"
	"fmt"
	"log"

	kv "github.com/hessonite/kv"
)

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
