package kvqueue

import (
	"cmp"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	mathrand "math/rand/v2"
	"regexp"
	"sync/atomic"
	"time"

	"github.com/hessonite/kv"
)

// Limits of a job. Whatever is above them is refused with kv.ErrTooLarge.
const (
	MaxJobSize    = 1 << 20 // bytes of a value as JSON
	MaxUniqueSize = 1 << 10 // bytes of the key of Unique
)

// Options configure a queue. All have defaults. They are not stored: each process goes by its own.
type Options struct {
	// Lease is how long the jobs of a host that has died wait for another. It is renewed while they
	// run, so they may take longer. It should outlast a failover of the store. Default 30 s.
	Lease time.Duration
	// Tries is how often a job may fail before it is dead. Default 20, which takes about 8 hours.
	Tries int
	// Backoff returns the pause after a failed try, which counts from 1. Default: a second, doubled
	// each time up to an hour, and up to a quarter more at random.
	Backoff func(try int) time.Duration
	// Timeout ends the context of a try after that long. Default: never.
	Timeout time.Duration
	// Remember is how long after the end of a job its Unique key stays taken. Default one hour. If
	// it is negative, the key is free at once.
	Remember time.Duration
	// Logger receives failed tries, lost leases and errors of the store. Default: no log.
	Logger *slog.Logger
}

// maxLosses is how many lost leases kill a job. The job itself may be what ends its hosts.
const maxLosses = 5

// Queue describes jobs whose values have type T, and are stored as JSON. It holds no jobs and
// belongs to no node, so it suits a package-level variable. It is safe for concurrent use.
type Queue[T any] struct{ *queue }

// queue is the part of a Queue that does not depend on the type of its values.
type queue struct {
	name    string
	keys    layout
	options Options
	puts    atomic.Uint32
	claims  atomic.Int64 // jobs that this process has tried to claim
}

var validName = regexp.MustCompile(`^[A-Za-z0-9_.-]{1,100}$`)

// New declares a queue. A name has 1 to 100 ASCII letters, digits and the signs "_.-". New panics
// for any other name, for a Lease below 100 ms, and for negative Tries or Timeout.
func New[T any](name string, o Options) *Queue[T] {
	if !validName.MatchString(name) {
		panic(fmt.Sprintf(`kvqueue: the name %q is not 1 to 100 letters, digits, or "_.-"`, name))
	} else if o.Lease != 0 && o.Lease < 100*time.Millisecond || o.Tries < 0 || o.Timeout < 0 {
		panic("kvqueue: Lease must be at least 100 ms, and Tries and Timeout not negative")
	}
	o.Lease, o.Tries = cmp.Or(o.Lease, 30*time.Second), cmp.Or(o.Tries, 20)
	if o.Remember = cmp.Or(o.Remember, time.Hour); o.Backoff == nil {
		o.Backoff = doubling
	}
	o.Logger = cmp.Or(o.Logger, slog.New(slog.DiscardHandler)).With("queue", name)
	return &Queue[T]{&queue{name: name, keys: layout("kvqueue/" + name + "/"), options: o}}
}

func doubling(try int) time.Duration {
	d := min(time.Second<<min(try-1, 12), time.Hour)
	return d + mathrand.N(d/4)
}

// Name returns the name of the queue.
func (q *Queue[T]) Name() string { return q.name }

// Prefix returns the prefix of all keys that the queue has in the store.
func (q *Queue[T]) Prefix() []byte { return []byte(q.keys) }

// PutOption changes one Put.
type PutOption func(*putConfig)

type putConfig struct {
	due    time.Time
	unique *string
}

// Delay makes a job wait for d before it is due.
func Delay(d time.Duration) PutOption { return func(c *putConfig) { c.due = time.Now().Add(d) } }

// At makes a job due at t. Each consumer judges that by its own clock.
func At(t time.Time) PutOption { return func(c *putConfig) { c.due = t } }

// Unique makes Put do nothing if a job with the same key waits or runs, or has ended within
// Options.Remember. It is the way to repeat a transaction after kv.ErrUnconfirmed.
func Unique(key string) PutOption { return func(c *putConfig) { c.unique = &key } }

// Put adds a job, which exists once tx has committed. Without Unique it reads nothing, so it never
// conflicts with another producer, and never waits for a consumer. If it fails, it has written
// nothing.
func (q *Queue[T]) Put(tx *kv.Tx, v T, opts ...PutOption) error {
	c := putConfig{due: time.Now()}
	for _, o := range opts {
		o(&c)
	}
	data, err := q.encode(v)
	if err != nil {
		return err
	}
	e, id := entry{data: data}, q.newID(c.due)
	if c.unique != nil {
		if e.Unique = []byte(*c.unique); len(e.Unique) == 0 {
			return fmt.Errorf("%w: the key of Unique is empty", kv.ErrInvalid)
		} else if len(e.Unique) > MaxUniqueSize {
			return fmt.Errorf("%w: the key of Unique has more than %d bytes",
				kv.ErrTooLarge, MaxUniqueSize)
		}
		key := q.keys.key(uniques, *c.unique)
		if _, err := tx.Get(key); !errors.Is(err, kv.ErrNotFound) {
			return err
		}
		tx.Set(key, []byte(id))
	}
	q.wait(tx, id, e, c.due)
	return nil
}

func (q *Queue[T]) encode(v T) ([]byte, error) {
	data, err := json.Marshal(v)
	if err != nil {
		return nil, fmt.Errorf("%w: a job of queue %q: %w", kv.ErrInvalid, q.name, err)
	} else if len(data) > MaxJobSize {
		return nil, fmt.Errorf("%w: a job of queue %q has more than %d bytes",
			kv.ErrTooLarge, q.name, MaxJobSize)
	}
	return data, nil
}

// newID returns an ID that begins with the time at which the job is due. IDs with one time sort as
// they were drawn, so those jobs keep their order.
func (q *queue) newID(due time.Time) string {
	millis := min(max(due.UnixMilli(), time.Now().UnixMilli()), 1<<44-1)
	return fmt.Sprintf("%011x%06x%.12s", millis, q.puts.Add(1)%(1<<24), rand.Text())
}
