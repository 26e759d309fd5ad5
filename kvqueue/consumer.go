package kvqueue

import (
	"context"
	"errors"
	"math"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/clock"
	"github.com/hessonite/kv/internal/jsonvalue"
	"github.com/hessonite/kv/internal/rawqueue"
)

const (
	// retryPause is about how long a consumer rests after an error of the store.
	retryPause = 200 * time.Millisecond
	// finishGrace is how long a consumer that stops tries to store the outcome of a job.
	finishGrace = 5 * time.Second
	// rescueEvery is how often a consumer looks for orphans in its watch cache, while any job runs.
	rescueEvery = 500 * time.Millisecond
	never       = time.Duration(math.MaxInt64)
)

// consumer is one call of Work. Its loop owns the fields below the channels. The loop itself only
// reads; claims, tries and renewals run in goroutines, and report through the channels.
type consumer struct {
	*queue
	node      *kv.Node
	workers   int
	try       func(context.Context, rawqueue.Job, *ending)
	valueType jsonvalue.Type
	peers     atomic.Pointer[peers]
	age       func() time.Duration // since Work was called; no wall clock changes it
	tasks     sync.WaitGroup
	keepFrom  atomic.Int64 // the age from which it keeps done jobs: see success

	deaths, panics, overdues, skips hourlyCount // see log

	ended    chan string      // the token of each job that is over
	claimed  chan claimResult // of the one claim that is under way
	nudge    chan struct{}    // the lease has changed
	rescued  chan struct{}    // the one rescue that is under way is over
	healed   chan healed      // of the one pass of healing that is under way
	enqueued chan enqueued    // of up to maxEnqueues ready flags

	tries        context.Context // outlasts that of Work by Options.Grace
	cache        *watchCache
	session      *session
	endLease     func()           // stops the renewals of the session
	held         map[string]*held // by token
	sequence     uint64           // of claims
	claiming     bool
	enqueuing    int           // ready flags
	urgent       *readyFlag    // the last of those that was allowed the reserve of a full store
	urgentUntil  time.Duration // the age until which the watch may take to show its entry
	plainClaimed time.Time     // when jobs without a lane were last claimed
	// batchSize is how many free workers a dequeue from a lane should get. That costs far more than
	// a job, so this grows while the lanes are long. Slow jobs free their workers one by one
	// anyway.
	batchSize int
	rescuing  bool
	rescueAt  time.Duration // an age
	overdueAt time.Duration // an age before which no further try is overdue
	healer    healer
}

// held is a job that has a worker.
type held struct {
	session  *session
	cancel   context.CancelCauseFunc // of its try
	began    time.Duration           // an age
	returned atomic.Bool             // the handler has; the outcome may not be stored yet
	unmark   func()                  // set once the try is overdue; removes its mark
}

func newConsumer(q *queue, n *kv.Node, workers int, t jsonvalue.Type) *consumer {
	return &consumer{queue: q, node: n, workers: workers, valueType: t, held: map[string]*held{},
		ended: make(chan string, min(workers, headSize)), claimed: make(chan claimResult, 1),
		nudge: make(chan struct{}, 1), rescued: make(chan struct{}, 1),
		healed: make(chan healed, 1), enqueued: make(chan enqueued, maxEnqueues),
		age: clock.Start().Elapsed, batchSize: 1}
}

func (c *consumer) run(ctx context.Context) error {
	ctx, stop := context.WithCancelCause(ctx)
	defer c.tasks.Wait()
	defer c.beginGrace(ctx)()
	defer c.shutDown()
	for {
		err := c.openAndServe(ctx)
		if !c.restAfter(ctx, "read the queue", err) {
			if ctx.Err() != nil {
				err = ctx.Err()
			}
			stop(err)
			return err
		}
	}
}

func (c *consumer) openAndServe(ctx context.Context) error {
	if c.session == nil {
		if err := c.noteType(ctx); err != nil {
			return err
		}
		if err := c.awaitResumeAll(ctx); err != nil {
			return err
		}
	}
	m, err := c.openCache(ctx)
	if err != nil {
		return err
	}
	defer m.stop()
	c.cache = m
	c.notePeers()
	return c.serve(ctx)
}

// beginGrace makes the context of the tries, which ends Options.Grace after ctx, or when the node
// closes meanwhile. Call end when no try is left.
func (c *consumer) beginGrace(ctx context.Context) (end func()) {
	c.tries = ctx
	if c.options.Grace == 0 {
		return func() {}
	}
	tries, cancel := context.WithCancelCause(context.WithoutCancel(ctx))
	c.tries = tries
	c.tasks.Go(func() {
		<-ctx.Done()
		grace, over := context.WithTimeout(tries, c.options.Grace)
		defer over()
		_ = c.node.Wait(grace, func(kv.Status) bool { return false })
		cancel(context.Cause(ctx))
	})
	return func() { cancel(nil) }
}

// serve is the consumer's loop. It returns when its watch cache cannot go on.
func (c *consumer) serve(ctx context.Context) error {
	m, timer := c.cache, time.NewTimer(never)
	defer timer.Stop()
	for token := range m.cancelled {
		c.tellCancelled(token)
	}
	for ctx.Err() == nil {
		if err := c.fill(ctx, &m.head, rawqueue.TimeOrdered[:]...); err != nil {
			return err
		} else if err := c.fill(ctx, &m.entries, rawqueue.RunQueue); err != nil {
			return err
		}
		if c.session == nil || c.session.isLost() {
			c.beginSession(ctx)
		}
		timer.Reset(min(c.dispatch(), c.enqueueLanes(ctx), c.startRescue(ctx), c.heal(ctx),
			c.findOverdue()))
		select {
		case e, open := <-m.events:
			if !open {
				return m.err
			}
			c.apply(e)
			for range len(m.events) {
				c.apply(<-m.events)
			}
		case token := <-c.ended:
			c.forget(token)
			for range len(c.ended) {
				c.forget(<-c.ended)
			}
		case result := <-c.claimed:
			c.start(result)
		case a := <-c.enqueued:
			c.endEnqueue(a)
		case <-c.rescued:
			c.rescuing = false
		case pass := <-c.healed:
			c.healer.end(pass, moment{c.node.Now(), c.age()})
		case <-c.nudge:
		case <-timer.C:
		case <-ctx.Done():
		}
	}
	return ctx.Err()
}

func (c *consumer) apply(e kv.Event) {
	qkey := c.store.QueueKey(e.Key)
	c.healer.sawDeletion = c.healer.sawDeletion || e.Deleted
	members := len(c.cache.members)
	c.cache.apply(qkey, e.Deleted)
	if len(c.cache.members) != members {
		c.notePeers()
	}
	if e.Deleted && qkey == rawqueue.Consumers+c.session.id {
		c.session.lose(ErrLeaseLost) // the primary's clock has run ahead of this one
	} else if token, is := strings.CutPrefix(qkey, rawqueue.Cancelled); is {
		c.tellCancelled(token)
	}
}

// tellCancelled ends the context of a try, if this consumer holds its job and that is cancelled.
func (c *consumer) tellCancelled(token string) {
	if h := c.held[token]; h != nil && c.cache.cancelled[token] {
		h.cancel(ErrCancelled)
	}
}

func (c *consumer) forget(token string) {
	h := c.held[token]
	h.cancel(nil)
	h.session.release(1)
	if h.unmark != nil {
		h.unmark()
	}
	delete(c.held, token)
}

// beginSession replaces a session that has lost its lease. The jobs of that one keep their workers
// until they return.
func (c *consumer) beginSession(ctx context.Context) {
	if c.session != nil {
		c.options.Logger.Warn("the lease is lost; running jobs will be tried again")
		c.endLease()
	}
	// After ctx has ended, the lease is still needed until the last job has returned.
	leasing, end := context.WithCancel(context.WithoutCancel(ctx))
	s := newSession(c.tries, rawqueue.Capacity{Workers: c.workers, PerLane: c.options.PerLane,
		Type: rawqueue.TypeID(c.valueType), Process: rawqueue.ProcessOf(c.node)})
	c.session, c.endLease = s, end
	c.tasks.Go(func() {
		c.keepLease(leasing, s)
		<-leasing.Done()
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
		defer cancel()
		_ = c.node.Delete(ctx, c.store.Key(rawqueue.Consumers+s.id)) // or else it expires
	})
}

// shutDown waits for the jobs, and gives the lease up.
func (c *consumer) shutDown() {
	poll := time.NewTicker(rescueEvery)
	defer poll.Stop()
	for c.claiming || len(c.held) > 0 {
		select {
		case <-poll.C:
			c.pollCancelled()
			c.findOverdue()
		case token := <-c.ended:
			c.forget(token)
		case result := <-c.claimed:
			c.start(result)
		}
	}
	if c.session != nil {
		c.endLease()
	}
}

// pollCancelled stands in for the watch during Options.Grace. After an error, the next call tells.
func (c *consumer) pollCancelled() {
	if c.tries.Err() != nil {
		return // all tries have been told to stop
	}
	ctx, cancel := context.WithTimeout(c.tries, finishGrace)
	defer cancel()
	notices, _ := c.queueKeys(ctx, rawqueue.Cancelled)
	for _, qkey := range notices {
		c.cache.apply(qkey, false)
		c.tellCancelled(qkey[len(rawqueue.Cancelled):])
	}
}

// restAfter logs an error of the store, and pauses. It reports whether to try again.
func (c *consumer) restAfter(ctx context.Context, what string, err error) bool {
	if ctx.Err() != nil || errors.Is(err, kv.ErrClosed) {
		return false
	}
	c.options.Logger.Info("the store has failed; trying again", "to", what, "error", err)
	return sleep(ctx, min(retryPause, c.options.Lease/10)+rand.N(retryPause/4))
}

// sleep reports false if ctx has ended first.
func sleep(ctx context.Context, d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-ctx.Done():
		return false
	}
}
