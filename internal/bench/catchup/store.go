package catchup

import (
	"context"
	"fmt"
	"time"
)

const (
	// lostWrites is how many records the old primary changes that its successor never gets.
	lostWrites = 50
	// laterWrites is how many records the successor changes before the old primary returns.
	laterWrites = 1000
	// taskTimeout bounds each wait for a state.
	taskTimeout = 20 * time.Minute
)

// Config says how to set a store up.
type Config struct {
	Data
	Dir   string   // is empty, and lies in a temporary directory of the caller
	Addrs []string // six free addresses on loopback
	// Prepared, if not empty, is a directory that keeps this library's loaded tables for later
	// runs.
	Prepared string
}

// Store is a primary with its replicas, all of which have the table.
type Store interface {
	// FullSync takes a replica's data away, and measures how it copies them again.
	FullSync(context.Context) (Cost, error)
	// Rejoin replaces the primary while it has lostWrites that nobody else has, and kills it. After
	// laterWrites it measures how the old primary returns as a replica.
	Rejoin(context.Context) (Cost, error)
	Close()
}

// Cost is what a task has taken, from the start of the replica's first process until that replica
// has all that the primary has.
type Cost struct {
	Sender, Receiver time.Duration // processor time
	// Afterwards is the receiver's further processor time, until it has built its key index.
	Afterwards time.Duration
	Wall       time.Duration
	Bytes      int64 // that the receiver has got over the network
}

// await polls until isDone returns true or an error.
func await(ctx context.Context, what string, isDone func() (bool, error)) error {
	ctx, cancel := context.WithTimeout(ctx, taskTimeout)
	defer cancel()
	for {
		done, err := isDone()
		if err != nil {
			return fmt.Errorf("wait until %s: %w", what, err)
		}
		if done {
			return nil
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("wait until %s: %w", what, ctx.Err())
		case <-time.After(50 * time.Millisecond):
		}
	}
}
