//go:build heavy

package sim

import (
	"context"
	"fmt"
	"sync"
	"time"

	kv "github.com/hessonite/kv"
)

// mirror is a client's copy of the keys with a prefix, which it keeps from events. Whatever has
// happened to the cluster, the copy equals the store in the end.
type mirror struct {
	name   string
	prefix string

	mu    sync.Mutex
	keys  map[string]kv.Version
	whole bool
}

// mirrors are those of a run. Their clients go on when the writers have ended.
type mirrors struct {
	all     []*mirror
	cancels []context.CancelFunc
	running sync.WaitGroup
}

func (ms *mirrors) stop() {
	for _, cancel := range ms.cancels {
		cancel()
	}
	ms.running.Wait()
}

// keepMirror starts a client that calls keep again and again, each time with a random node.
func (w *trial) keepMirror(stream uint64, m *mirror, keep clientStep) {
	ms, r := &w.mirrors, w.rng(stream)
	ctx, cancel := context.WithCancel(context.Background())
	ms.all, ms.cancels = append(ms.all, m), append(ms.cancels, cancel)
	ms.running.Go(func() {
		for ctx.Err() == nil {
			if n := w.someone(r); n != nil {
				atLevel(keep)(ctx, r, n)
			}
			delay(ctx, between(r, time.Millisecond, 50*time.Millisecond))
		}
	})
}

// begin replaces the copy.
func (m *mirror) begin(keys map[string]kv.Version, whole bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.keys, m.whole = keys, whole
}

func (m *mirror) apply(e kv.Event) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if e.Deleted {
		delete(m.keys, string(e.Key))
	} else {
		m.keys[string(e.Key)] = e.Version
	}
}

// scanVersions returns the version of each key with a prefix.
func scanVersions(
	ctx context.Context, n *kv.Node, prefix string, how kv.ScanOption,
) (map[string]kv.Version, error) {
	keys := map[string]kv.Version{}
	for it, err := range n.Scan(ctx, []byte(prefix), how) {
		if err != nil {
			return nil, err
		}
		keys[string(it.Key)] = it.Version
	}
	return keys, nil
}

// finishMirrors waits, with nobody writing any more, until each copy equals the store.
func (w *trial) finishMirrors() {
	if len(w.mirrors.all) == 0 || w.t.Failed() {
		return
	}
	w.assignAll()
	for _, m := range w.mirrors.all {
		w.await(200*time.Millisecond, func() error {
			n := w.hosts[0].node.Load()
			want, err := scanVersions(within(w.t, time.Second), n, m.prefix, kv.Linearizable())
			if err != nil {
				return err
			}
			return m.equals(want)
		})
	}
}

func (m *mirror) equals(want map[string]kv.Version) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.whole {
		return fmt.Errorf("the copy of %s is not complete", m.name)
	}
	for _, keys := range []map[string]kv.Version{want, m.keys} {
		for k := range keys {
			if m.keys[k] != want[k] {
				return fmt.Errorf("the copy of %s has %q at %q, and the store at %q",
					m.name, k, m.keys[k], want[k])
			}
		}
	}
	return nil
}

// assignAll gives the main group the slots that nobody owns, because a scan of all slots waits for
// them. It returns when all nodes know that.
func (w *trial) assignAll() {
	w.await(50*time.Millisecond, func() error {
		v := w.newest()
		if free, p := v.Unowned(), w.leader(); !free.IsEmpty() && p >= 0 {
			err := w.adoptUnowned(w.hosts[p].node.Load(), v)
			return fmt.Errorf("slots %s are free: %v", free, err)
		}
		for _, h := range w.hosts {
			if free := h.node.Load().View().Unowned(); !free.IsEmpty() {
				return fmt.Errorf("%s takes slots %s for free", h.id(), free)
			}
		}
		return nil
	})
}
