// Election shows a task that only one process runs at a time. The recipe is in recipe.go.
//
//	go run -C examples ./recipes/election
package main

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/examples/recipes/internal/demo"
)

func main() { demo.Run(show) }

func show(ctx context.Context, g *demo.Group) {
	leads := make(chan string)
	stopA := stand(ctx, g.A, "a", leads)
	fmt.Println(<-leads, "leads")
	stopB := stand(ctx, g.B, "b", leads)
	defer stopB()

	g.StopPrimary()
	<-leads // the write of this round waits for the next primary
	fmt.Println(<-leads, "still leads")

	stopA()
	fmt.Println("a has stopped, and", <-leads, "leads")
}

// stand starts a candidate. While it leads, it sends its name in each round.
func stand(ctx context.Context, n *kv.Node, name string, leads chan<- string) (stop func()) {
	task := func(ctx context.Context, _ uint64, b *kv.Batch) error {
		b.Add([]byte("{cron}rounds"), 1)
		select {
		case leads <- name:
		case <-ctx.Done():
		}
		return ctx.Err()
	}
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() {
		if err := Every(ctx, n, 10*time.Millisecond, task); !errors.Is(err, context.Canceled) {
			demo.Check(err)
		}
	})
	return func() {
		cancel()
		running.Wait()
	}
}
