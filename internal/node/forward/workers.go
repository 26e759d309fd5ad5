package forward

import (
	"context"
	"sync"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/admit"
	"github.com/hessonite/kv/transport"
)

const (
	// maxServed is how many requests one set of workers carries out at the same time.
	maxServed = 256
	// Further ones wait in the backlog. When that is full, they wait in the peer's stream.
	maxBacklog      = 16384
	maxBacklogBytes = 8 << 20
	// Requests that wait for a transaction, for admission or for their commit do not count against
	// maxServed. Otherwise they could fill the stream, and keep out the commit that would free
	// them. So many of them may wait while the requests that workers have are no larger than
	// maxWaitingBytes in all. Half of maxServed always may.
	maxWaiting      = 16384
	maxWaitingBytes = 64 << 20
	// idleWorkers is how many workers stay and wait for further requests of a stream.
	idleWorkers = 32
)

// job is a request for a worker.
type job struct {
	frame transport.Frame
	head  requestHeader
	rest  Rest // if set, the request must not be carried out again, only answered

	// These are set if it has been in the backlog.
	since     time.Time
	cancelled <-chan struct{}
}

// workers carries out requests of one stream. Some of its goroutines stay and take further
// requests, because a new goroutine has to grow its stack first.
type workers struct {
	run   func(*workers, job, *exchange)
	wg    *sync.WaitGroup
	jobs  chan job      // for idle workers; it has room for all of them
	taken chan struct{} // gets a signal when the backlog shrinks

	mu           sync.Mutex // taken alone
	busy         int        // workers that have a request, and do not wait
	waiting      int
	idle         int
	bytes        int // of the requests that workers have, and of answers that wait
	backlog      []job
	backlogBytes int
	// cancels has a channel for each request that is in the backlog or on a seat, by its ID.
	cancels map[uint64]chan struct{}
}

func newWorkers(wg *sync.WaitGroup, run func(*workers, job, *exchange)) *workers {
	return &workers{run: run, wg: wg, jobs: make(chan job, idleWorkers),
		taken: make(chan struct{}, 1), cancels: map[uint64]chan struct{}{}}
}

// give hands a request to a worker, or puts it into the backlog. Then it waits while the backlog is
// full, or until ctx ends.
func (w *workers) give(ctx context.Context, j job) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.busy < maxServed && len(w.backlog) == 0 {
		w.start(j)
		return
	}
	j.since, j.cancelled = time.Now(), w.watch(j.head.id)
	w.backlog, w.backlogBytes = append(w.backlog, j), w.backlogBytes+j.frame.Len()
	for (len(w.backlog) >= maxBacklog || w.backlogBytes >= maxBacklogBytes) && ctx.Err() == nil {
		w.mu.Unlock()
		select {
		case <-w.taken:
		case <-ctx.Done():
		}
		w.mu.Lock()
	}
}

// start gives a request to an idle worker, or to a new one. The caller holds mu.
func (w *workers) start(j job) {
	w.busy, w.bytes = w.busy+1, w.bytes+j.frame.Len()
	if w.idle > 0 {
		w.idle--
		w.jobs <- j
		return
	}
	w.wg.Go(func() { w.work(j) })
}

// startNext starts the oldest request of the backlog, if there is room. The caller holds mu.
func (w *workers) startNext() {
	if len(w.backlog) == 0 || w.busy >= maxServed {
		return
	}
	j := w.backlog[0]
	w.backlog[0], w.backlog = job{}, w.backlog[1:]
	w.backlogBytes -= j.frame.Len()
	delete(w.cancels, j.head.id)
	select {
	case w.taken <- struct{}{}:
	default:
	}
	w.start(j)
}

// work carries out j and further requests, until stop, or until enough other workers are idle.
func (w *workers) work(j job) {
	x := new(exchange)
	for open := true; open; j, open = <-w.jobs {
		size := j.frame.Len()
		w.run(w, j, x)
		j = job{} // an idle worker must not keep a large request alive
		w.mu.Lock()
		stays := w.idle+len(w.jobs) < idleWorkers
		w.busy, w.bytes = w.busy-1, w.bytes-size
		if stays {
			w.idle++
		}
		w.startNext()
		w.mu.Unlock()
		if !stays {
			return
		}
	}
}

// hold counts the memory of an answer that waits, until release is called.
func (w *workers) hold(bytes int) (release func()) {
	add := func(bytes int) {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.bytes += bytes
	}
	add(bytes)
	return func() { add(-bytes) }
}

// stop drops the backlog, and returns its length. The workers end when they are idle.
func (w *workers) stop() (dropped int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	dropped, w.backlog = len(w.backlog), nil
	close(w.jobs)
	return dropped
}

// watch returns a channel that cancel closes. The caller holds mu.
func (w *workers) watch(id uint64) chan struct{} {
	c := make(chan struct{})
	w.cancels[id] = c
	return c
}

// cancel tells a request that waits that its caller has given up.
func (w *workers) cancel(id uint64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if c := w.cancels[id]; c != nil {
		close(c)
		delete(w.cancels, id)
	}
}

// seat is the context of a request that a worker carries out. It implements admit.Seat.
type seat struct {
	context.Context
	of    *workers
	id    uint64
	slot  cluster.Slot // see NoteSlot
	takes int          // parts of the request may wait in parallel; guarded by workers.mu
}

func (s *seat) Value(key any) any {
	if key == (admit.SeatKey{}) {
		return s
	}
	return s.Context.Value(key)
}

func (s *seat) Take() bool {
	w := s.of
	w.mu.Lock()
	defer w.mu.Unlock()
	if s.takes == 0 {
		if w.waiting >= maxWaiting || w.waiting >= maxServed/2 && w.bytes > maxWaitingBytes {
			return false
		}
		w.waiting, w.busy = w.waiting+1, w.busy-1
		w.startNext()
	}
	s.takes++
	return true
}

func (s *seat) Leave() {
	w := s.of
	w.mu.Lock()
	defer w.mu.Unlock()
	s.takes--
	if s.takes == 0 {
		w.waiting, w.busy = w.waiting-1, w.busy+1
		delete(w.cancels, s.id)
	}
}

func (s *seat) Cancelled() <-chan struct{} {
	w := s.of
	w.mu.Lock()
	defer w.mu.Unlock()
	if c := w.cancels[s.id]; c != nil {
		return c
	}
	return w.watch(s.id)
}
