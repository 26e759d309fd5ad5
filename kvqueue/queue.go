package kvqueue

import (
	"cmp"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/jsonvalue"
	"github.com/hessonite/kv/internal/rawqueue"
)

// Limits of a job. Whatever is above them is refused with kv.ErrTooLarge.
const (
	MaxJobSize    = 1 << 20 // bytes of a value as JSON
	MaxUniqueSize = 1 << 10 // bytes of the key of Unique or Coalesce
)

// Options configure a queue. All have defaults. They are not stored: each process goes by its own.
type Options struct {
	// Lease is how long the jobs of a host that has died wait for another. It is renewed while they
	// run, so they may take longer. It should outlast a failover of the store. Default 30 s.
	Lease time.Duration
	// Tries is the maximum number of attempts: a job that has failed so often is dead. Default 20,
	// which takes about 8 hours.
	Tries int
	// Backoff returns the delay before a retry. It gets the number of the failed attempt, from 1.
	// Default: a second, doubled each time up to an hour, and up to a quarter more at random.
	Backoff func(try int) time.Duration
	// Timeout ends the context of an attempt after that long. An attempt that goes on all the same
	// counts in Stats.Overdue. Default: no attempt is ended, and one counts as overdue after an
	// hour.
	Timeout time.Duration
	// Remember is how long after the end of a job its Unique key stays taken. Default one hour. If
	// it is negative, the key is free at once.
	Remember time.Duration
	// KeepDone is how long a job that is done or cancelled stays for Get and List, with its value,
	// its times, its attempts and its last error. A job that an operator cancels goes by its
	// producer's KeepDone, and one that finishes in a full store is not kept. Default: it is gone
	// at once.
	KeepDone time.Duration
	// PerLane is the concurrency limit for each fairness key: how many jobs of one lane may run at
	// once in the whole cluster. It counts leases, so a handler that ignores its context may run
	// beside the next job. Default: no limit.
	PerLane int
	// Grace is how long running handlers may go on after Work's context has ended. Default: their
	// contexts end at once.
	Grace time.Duration
	// Dropped names fields that the job's type no longer has, and without which a job may run. Give
	// their JSON paths as the status shows them, such as "cents", "payer.iban" or "lines[].price".
	// Case does not matter. You need it only if the queue cannot tell that a field was dropped on
	// purpose: when the type goes back to an earlier one, or no consumer ever had the field.
	// Default: a job with a value in such a field waits for a consumer that knows the field.
	Dropped []string
	// Logger receives failed attempts, lost leases and errors of the store. Default: no such log.
	// Jobs that die, panic or are overdue are in the node's log in any case, without their errors.
	// After the first eight of a kind in an hour, that log has only the 16th, the 32nd and so on.
	Logger *slog.Logger
	// Tracer carries the trace of a call of Put to the attempts of its job. Default: none.
	Tracer Tracer
}

// Queue describes jobs whose values have type T, and are stored as JSON. It holds no jobs and
// belongs to no node, so it suits a package-level variable. It is safe for concurrent use.
type Queue[T any] struct{ *queue }

// queue is a Queue without its type. The compiler builds each method of a generic type anew for each
// T, so the work is done here. A value of type any is a *T.
type queue struct {
	name      string
	store     rawqueue.Queue
	options   Options
	jsonTypes jsonvalue.Types
	puts      atomic.Uint32
	claims    atomic.Int64 // jobs that this process has tried to claim
}

// New declares a queue. A name has 1 to 100 ASCII letters, digits and the signs "_.-". New panics
// for any other name, for a Lease below 100 ms, and for negative Tries, PerLane, Timeout, Grace or
// KeepDone.
func New[T any](name string, o Options) *Queue[T] { return &Queue[T]{newQueue(name, o)} }

func newQueue(name string, o Options) *queue {
	if !rawqueue.IsName(name) {
		panic(fmt.Sprintf(`kvqueue: the name %q is not 1 to 100 letters, digits, or "_.-"`, name))
	} else if o.Lease != 0 && o.Lease < 100*time.Millisecond || min(o.Tries, o.PerLane) < 0 ||
		min(o.Timeout, o.Grace, o.KeepDone) < 0 {
		panic("kvqueue: Lease must be at least 100 ms, and Tries, PerLane, Timeout, Grace and " +
			"KeepDone not negative")
	}
	o.Lease, o.Tries = cmp.Or(o.Lease, 30*time.Second), cmp.Or(o.Tries, 20)
	o.Remember = cmp.Or(o.Remember, time.Hour)
	if o.Backoff == nil {
		o.Backoff = doubling
	}
	o.Logger = cmp.Or(o.Logger, slog.New(slog.DiscardHandler)).With("queue", name)
	o.Logger = slog.New(guardedLog{o.Logger.Handler()})
	return &queue{name: name, store: rawqueue.Named(name), options: o}
}

func doubling(try int) time.Duration {
	d := min(time.Second<<min(try-1, 12), time.Hour)
	return d + rand.N(d/4)
}

// Name returns the name of the queue.
func (q *Queue[T]) Name() string { return q.name }

// Prefix returns the prefix of all keys that the queue has in the store.
func (q *Queue[T]) Prefix() []byte { return []byte(q.store) }

// PutOption changes one Put.
type PutOption func(*putConfig)

type putConfig struct {
	rawqueue.Order
	unique, coalesce *string
	fault            error // of Lane
}

// Delay makes a job wait for d before it is due.
func Delay(d time.Duration) PutOption { return func(c *putConfig) { c.At, c.Delay = nil, d } }

// At makes a job due at t, by the cluster's time: see kv.Node.Now.
func At(t time.Time) PutOption { return func(c *putConfig) { c.At = &t } }

// Unique makes Put do nothing if a job with the same key waits or runs, or has ended within
// Options.Remember. It is the way to repeat a transaction after kv.ErrUnconfirmed. A job may put
// itself again with its own key, after Done and in the same transaction.
//
// With Lane, the key belongs to that lane, so other lanes may have the same. Without Lane, the
// key belongs to the whole queue.
func Unique(key string) PutOption { return func(c *putConfig) { c.unique = &key } }

// Coalesce makes Put add no job if one with the same key waits. That one keeps its value. It is due
// no later than the new job would have been, unless it is in the pause after a failed attempt. If a
// job with the key is running, Put adds one more, which starts after that attempt. It suits work
// such as "bring this account up to date", whose handler reads the present state from the store. It
// cannot be combined with Unique.
//
// With Lane, the key belongs to that lane, as for Unique.
func Coalesce(key string) PutOption { return func(c *putConfig) { c.coalesce = &key } }

// Put enqueues a job, which exists once tx has committed. Without Unique and Coalesce it reads
// nothing, so it never conflicts with another producer, and never waits for a consumer. If it
// fails, it has written nothing.
//
// It fails with kv.ErrInvalid for a value that would not come back from JSON, such as one with data
// in a field that is unexported or has the tag json:"-". To say that such a field is not to be
// stored, add the tag kv:"-". Without that, Worker and Work refuse a type of your module that has an
// exported field with json:"-".
func (q *Queue[T]) Put(tx *kv.Tx, v T, opts ...PutOption) error {
	_, err := q.add(tx, &v, opts)
	return err
}

// Added is the answer of Add. It holds once Transact has returned nil.
type Added struct {
	// ID is that of the new job, or of the one that has the key of Unique or Coalesce. A job keeps
	// its ID through all attempts, and through Snooze and Retry.
	ID        string
	Duplicate bool // no job was added, because another has the key
}

// Add enqueues a job as Put does, and returns its ID, and whether Unique or Coalesce has found a
// duplicate.
func (q *Queue[T]) Add(tx *kv.Tx, v T, opts ...PutOption) (a Added, _ error) {
	return q.add(tx, &v, opts)
}

func (q *queue) add(tx *kv.Tx, v any, opts []PutOption) (a Added, _ error) {
	c := putConfig{Order: rawqueue.Order{Serial: q.puts.Add(1), Keep: q.options.KeepDone}}
	for _, o := range opts {
		o(&c)
	}
	data, err := q.encode(v)
	if err != nil {
		return a, err
	}
	switch {
	case c.fault != nil:
		err = c.fault
	case c.unique != nil && c.coalesce != nil:
		err = fmt.Errorf("%w: a job has either Unique or Coalesce", kv.ErrInvalid)
	case c.unique != nil:
		c.Unique, err = *c.unique, checkKey("Unique", *c.unique)
	case c.coalesce != nil:
		c.Coalesce, err = *c.coalesce, checkKey("Coalesce", *c.coalesce)
	}
	if err == nil {
		c.Trace = q.traceOf(tx)
		a.ID, a.Duplicate, err = q.store.Put(tx, data, c.Order)
	}
	return a, err
}

func checkKey(option, key string) error {
	if key == "" {
		return fmt.Errorf("%w: the key of %s is empty", kv.ErrInvalid, option)
	} else if len(key) > MaxUniqueSize {
		return fmt.Errorf("%w: the key of %s has more than %d bytes",
			kv.ErrTooLarge, option, MaxUniqueSize)
	}
	return nil
}

func (q *queue) encode(v any) ([]byte, error) {
	data, _, err := q.jsonTypes.Marshal(v)
	if err != nil {
		return nil, fmt.Errorf("%w: a job of queue %q: %w", kv.ErrInvalid, q.name, err)
	}
	if len(data) > MaxJobSize {
		data = []byte(withoutHTMLEscapes.Replace(string(data)))
	}
	if len(data) > MaxJobSize {
		return nil, fmt.Errorf("%w: a job of queue %q has more than %d bytes",
			kv.ErrTooLarge, q.name, MaxJobSize)
	}
	return data, nil
}

// withoutHTMLEscapes undoes the escapes that make HTML up to six times as long in JSON. The first
// pair keeps an escaped backslash from beginning one.
var withoutHTMLEscapes = strings.NewReplacer(`\\`, `\\`,
	`\u003c`, "<", `\u003e`, ">", `\u0026`, "&")
