package forward

import (
	"context"
	"sync"
	"sync/atomic"

	"github.com/hessonite/kv/transport"
)

const (
	// maxServed is how many forwarded requests of one peer are carried out at the same time.
	// Further ones wait in the peer's stream.
	maxServed = 256
	// Requests that wait for a transaction do not count against maxServed. Otherwise they could
	// fill the stream, and keep out the commit that would free them. So many of them may wait while
	// the requests of the stream are no larger than maxWaitingBytes in all. Half of maxServed
	// always may.
	maxWaiting      = 16384
	maxWaitingBytes = 64 << 20
	// idleWorkers is how many workers stay and wait for further requests of a stream.
	idleWorkers = 32
)

// job is a request for a worker.
type job struct {
	frame transport.Frame
	rest  Rest // if set, the request must not be carried out again, only answered
}

// workers carries out the requests of one stream. Some of its goroutines stay and take further
// requests, because a new goroutine has to grow its stack first. It implements conflict.Seats.
type workers struct {
	jobs chan job // unbuffered: a job is sent only to a worker that waits
	run  func(job, *exchange)
	n    atomic.Int32
	// idle counts the workers that wait for a request. The goroutine that gives one of them a
	// request decrements it, so the worker counts as busy from then on.
	idle    atomic.Int32
	waiting atomic.Int32  // workers that wait for a transaction
	bytes   atomic.Int64  // of the requests that workers have
	seated  chan struct{} // gets a signal when waiting rises
}

func newWorkers() *workers {
	return &workers{jobs: make(chan job), seated: make(chan struct{}, 1)}
}

// give hands a request to a worker. It returns false if ctx has ended.
func (w *workers) give(ctx context.Context, wg *sync.WaitGroup, j job) bool {
	select {
	case w.jobs <- j:
		w.idle.Add(-1)
		return true
	default:
	}
	for w.n.Load()-w.waiting.Load() >= maxServed { // only the caller of give increments n
		select {
		case w.jobs <- j:
			w.idle.Add(-1)
			return true
		case <-w.seated:
		case <-ctx.Done():
			return false
		}
	}
	w.n.Add(1)
	wg.Go(func() {
		defer w.n.Add(-1)
		w.work(j)
	})
	return true
}

// work carries out j and further requests, until jobs is closed or enough other workers are idle.
func (w *workers) work(j job) {
	x := new(exchange)
	for open := true; open; j, open = <-w.jobs {
		size := int64(len(j.frame.Body))
		w.bytes.Add(size)
		w.run(j, x)
		w.bytes.Add(-size)
		if w.idle.Add(1) > idleWorkers {
			w.idle.Add(-1)
			return
		}
	}
}

// Take lets a worker wait for a transaction, if there is room.
func (w *workers) Take() bool {
	n := w.waiting.Add(1)
	if n > maxWaiting || n > maxServed/2 && w.bytes.Load() > maxWaitingBytes {
		w.Leave()
		return false
	}
	select {
	case w.seated <- struct{}{}:
	default:
	}
	return true
}

// Leave ends the wait that Take has allowed.
func (w *workers) Leave() { w.waiting.Add(-1) }
