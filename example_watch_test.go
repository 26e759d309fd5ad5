package kv_test

import (
	"context"
	"fmt"
	"log"

	"github.com/hessonite/kv"
)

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
