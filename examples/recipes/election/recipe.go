package main

import (
	"context"
	"log"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/kvlock"
)

// ttl outlasts a failover of the store. A leader that dies is replaced after so long.
const ttl = 10 * time.Second

// Task adds its writes to b. Their keys need the tag {cron}, because the lock is checked in the
// same batch. It passes token to other systems, so that they can refuse a former leader.
type Task func(ctx context.Context, token uint64, b *kv.Batch) error

// Every runs task again and again while this process leads. It returns when ctx ends or the node is
// closed. Call it in every process.
func Every(ctx context.Context, n *kv.Node, pause time.Duration, task Task) error {
	return kvlock.Lead(ctx, n, "cron", ttl, func(ctx context.Context, l *kvlock.Lock) error {
		for ctx.Err() == nil {
			var b kv.Batch
			l.Guard(&b) // a leader that was replaced writes nothing, even before it knows
			err := task(ctx, l.Token(), &b)
			if err == nil {
				_, err = n.Write(ctx, &b, kv.Once(n.NewRequestID()))
			}
			if err != nil && ctx.Err() == nil {
				log.Print("cron: ", err) // returning it would take this process out of the election
			}
			select {
			case <-time.After(pause):
			case <-ctx.Done():
			}
		}
		return ctx.Err()
	})
}
