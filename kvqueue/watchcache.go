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

// watchCache is what a consumer knows of the queue. Only the consumer's loop uses it. It may be
// behind the store, so every write that follows from it is a transaction that looks again.
type watchCache struct {
	head
	entries    head
	readyFlags readyFlags
	members    []string                 // the queue keys of the leases, sorted
	running    map[string]time.Duration // the tokens of all consumers, and the age when each appeared
	cancelled  map[string]bool          // tokens
	age        func() time.Duration     // of the consumer
	paused     bool

	events chan kv.Event // closed when the watch has ended; err then says why
	err    error
	stop   func() // ends the watch, and waits for it
}

// openCache reads the queue, and begins to watch it. The watch begins before the scans, and the
// loop applies its events after them, so no change is missed.
func (c *consumer) openCache(ctx context.Context) (*watchCache, error) {
	from, err := c.node.Position(ctx, kv.AllGroups())
	if err != nil {
		return nil, err
	}
	m := &watchCache{age: c.age, running: map[string]time.Duration{}, cancelled: map[string]bool{},
		readyFlags: readyFlags{byKey: map[string]*readyFlag{}, entries: map[string]string{}},
		events:     make(chan kv.Event, headSize)}
	for _, kind := range append(rawqueue.Filter{State: rawqueue.IsRunning}.Kinds(),
		rawqueue.Consumers, rawqueue.Cancelled, rawqueue.Paused, rawqueue.ReadyFlags) {
		qkeys, err := c.queueKeys(ctx, kind)
		if err != nil {
			return nil, err
		}
		for _, qkey := range qkeys {
			m.apply(qkey, false)
		}
	}
	ctx, cancel := context.WithCancel(ctx)
	var watcher sync.WaitGroup
	m.stop = func() { cancel(); watcher.Wait() }
	watcher.Go(func() {
		defer close(m.events)
		for e, err := range c.node.Watch(ctx, c.store.Key(rawqueue.Watched), from, kv.AllGroups(),
			kv.KeysOnly()) {
			m.err = err
			if err != nil {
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
		qkeys, err := c.queueKeys(ctx, kind, kv.After(c.store.Key(kind+h.horizon)),
			kv.Limit(headSize))
		if err != nil {
			return err
		}
		all = append(all, qkeys...)
	}
	h.load(all)
	return nil
}

// queueKeys returns the queue keys that begin with kind, sorted.
func (c *consumer) queueKeys(
	ctx context.Context, kind string, opts ...kv.ScanOption,
) (qkeys []string, _ error) {
	for it, err := range c.node.Reader(ctx, kv.Linearizable()).Scan(c.store.Key(kind),
		append(opts, kv.KeysOnly())...) {
		if err != nil {
			return nil, err
		}
		qkeys = append(qkeys, c.store.QueueKey(it.Key))
	}
	return qkeys, nil
}

// apply notes a change at a queue key.
func (m *watchCache) apply(qkey string, deleted bool) {
	switch state := rawqueue.StateOf(qkey); {
	case state == rawqueue.IsWaiting && deleted:
		m.remove(qkey)
	case state == rawqueue.IsWaiting:
		m.add(qkey)
	case state == rawqueue.IsRunning && deleted:
		delete(m.running, qkey)
	case state == rawqueue.IsRunning:
		m.running[qkey] = m.age()
	case strings.HasPrefix(qkey, rawqueue.RunQueue) && deleted:
		m.entries.remove(qkey)
		m.readyFlags.noteEntry(qkey, true)
	case strings.HasPrefix(qkey, rawqueue.RunQueue):
		m.entries.add(qkey)
		m.readyFlags.noteEntry(qkey, false)
	case strings.HasPrefix(qkey, rawqueue.ReadyFlags) && deleted:
		m.readyFlags.remove(qkey)
	case strings.HasPrefix(qkey, rawqueue.ReadyFlags):
		m.readyFlags.add(qkey)
	case qkey == rawqueue.Paused:
		m.paused = !deleted
	case strings.HasPrefix(qkey, rawqueue.Cancelled) && deleted:
		delete(m.cancelled, qkey[len(rawqueue.Cancelled):])
	case strings.HasPrefix(qkey, rawqueue.Cancelled):
		m.cancelled[qkey[len(rawqueue.Cancelled):]] = true
	case strings.HasPrefix(qkey, rawqueue.Consumers):
		if i, found := slices.BinarySearch(m.members, qkey); found && deleted {
			m.members = slices.Delete(m.members, i, i+1)
		} else if !found && !deleted {
			m.members = slices.Insert(m.members, i, qkey)
		}
	}
}

// shareOf returns the position of a session, whose own key the watch may not have shown yet.
func (m *watchCache) shareOf(id string, workers int) share {
	i, found := slices.BinarySearch(m.members, rawqueue.Consumers+id)
	if !found {
		return share{i, len(m.members) + 1, workers}
	}
	return share{i, len(m.members), workers}
}

// orphans returns the running jobs that nobody seems to work on, and that were seen a while ago.
// The lease of their session is over. Or they are of this session, which does not hold them: a
// claim has committed although its answer was lost.
func (m *watchCache) orphans(
	self string, ago time.Duration, held func(token string) bool,
) []string {
	before := m.age() - ago
	return slices.DeleteFunc(slices.Collect(maps.Keys(m.running)), func(token string) bool {
		id := rawqueue.ClaimOf(token).Consumer
		_, alive := slices.BinarySearch(m.members, rawqueue.Consumers+id)
		return held(token) || alive && id != self || m.running[token] >= before
	})
}
