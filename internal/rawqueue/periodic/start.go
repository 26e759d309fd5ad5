package periodic

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/hessonite/kv"
)

// retryPause lies between two attempts while the store is away.
const retryPause = 250 * time.Millisecond

// Schedule is one that a process declares.
type Schedule interface {
	// Key returns the key of the schedule's declaration.
	Key() string
	// Store stores the schedule. declared has the keys of all schedules of the process.
	Store(ctx context.Context, declared map[string]bool) error
	// Keep vouches for the schedule until ctx ends.
	Keep(ctx context.Context)
}

// Start collects the schedules of a process while its parts are prepared. It stores none before all
// are known, so a start that fails changes nothing. It is safe for concurrent use.
type Start struct {
	node *kv.Node

	mu         sync.Mutex
	schedules  []Schedule
	isAccepted bool
}

type contextKey struct{}

// Begin returns a Start without schedules, and a context in which Join finds it.
func Begin(ctx context.Context, n *kv.Node) (context.Context, *Start) {
	s := &Start{node: n}
	return context.WithValue(ctx, contextKey{}, s), s
}

// Join adds a schedule to the start that is under way on a node, in place of any with the same key.
// It reports false if ctx belongs to no such start.
func Join(ctx context.Context, n *kv.Node, schedule Schedule) bool {
	s, _ := ctx.Value(contextKey{}).(*Start)
	if s == nil || s.node != n {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.isAccepted {
		return false
	}
	key := schedule.Key()
	hasKey := func(other Schedule) bool { return other.Key() == key }
	s.schedules = append(slices.DeleteFunc(s.schedules, hasKey), schedule)
	return true
}

// Accept stores the schedules, and lets them run until the node closes. It waits for the store
// until ctx ends.
func (s *Start) Accept(ctx context.Context) error {
	s.mu.Lock()
	s.isAccepted = true
	schedules := s.schedules
	s.mu.Unlock()

	declared := map[string]bool{}
	for _, schedule := range schedules {
		declared[schedule.Key()] = true
	}
	for _, schedule := range schedules {
		err := store(ctx, schedule, declared)
		if err != nil {
			return err
		}
	}
	for _, schedule := range schedules {
		s.node.Go(schedule.Keep)
	}
	return nil
}

func store(ctx context.Context, schedule Schedule, declared map[string]bool) error {
	for {
		err := schedule.Store(ctx, declared)
		passes := kv.Retryable(err) || errors.Is(err, kv.ErrUnconfirmed) ||
			errors.Is(err, kv.ErrConflict)
		if !passes {
			return err
		}
		select {
		case <-time.After(retryPause):
		case <-ctx.Done():
			return err
		}
	}
}
