package periodic

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/hook"
)

const (
	// listPrefix is followed by a program. No queue can have that name.
	listPrefix = "kvqueue/@"
	// dropsPerStep is how many schedules one transaction drops.
	dropsPerStep = 100
	// retryPause lies between two tries while the store is away.
	retryPause = 250 * time.Millisecond
	// takeBackTimeout bounds how long a start that has failed goes on to write.
	takeBackTimeout = 5 * time.Second
)

// Start has the schedules that one start of a program declares. It is safe for concurrent use.
type Start struct {
	node    *kv.Node
	program string

	mu        sync.Mutex
	schedules map[string]schedule // by the key of the declaration
	ended     bool
}

// schedule is one that a start declares.
type schedule struct {
	keep  func(context.Context)
	since time.Time // of its declaration
	// before is what TakeBack restores. It is nil unless the start has changed the declaration.
	before *Declaration
}

type contextKey struct{}

// Begin returns a Start without schedules, and a context in which Join finds it.
func Begin(ctx context.Context, n *kv.Node, program string) (context.Context, *Start) {
	s := &Start{node: n, program: program, schedules: map[string]schedule{}}
	return context.WithValue(ctx, contextKey{}, s), s
}

// Join adds a schedule to the start that is under way on a node, and returns that. It returns nil if
// ctx belongs to none. Once the start is accepted, keep runs until the node closes.
func Join(ctx context.Context, n *kv.Node, key []byte, keep func(context.Context)) *Start {
	s, _ := ctx.Value(contextKey{}).(*Start)
	if s == nil || s.node != n {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ended {
		return nil
	}
	joined := s.schedules[string(key)]
	joined.keep = keep
	s.schedules[string(key)] = joined
	return s
}

// Declare makes the program the owner of a schedule that has joined, in the transaction that stores
// the schedule. isNew says that this begins it. Usually there is nothing to write.
func (s *Start) Declare(tx *kv.Tx, key []byte, isNew bool) error {
	before, err := Read(tx, key)
	if err != nil {
		return err
	}
	if before.Program == s.program && !before.IsDropped() && !isNew {
		s.note(key, before.Since, nil)
		return nil
	}
	list, err := s.readList(tx)
	if err != nil {
		return err
	}
	if !slices.Contains(list, string(key)) {
		s.writeList(tx, append(list, string(key)))
	}
	d := Declaration{Program: s.program, Since: before.Since}
	if isNew || before.IsRollback(tx.Now()) {
		d.Since = tx.Now().UTC()
	}
	d.Write(tx, key)
	if isNew { // the release before lacks it
		before = d
		before.drop(tx.Now())
	}
	s.note(key, d.Since, &before)
	return nil
}

func (s *Start) note(key []byte, since time.Time, before *Declaration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	noted := s.schedules[string(key)]
	noted.since = since
	if before != nil { // else the transaction may be the repetition of one that has committed
		noted.before = before
	}
	s.schedules[string(key)] = noted
}

// end returns the schedules, and reports whether this is its first call.
func (s *Start) end() (map[string]schedule, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	isFirst := !s.ended
	s.ended = true
	return maps.Clone(s.schedules), isFirst
}

// Accept drops the schedules that the program has stored and the start lacks. It waits for the store
// until ctx ends. After any other error the program must serve all the same, so it only logs that.
func (s *Start) Accept(ctx context.Context) {
	declared, _ := s.end()
	for _, d := range declared {
		s.node.Go(d.keep)
	}
	for {
		err := s.dropAllBut(ctx, declared)
		if err == nil || ctx.Err() != nil || errors.Is(err, kv.ErrClosed) {
			return
		}
		passes := kv.Retryable(err) || errors.Is(err, kv.ErrUnconfirmed) ||
			errors.Is(err, kv.ErrConflict)
		if !passes {
			hook.NodeOf(s.node).Logger().Warn(
				"schedules that the program no longer declares may go on", "error", err)
			return
		}
		select {
		case <-time.After(retryPause):
		case <-ctx.Done():
		}
	}
}

func (s *Start) dropAllBut(ctx context.Context, declared map[string]schedule) error {
	list, err := s.readList(s.node.Reader(ctx, kv.Linearizable()))
	if err != nil {
		return err
	}
	lacking := slices.DeleteFunc(list, func(key string) bool {
		_, isDeclared := declared[key]
		return isDeclared
	})
	newest := map[string]time.Time{} // by the queue
	for key, d := range declared {
		if d.since.After(newest[queueOf(key)]) {
			newest[queueOf(key)] = d.since
		}
	}
	for keys := range slices.Chunk(lacking, dropsPerStep) {
		err := s.node.Transact(ctx, func(tx *kv.Tx) error { return s.drop(tx, keys, newest) })
		if err != nil {
			return err
		}
	}
	return nil
}

// drop takes some schedules off the list, and drops those that are still the program's. newest is
// when each queue has got the newest of the start's schedules.
func (s *Start) drop(tx *kv.Tx, keys []string, newest map[string]time.Time) error {
	list, err := s.readList(tx)
	if err != nil {
		return err
	}
	s.writeList(tx, slices.DeleteFunc(list, func(key string) bool {
		return slices.Contains(keys, key)
	}))
	for _, key := range keys {
		d, err := Read(tx, []byte(key))
		if err != nil {
			return err
		}
		if d.Program != s.program || d.IsDropped() {
			continue
		}
		d.drop(tx.Now())
		other := newest[queueOf(key)]
		d.Replaced = other.After(d.Since) && tx.Now().Sub(other) < restartTime
		d.Write(tx, []byte(key))
	}
	return nil
}

// queueOf returns the name of the queue in the key of a declaration.
func queueOf(key string) string {
	_, rest, _ := strings.Cut(key, "/")
	name, _, _ := strings.Cut(rest, "/")
	return name
}

// TakeBack undoes the declarations of a start that has failed. Otherwise its new schedules would run
// beside those of the release before, which goes on. After Accept it does nothing, so it can be
// deferred.
func (s *Start) TakeBack(ctx context.Context) {
	declared, isFirst := s.end()
	if !isFirst {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), takeBackTimeout)
	defer cancel()
	for key, d := range declared {
		if d.before == nil {
			continue
		}
		err := s.node.Transact(ctx, func(tx *kv.Tx) error {
			if d.before.Program == "" {
				tx.Delete([]byte(key))
			} else {
				d.before.Write(tx, []byte(key))
			}
			return nil
		})
		if err != nil {
			hook.NodeOf(s.node).Logger().Warn(
				"the schedules of a failed start go on until the next start", "error", err)
			return
		}
	}
}

// readList returns the keys of the declarations that the program has stored, and not dropped since.
func (s *Start) readList(r kv.Reader) ([]string, error) {
	stored, err := r.Get([]byte(listPrefix + s.program))
	if err != nil && !errors.Is(err, kv.ErrNotFound) {
		return nil, err
	}
	var list []string
	if json.Unmarshal(stored, &list) != nil {
		return nil, nil // it is missing or damaged, and no schedule is dropped
	}
	return list, nil
}

func (s *Start) writeList(tx *kv.Tx, list []string) {
	key := []byte(listPrefix + s.program)
	if len(list) == 0 {
		tx.Delete(key)
		return
	}
	stored, _ := json.Marshal(list) // it has only texts
	tx.Set(key, stored, kv.Reserved())
}
