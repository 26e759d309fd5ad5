package kvqueue

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/rawqueue"
)

// mirror is what a consumer knows of the queue. Only the consumer's loop uses it. It may be behind
// the store, so every write that follows from it is a transaction that looks again.
type mirror struct {
	head
	turns     head
	bells     bells
	members   []string             // the places of the leases, sorted
	running   map[string]time.Time // the tokens of all consumers, and when each was first seen
	cancelled map[string]bool      // tokens
	paused    bool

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
	m := &mirror{running: map[string]time.Time{}, cancelled: map[string]bool{},
		bells:  bells{byPlace: map[string]*bell{}, turns: map[string]string{}},
		events: make(chan kv.Event, headSize)}
	for _, kind := range append(rawqueue.Filter{State: rawqueue.IsRunning}.Kinds(),
		rawqueue.Consumers, rawqueue.Cancelled, rawqueue.Paused, rawqueue.Bells) {
		places, err := c.places(ctx, kind)
		if err != nil {
			return nil, err
		}
		for _, place := range places {
			m.apply(place, false)
		}
	}
	ctx, cancel := context.WithCancel(ctx)
	var watcher sync.WaitGroup
	m.stop = func() { cancel(); watcher.Wait() }
	watcher.Go(func() {
		defer close(m.events)
		for e, err := range c.node.Watch(ctx, c.store.Key(rawqueue.Watched), from, kv.AllGroups(),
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

// fill loads what lies behind the horizon of a head, if it needs more.
func (c *consumer) fill(ctx context.Context, h *head, kinds ...string) error {
	if !h.needsMore() {
		return nil
	}
	var all []string
	for _, kind := range kinds {
		places, err := c.places(ctx, kind, kv.After(c.store.Key(kind+h.horizon)),
			kv.Limit(headSize))
		if err != nil {
			return err
		}
		all = append(all, places...)
	}
	h.load(all)
	return nil
}

// places returns the places that begin with kind, sorted.
func (c *consumer) places(
	ctx context.Context, kind string, opts ...kv.ScanOption,
) (places []string, _ error) {
	for it, err := range c.node.Reader(ctx, kv.Linearizable()).Scan(c.store.Key(kind),
		append(opts, kv.KeysOnly())...) {
		if err != nil {
			return nil, err
		}
		places = append(places, c.store.Place(it.Key))
	}
	return places, nil
}

// apply notes a change at a place.
func (m *mirror) apply(place string, deleted bool) {
	switch state := rawqueue.StateOf(place); {
	case state == rawqueue.IsWaiting && deleted:
		m.remove(place)
	case state == rawqueue.IsWaiting:
		m.add(place)
	case state == rawqueue.IsRunning && deleted:
		delete(m.running, place)
	case state == rawqueue.IsRunning:
		m.running[place] = time.Now()
	case strings.HasPrefix(place, rawqueue.Turns) && deleted:
		m.turns.remove(place)
		m.bells.noteTurn(place, true)
	case strings.HasPrefix(place, rawqueue.Turns):
		m.turns.add(place)
		m.bells.noteTurn(place, false)
	case strings.HasPrefix(place, rawqueue.Bells) && deleted:
		m.bells.remove(place)
	case strings.HasPrefix(place, rawqueue.Bells):
		m.bells.add(place)
	case place == rawqueue.Paused:
		m.paused = !deleted
	case strings.HasPrefix(place, rawqueue.Cancelled) && deleted:
		delete(m.cancelled, place[len(rawqueue.Cancelled):])
	case strings.HasPrefix(place, rawqueue.Cancelled):
		m.cancelled[place[len(rawqueue.Cancelled):]] = true
	case strings.HasPrefix(place, rawqueue.Consumers):
		if i, found := slices.BinarySearch(m.members, place); found && deleted {
			m.members = slices.Delete(m.members, i, i+1)
		} else if !found && !deleted {
			m.members = slices.Insert(m.members, i, place)
		}
	}
}

// shareOf returns the place of a session, whose own key the watch may not have shown yet.
func (m *mirror) shareOf(id string, workers int) share {
	i, found := slices.BinarySearch(m.members, rawqueue.Consumers+id)
	if !found {
		return share{i, len(m.members) + 1, workers}
	}
	return share{i, len(m.members), workers}
}

// strays returns the running jobs that nobody seems to work on, and that were seen a while ago.
// The lease of their session is over. Or they are of this session, which does not hold them: a
// claim has committed although its answer was lost.
func (m *mirror) strays(self string, ago time.Duration, held func(token string) bool) []string {
	before := time.Now().Add(-ago)
	return slices.DeleteFunc(slices.Collect(maps.Keys(m.running)), func(token string) bool {
		id := rawqueue.ClaimOf(token).Consumer
		_, alive := slices.BinarySearch(m.members, rawqueue.Consumers+id)
		return held(token) || alive && id != self || !m.running[token].Before(before)
	})
}
