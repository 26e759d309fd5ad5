package kvqueue

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hessonite/kv"
)

// mirror is what a consumer knows of the queue. Only the consumer's loop uses it. It may be behind
// the store, so every write that follows from it is a transaction that looks again.
type mirror struct {
	head
	members []string             // the sessions that have a lease, sorted
	running map[string]time.Time // the tokens of all consumers, and when each was first seen

	events chan kv.Event // closed when the watch has ended; err then says why
	err    error
	stop   func() // ends the watch, and waits for it
}

// openMirror reads the queue, and begins to watch it. The watch begins before the scans, and the
// loop applies its events after them, so no change is missed.
func (c *consumer) openMirror(ctx context.Context) (*mirror, error) {
	from, err := c.node.Position(ctx, kv.AllGroups())
	if err != nil {
		return nil, err
	}
	m := &mirror{running: map[string]time.Time{}, events: make(chan kv.Event, headSize)}
	if m.members, err = c.names(ctx, consumers); err != nil {
		return nil, err
	}
	tokens, err := c.names(ctx, running)
	if err != nil {
		return nil, err
	}
	for _, token := range tokens {
		m.running[token] = time.Now()
	}
	ctx, cancel := context.WithCancel(ctx)
	var watcher sync.WaitGroup
	m.stop = func() { cancel(); watcher.Wait() }
	watcher.Go(func() {
		defer close(m.events)
		for e, err := range c.node.Watch(ctx, c.keys.key(watched, ""), from, kv.AllGroups(),
			kv.KeysOnly()) {
			if m.err = err; err != nil {
				return
			}
			select {
			case m.events <- e:
			case <-ctx.Done():
			}
		}
	})
	return m, nil
}

// names returns what follows the kind in the keys of that kind, sorted.
func (c *consumer) names(
	ctx context.Context, kind string, opts ...kv.ScanOption,
) (names []string, _ error) {
	base := c.keys.key(kind, "")
	for it, err := range c.node.Reader(ctx, kv.Linearizable()).Scan(base,
		append(opts, kv.KeysOnly())...) {
		if err != nil {
			return nil, err
		}
		names = append(names, string(it.Key[len(base):]))
	}
	return names, nil
}

// apply notes a change of a key, which is given without the queue's prefix.
func (m *mirror) apply(key string, deleted bool) {
	if name, is := strings.CutPrefix(key, waiting); is && deleted {
		m.remove(name)
	} else if is {
		m.add(name)
	} else if token, is := strings.CutPrefix(key, running); is && deleted {
		delete(m.running, token)
	} else if is {
		m.running[token] = time.Now()
	} else if id, is := strings.CutPrefix(key, consumers); is {
		if i, found := slices.BinarySearch(m.members, id); found && deleted {
			m.members = slices.Delete(m.members, i, i+1)
		} else if !found && !deleted {
			m.members = slices.Insert(m.members, i, id)
		}
	}
}

// shareOf returns the place of a session, whose own key the watch may not have shown yet.
func (m *mirror) shareOf(id string, workers int) share {
	i, found := slices.BinarySearch(m.members, id)
	if !found {
		return share{i, len(m.members) + 1, workers}
	}
	return share{i, len(m.members), workers}
}

// strays returns the running jobs that nobody seems to work on, and that were seen before a time.
// The lease of their session is over. Or they are of this session, which does not hold them: a
// claim has committed although its answer was lost.
func (m *mirror) strays(self string, before time.Time, held func(token string) bool) []string {
	return slices.DeleteFunc(slices.Collect(maps.Keys(m.running)), func(token string) bool {
		id := consumerOf(token)
		_, alive := slices.BinarySearch(m.members, id)
		return held(token) || alive && id != self || !m.running[token].Before(before)
	})
}
