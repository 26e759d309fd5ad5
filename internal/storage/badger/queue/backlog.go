package queue

import (
	"cmp"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage/journal"
)

const (
	// storeAfter and storeBytes are for how long and how much may gather before it is stored.
	// Large loads take less processor time. But a scan has to look through them.
	storeAfter = 50 * time.Millisecond
	storeBytes = 1 << 20
	// With maxBytes the backlog is full.
	maxBytes = 4 << 20
	// MaxAge is the Age at which the backlog is overdue: the database is then so far behind that
	// commits should wait for it, and figures should not.
	MaxAge = 500 * time.Millisecond
)

// Backlog holds the entries that are committed, and not in the database yet. One goroutine at a
// time adds entries, and one stores them.
type Backlog struct {
	Due    *time.Timer   // fires when the oldest entry has waited long enough
	Urgent chan struct{} // holds a token if much has gathered, or somebody waits

	lags atomic.Bool
	err  atomic.Pointer[error] // of the load that has failed

	mu      sync.Mutex // taken alone
	waiting *Load      // may be nil
	taken   *Load      // is being stored, or has failed; may be nil
}

// Load is a part of the backlog that is stored in one go.
type Load struct {
	Entries []*Entry
	LSN     cluster.LSN      // of the base after them
	At      journal.Position // after them
	Bytes   int64
	began   time.Time

	Stored chan struct{} // is closed when Err is known
	Err    error
}

// NewBacklog returns an empty backlog whose timer is stopped.
func NewBacklog() *Backlog {
	b := &Backlog{Due: time.NewTimer(time.Hour), Urgent: make(chan struct{}, 1)}
	b.Due.Stop()
	return b
}

// Add adds a run that ends at an LSN and a position, and sets head to that LSN. So whoever sees the
// new head also sees that the database lags, and the database is never ahead of head.
func (b *Backlog) Add(
	run []*Entry, bytes int64, lsn cluster.LSN, at journal.Position, head *atomic.Uint64,
) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.waiting == nil {
		b.waiting = &Load{Stored: make(chan struct{}), began: time.Now()}
		b.lags.Store(true)
		b.Due.Reset(storeAfter)
	}
	l := b.waiting
	l.Entries = append(l.Entries, run...)
	l.LSN = lsn
	l.At = at
	l.Bytes += bytes
	head.Store(uint64(lsn))
	if l.Bytes >= storeBytes {
		b.urge()
	}
}

// Entries returns all entries that the database may lack, in order, and the value of head at that
// moment. The caller must not change the lists. It returns false if the database cannot catch up.
func (b *Backlog) Entries(head *atomic.Uint64) (loads [2][]*Entry, _ cluster.LSN, ok bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for i, l := range [...]*Load{b.taken, b.waiting} {
		if l != nil {
			loads[i] = l.Entries
		}
	}
	return loads, cluster.LSN(head.Load()), b.Err() == nil
}

// Age returns for how long the oldest entry has waited for the database, or 0 if none waits.
func (b *Backlog) Age() time.Duration {
	b.mu.Lock()
	defer b.mu.Unlock()
	if oldest := cmp.Or(b.taken, b.waiting); oldest != nil {
		return time.Since(oldest.began)
	}
	return 0
}

// Full reports whether so much waits that commits should wait for the database.
func (b *Backlog) Full() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.waiting != nil && b.waiting.Bytes >= maxBytes
}

// Err returns why the database cannot catch up, or nil.
func (b *Backlog) Err() error {
	if err := b.err.Load(); err != nil {
		return *err
	}
	return nil
}

func (b *Backlog) urge() {
	select {
	case b.Urgent <- struct{}{}:
	default:
	}
}

// Lags reports whether the database lacks anything that is committed.
func (b *Backlog) Lags() bool { return b.lags.Load() }

// Hurry asks that all be stored now. It returns the last load that is not stored yet, or nil.
func (b *Backlog) Hurry() *Load {
	if !b.Lags() {
		return nil
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.waiting == nil {
		return b.taken
	}
	b.urge()
	return b.waiting
}

// Store gives what waits to a function that stores it. After that has failed once, all later loads
// fail with the same error.
func (b *Backlog) Store(store func(*Load) error) {
	b.mu.Lock()
	l := b.waiting
	if l == nil {
		b.mu.Unlock()
		return
	}
	b.waiting, b.taken = nil, l
	b.Due.Stop()
	b.mu.Unlock()
	if l.Err = b.Err(); l.Err == nil {
		l.Err = store(l)
	}
	if l.Err == nil {
		b.Forget()
	} else {
		b.err.Store(&l.Err)
	}
	b.mu.Lock()
	l.Entries = nil
	b.mu.Unlock()
	close(l.Stored)
}

// Forget drops the load that was taken last. If it has failed, the database has been replaced.
func (b *Backlog) Forget() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.taken = nil
	b.err.Store(nil)
	b.lags.Store(b.waiting != nil)
}
