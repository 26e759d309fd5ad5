package member

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"math/bits"
	"math/rand/v2"
	"strconv"
	"sync"
	"sync/atomic"
	"time"
)

// CallTimeout is the deadline of each call.
const CallTimeout = 10 * time.Second

// key is the i-th key, such as "u0000012.i3". Ten items share the prefix of a user.
func key(i int) string { return fmt.Sprintf("%si%d", prefix(i), i%10) }

func prefix(i int) string { return fmt.Sprintf("u%07d.", i/10) }

// Plus adds to a number in decimal. Any other value counts as zero.
func Plus(value string, delta int) string {
	n, _ := strconv.Atoi(value)
	return strconv.Itoa(n + delta)
}

// Add counts the calls of another client or member, which ran at the same time.
func (r *Report) Add(o Report) {
	r.Calls += o.Calls
	r.Errors += o.Errors
	r.Late += o.Late
	r.Error, r.Took = cmp.Or(r.Error, o.Error), max(r.Took, o.Took)
	r.History = cmp.Or(r.History, o.History)
	if r.Latencies == nil {
		r.Latencies = map[time.Duration]int{}
	}
	for d, n := range o.Latencies {
		r.Latencies[d] += n
	}
}

// note keeps eight bits of a latency. They are exact to 1 %, and keep the report small.
func (r *Report) note(took time.Duration) {
	drop := max(bits.Len64(uint64(took))-8, 0)
	r.Latencies[took>>drop<<drop]++
}

// client is one goroutine of the service. It makes one call after the other.
type client struct {
	*service
	source *rand.ChaCha8
	rnd    *rand.Rand
	buf    []byte
	report Report
}

// newClient seeds the client anew for each order. Otherwise a measurement would repeat the calls of
// its warm-up: it would read what was just read, and write the values that are stored already.
func (s *service) newClient(i int, do Kind) *client {
	source := rand.NewChaCha8(sha256.Sum256(fmt.Append(nil, s.Host, i, do, s.done)))
	return &client{service: s, source: source, rnd: rand.New(source), buf: make([]byte, 2*s.Size),
		report: Report{Latencies: map[time.Duration]int{}}}
}

// drive runs the clients of an order.
func (s *service) drive(o Order) (Report, error) {
	var all sync.WaitGroup
	var next atomic.Int64
	clients, errs := make([]*client, o.Clients), make([]error, o.Clients)
	began := time.Now()
	for i := range clients {
		c := s.newClient(i, o.Do)
		clients[i] = c
		all.Go(func() {
			switch o.Do {
			case Load, ListAll, ReadAllLocal:
				errs[i] = c.callOnceEach(o.Do, &next)
			default:
				errs[i] = c.callAtRandom(o, began)
			}
		})
	}
	all.Wait()
	sum := Report{Took: time.Since(began)}
	for _, c := range clients {
		sum.Add(c.report)
	}
	return sum, cmp.Or(errs...)
}

// callAtRandom makes calls for random keys until the order's time is over, and at least one.
func (c *client) callAtRandom(o Order, began time.Time) error {
	for more := true; more; more = time.Since(began) < o.Lasting {
		if err := c.timed(o, c.rnd.IntN(o.Keys)); errors.Is(err, errors.ErrUnsupported) {
			return err
		}
	}
	return nil
}

// nthEntry returns the entry for this host's n-th call of a kind that covers all data once. It
// returns false when the host has done its share.
func (c Config) nthEntry(do Kind, n int) (int, bool) {
	switch {
	case c.Alone && c.Host > 0:
		return 0, false
	case !c.Alone && do != ReadAllLocal:
		n = n*Hosts + c.Host
	}
	if do != ListAll {
		return n, n < c.Entries
	}
	perList := 10
	if c.Records {
		perList = perTenant
	}
	// Steps of a large prime visit each list once. In key order, neighbours would share their
	// blocks.
	const prime = 1_000_003
	lists := (c.Entries + perList - 1) / perList
	return n * prime % lists * perList, n < lists
}

// callOnceEach does this host's share of a kind that covers all data once. It repeats a call that
// fails, because later works need every entry.
func (c *client) callOnceEach(do Kind, next *atomic.Int64) error {
	for {
		i, ok := c.nthEntry(do, int(next.Add(1)-1))
		if !ok {
			return nil
		}
		for began := time.Now(); ; {
			err := c.timed(Order{Do: do}, i)
			if err == nil {
				break
			}
			if time.Since(began) > patience {
				return err
			}
		}
	}
}

// timed makes one call for the i-th key, and counts it.
func (c *client) timed(o Order, i int) error {
	ctx, cancel := context.WithTimeout(context.Background(), CallTimeout)
	defer cancel()
	began := time.Now()
	err := c.call(ctx, o, i)
	c.report.note(time.Since(began))
	if err != nil {
		c.report.Errors, c.report.Error = c.report.Errors+1, err.Error()
		time.Sleep(10 * time.Millisecond) // or a call that fails at once would take a processor
		return err
	}
	c.report.Calls++
	return nil
}

func (c *client) call(ctx context.Context, o Order, i int) error {
	switch o.Do {
	case PutJobs:
		return c.putJob(ctx, o)
	case ListRecords, ListAnywhere, ListBesideWrites:
		return c.listRecords(ctx, i, o.Do)
	case ListScreen:
		return c.listScreen(ctx, o.Screen)
	case Trade:
		return c.trade(ctx)
	case Load, Overwrite, ChangeScore, ChangeText:
		if c.Records {
			return c.table.PutRecord(ctx, c.record(i, o.Do))
		}
		return c.store.Set(ctx, key(i), c.value())
	case Read, ReadLocal, ReadAllLocal:
		return c.store.Get(ctx, key(i), o.Do != Read)
	case List, ListSorted, ListAll:
		if c.Records {
			_, err := c.table.ListRecords(ctx, tenant(i), 0, perTenant)
			return err
		}
		found, err := c.store.List(ctx, prefix(i), o.Do == ListSorted)
		if err == nil && found != 10 {
			err = fmt.Errorf("%s has %d items instead of 10", prefix(i), found)
		}
		return err
	case Count:
		return c.store.Count(ctx, "c"+strconv.Itoa(i))
	case Transfer:
		return c.store.Transfer(ctx, key(i), key((i+1+c.rnd.IntN(o.Keys-1))%o.Keys))
	}
	return errors.ErrUnsupported
}

// value is random, so that no store gains by compression. Its size varies by a quarter either way.
func (c *client) value() []byte {
	v := c.buf[:c.Size*3/4+c.rnd.IntN(c.Size/2+1)]
	_, _ = c.source.Read(v)
	return v
}

// outlast begins a write every 50 ms, until one succeeds. Some stores keep a write until they have
// a leader again, and others lose it. With a single writer, its deadline would favour one of them.
func (s *service) outlast(ctx context.Context) (Report, error) {
	var all sync.WaitGroup
	var failed atomic.Int64
	writes, stop := context.WithCancel(ctx)
	defer stop()
	for i, tick := 0, time.Tick(50*time.Millisecond); writes.Err() == nil; i++ {
		all.Go(func() {
			call, cancel := context.WithTimeout(writes, CallTimeout)
			defer cancel()
			if s.store.Set(call, key(i%s.Entries), make([]byte, s.Size)) == nil {
				stop()
			} else if writes.Err() == nil {
				failed.Add(1)
			}
		})
		select {
		case <-tick:
		case <-writes.Done():
		}
	}
	all.Wait()
	return Report{Calls: 1, Errors: int(failed.Load())}, ctx.Err()
}

// compute keeps a processor busy until the process ends.
func compute(allocate bool) {
	var sum [sha256.Size]byte
	var garbage atomic.Pointer[[4096]byte]
	for {
		sum = sha256.Sum256(sum[:])
		if allocate {
			garbage.Store(new([4096]byte))
		}
	}
}
