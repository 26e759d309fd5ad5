package budget

import (
	"cmp"
	"runtime/debug"
	"sync"

	"golang.org/x/sync/semaphore"

	"github.com/hessonite/kv/internal/storage/badger/cache"
)

const (
	// Up to tight bytes, a budget keeps tables small. A database that is large when it opens does
	// not follow that, because it would run out of file descriptors and maps.
	tight = 1 << 30
	// The databases together plan with at most mostPlanned bytes.
	mostPlanned = 512 << 20
	// One large query may run for each bytesPerQuery, which is twice what it may hold. With fewer
	// than leastQueries, a slow one would stop all others.
	bytesPerQuery = 128 << 20
	leastQueries  = 2
	// Paused loops over tables together hold a quarter of the budget, or leastForLoops.
	leastForLoops = 64 << 20
)

// Sizes of a memtable. With a larger one, compactions write less.
const (
	SmallMemtable  = 3 << 20
	NormalMemtable = 6 << 20 // the largest whose log v0.6 can read
	LargeMemtable  = 12 << 20
)

// Shape is the sizes of a database.
type Shape struct {
	Memtable int64
	// Table is the size of the tables on all levels below 0. Zero leaves them to Badger, which
	// doubles it from level to level.
	Table int64
}

// planned is what a busy database takes: ten buffers and two memtables, with their overhead.
func (s Shape) planned() int64 { return 12 * s.Memtable * 4 / 3 }

// Host is the budget of a host, or of a node without one. It is safe for concurrent use.
type Host struct {
	Cache   *cache.Budget
	Queries *semaphore.Weighted // has a place for each large query of a table that may run
	bytes   int64

	mu      sync.Mutex // taken alone
	engines int64
	planned int64
	loops   int64 // the bytes that paused loops hold
}

// New returns a budget of so many bytes. 0 means what the limits of the process allow. cached is the
// size of the cache of entries: 0 means its share, and a negative number that there is none.
func New(bytes, cached int64) *Host {
	if bytes == 0 {
		bytes = allowed(debug.SetMemoryLimit(-1), processMemory())
	}
	cached = cmp.Or(cached, min(cache.DefaultBytes, bytes/8), -1)
	return &Host{bytes: bytes, Cache: cache.NewBudget(cached),
		Queries: semaphore.NewWeighted(max(bytes/bytesPerQuery, leastQueries))}
}

// Join returns the largest shape that is left for a further engine, or else the smallest. The
// engine calls leave when it has closed its databases. Badger cannot change the sizes of an open
// one.
func (h *Host) Join() (_ Shape, leave func()) {
	h.mu.Lock()
	defer h.mu.Unlock()
	s, least := Shape{Memtable: LargeMemtable}, int64(NormalMemtable)
	if h.bytes <= tight {
		least = SmallMemtable
	}
	for s.Memtable > least && h.planned+s.planned() > min(h.bytes/2, mostPlanned) {
		s.Memtable /= 2
	}
	if h.bytes <= tight {
		s.Table = s.Memtable * 2 / 3
	}
	h.engines++
	h.planned += s.planned()
	return s, sync.OnceFunc(func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		h.engines--
		h.planned -= s.planned()
	})
}

// States returns how many bytes the state cache of each engine may take now.
func (h *Host) States() int64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	return min(h.bytes/8, 2*cache.MaxStateBytes) / max(h.engines, 2)
}

// ReserveForLoop changes how many bytes a loop over a table holds while its body runs, and reports
// whether there is room. A loop that is the only one always gets it.
func (h *Host) ReserveForLoop(had, wanted int64) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	others := h.loops - had
	if wanted > had && others > 0 && others+wanted > max(h.bytes/4, leastForLoops) {
		return false
	}
	h.loops = others + wanted
	return true
}
