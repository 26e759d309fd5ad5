package member

import (
	"context"
	"errors"
	"time"
)

// Roles says which hosts, by their index, do what. -1 stands for none.
type Roles struct {
	Leader int // it puts the writes in order
	Voter  int // it leads the voters; in a store with one log that is the Leader
	InSync int // how many hosts a write waits for; 0 if any majority will do
}

// Steerable is a Store whose leader can be chosen. The works with faults need that.
type Steerable interface {
	Roles() Roles
	// HandOver is called on the leader.
	HandOver(ctx context.Context, to int) error
}

// Watchable is a Store that tells what happens to its roles.
type Watchable interface {
	// Watch returns when ctx ends.
	Watch(ctx context.Context) History
}

// History is what has happened to a cluster.
type History struct {
	Failovers, HandOvers, VoterChanges, Sidelinings int

	Took, Whole time.Duration // for Whole of it, all hosts were in sync
	Events      []string      // each begins with its time
}

func (s *service) steer(o Order) (r Report, _ error) {
	store, ok := s.store.(Steerable)
	if !ok {
		return r, errors.ErrUnsupported
	}
	if o.Do == HandOver {
		ctx, cancel := context.WithTimeout(context.Background(), CallTimeout)
		defer cancel()
		if err := store.HandOver(ctx, o.To); err != nil {
			r.Error = err.Error()
		}
	}
	r.Roles = store.Roles()
	return r, nil
}

// watched runs the clients of an order, and reports what has happened meanwhile.
func (s *service) watched(o Order) (Report, error) {
	store, ok := s.store.(Watchable)
	if !ok {
		return Report{}, errors.ErrUnsupported
	}
	ctx, stop := context.WithCancel(context.Background())
	history := make(chan History)
	go func() { history <- store.Watch(ctx) }()
	r, err := s.drive(o)
	stop()
	r.History = new(<-history)
	return r, err
}
