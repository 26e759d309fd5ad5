//go:build heavy

package sim

import (
	"context"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
)

// marks are the keys that are written during a restore. Each is set once, and those with an even
// number may be deleted. Their versions tell which writes the restore takes back: those of the old
// group after the end of the backup, and no others.
type marks struct {
	w        *trial
	old      cluster.GroupID
	adopting atomic.Bool // the operator has begun to give slots to the restored data
	seenNew  atomic.Bool // a client has had an answer from the restored data

	mu  sync.Mutex
	all []mark
	end kv.Version // of the backup; zero until it is made
}

type mark struct {
	set, deleted kv.Version // zero unless acknowledged
	unsure       bool       // a write had an unknown outcome
}

const markPrefix = "mark-"

func markKey(i int) []byte { return mainKey("mark", i) }

func (w *trial) startMarks(old cluster.GroupID) *marks {
	m := &marks{w: w, old: old}
	w.client(8021, 20*time.Millisecond, m.write)
	w.client(8022, 20*time.Millisecond, m.readLost)
	w.client(8023, 20*time.Millisecond, m.readLost)
	w.startFollower(8024, &follower{mirror: mirror{prefix: markPrefix}})
	return m
}

func (m *marks) backedUp(end kv.Version) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.end = end
}

// lost reports whether the restore takes an acknowledged write back. The caller holds mu.
func (m *marks) lost(v kv.Version) bool {
	return !m.end.IsZero() && v.Group() == m.old && later(v, m.end)
}

// write sets the next mark, or deletes an earlier one. Only its goroutine changes m.all.
func (m *marks) write(ctx context.Context, r *rand.Rand, n *kv.Node) {
	var v kv.Version
	var err error
	i, seenNew := r.IntN(len(m.all)+1), m.seenNew.Load()
	deletes := i < len(m.all) && i%2 == 0 && !m.all[i].set.IsZero() && m.all[i].deleted.IsZero()
	if deletes {
		err = n.Delete(ctx, markKey(i), kv.WriteVersion(&v))
	} else {
		i = len(m.all)
		err = n.Set(ctx, markKey(i), []byte("mark"), kv.WriteVersion(&v))
	}
	if err != nil {
		v = kv.Version{}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if deletes {
		m.all[i].deleted = v
	} else {
		m.all = append(m.all, mark{set: v})
	}
	m.all[i].unsure = m.all[i].unsure || outcomeOf(err) == unknown
	switch {
	case v.IsZero():
	case v.Group() != m.old:
		m.seenNew.Store(true)
	case seenNew:
		m.w.fail("the old group acknowledges %q at %v, after the restored one has answered",
			markKey(i), v)
	}
}

// someLost returns a mark that the old data has and the backup lacks, or nil.
func (m *marks) someLost(r *rand.Rand) ([]byte, kv.Version) {
	m.mu.Lock()
	defer m.mu.Unlock()
	var lost []int
	for i := 1; i < len(m.all); i += 2 {
		if m.lost(m.all[i].set) {
			lost = append(lost, i)
		}
	}
	if len(lost) == 0 {
		return nil, kv.Version{}
	}
	i := pick(r, lost...)
	return markKey(i), m.all[i].set
}

// readLost tells by such a mark which data a node answers from. Nobody sees the old after the new,
// and the new data does not pass for a version that it lacks.
func (m *marks) readLost(ctx context.Context, r *rand.Rand, n *kv.Node) {
	key, v := m.someLost(r)
	if key == nil {
		return
	}
	id, seenNew := n.Status().ID, m.seenNew.Load()
	if r.IntN(3) == 0 { // a replica of the old group may answer this at any time
		if it, ok := m.w.lookup(ctx, n, key, kv.AtLeast(v)); ok && it.Version != v {
			m.w.fail("%s answers a read of %q at least at %v without that write", id, key, v)
		}
		return
	}
	it, ok := m.w.lookup(ctx, n, key, pick(r, nil, []kv.ReadOption{kv.Linearizable()})...)
	switch there := !it.Version.IsZero(); {
	case !ok:
	case there && seenNew:
		m.w.fail("%s shows %q of the old data, after the restored data was seen", id, key)
	case !there && !m.adopting.Load():
		m.w.fail("%s lacks %q of %v, before the restored data has any slots", id, key, v)
	case !there:
		m.seenNew.Store(true)
	}
}

// finish compares what the new group holds with the backup, and with what was written since. All
// but the marks is as it was before the second part.
func (m *marks) finish(before, after map[string]entry) {
	m.mu.Lock()
	defer m.mu.Unlock()
	counts := func(v kv.Version) bool { return !v.IsZero() && !m.lost(v) }
	for i, k := range m.all {
		_, there := after[string(markKey(i))]
		if want := counts(k.set) && !counts(k.deleted); there != want && !k.unsure {
			m.w.fail("after a restore to %v, %q (set at %q, deleted at %q) is there: %v",
				m.end, markKey(i), k.set, k.deleted, there)
		}
	}
	for _, keys := range []map[string]entry{before, after} {
		for k := range keys {
			was, had := before[k]
			is, has := after[k]
			if (had != has || was.value != is.value) && !strings.HasPrefix(k, markPrefix) {
				m.w.fail("a restore has changed %q from %.60v to %.60v", k, was, is)
				return
			}
		}
	}
}
