// Jobqueue shows a queue whose jobs come back if a worker dies. The recipe is in recipe.go.
//
//	go run -C examples ./recipes/jobqueue
package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/examples/recipes/internal/demo"
)

func main() { demo.Run(show) }

func show(ctx context.Context, g *demo.Group) {
	demo.Check(Put(ctx, g.A, []byte("invoice 1")))
	slow := demo.Must(Take(ctx, g.A, 50*time.Millisecond))
	fmt.Printf("a takes %s, and hangs\n", slow.Value)

	g.StopPrimary()
	job, err := Take(ctx, g.B, time.Minute)
	for errors.Is(err, kv.ErrNotFound) {
		time.Sleep(10 * time.Millisecond)
		job, err = Take(ctx, g.B, time.Minute)
	}
	demo.Check(err)
	demo.Check(Finish(ctx, g.B, job, result(job)))
	fmt.Printf("b takes %s, and finishes it\n", job.Value)

	fmt.Println("a is too late:", errors.Is(Finish(ctx, g.A, slow, result(slow)), kv.ErrConflict))
	fmt.Printf("times booked: %s\n", demo.Must(g.A.Get(ctx, booked(job))))
}

// result counts how often a job was booked.
func result(job kv.Item) *kv.Batch {
	var b kv.Batch
	b.Add(booked(job), 1)
	return &b
}

func booked(job kv.Item) []byte { return fmt.Appendf(nil, "booked/%s/%s", job.Value, Tag(job)) }
