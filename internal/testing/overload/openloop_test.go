//go:build heavy

package overload

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvlock"
	"github.com/hessonite/kv/kvqueue"
	"github.com/hessonite/kv/kvtable"
	"github.com/hessonite/kv/kvtest"
)

type doc struct {
	ID   int
	Body []byte
}

var (
	docs = kvtable.New("docs", func(d doc) kvtable.Key { return kvtable.K(d.ID) })
	jobs = kvqueue.New[[]byte]("jobs", kvqueue.Options{})
)

// writes are the kinds of writes, each of about as many bytes as value has.
var writes = map[string]func(ctx context.Context, n *kv.Node, value []byte) error{
	"set": func(ctx context.Context, n *kv.Node, value []byte) error {
		return n.Set(ctx, anyKey(), value)
	},
	"insert": func(ctx context.Context, n *kv.Node, value []byte) error {
		return n.Transact(ctx, func(tx *kv.Tx) error {
			return docs.Insert(tx, doc{rand.Int(), value})
		})
	},
	"job": func(ctx context.Context, n *kv.Node, value []byte) error {
		return n.Transact(ctx, func(tx *kv.Tx) error { return jobs.Put(tx, value) })
	},
	"groups": func(ctx context.Context, n *kv.Node, value []byte) error {
		return n.Transact(ctx, func(tx *kv.Tx) error {
			for range 4 { // in two of the three groups, or in all
				tx.Set(fmt.Append(nil, "k", rand.Int()), value[:len(value)/4])
			}
			return nil
		})
	},
}

// trial is one run of TestOpenLoop.
type trial struct {
	write    string
	behind   string // "disk" or "link"
	deadline time.Duration
	from     string // "all" hosts, or "remote" for those that are not the primary
	cancels  bool
}

func trials() []trial {
	list := []trial{{"set", "link", time.Second, "remote", false}}
	if testkit.BySize(true, true, false) {
		return append(list, trial{"job", "link", time.Second, "all", false},
			trial{"groups", "link", time.Second, "all", false})
	}
	list = append(list, trial{"set", "link", time.Second, "remote", true},
		trial{"set", "disk", time.Second, "remote", true})
	for _, write := range []string{"set", "insert", "job", "groups"} {
		for _, behind := range []string{"disk", "link"} {
			list = append(list, trial{write, behind, time.Second, "all", false},
				trial{write, behind, 5 * time.Second, "all", false})
		}
	}
	return list
}

// Clients offer half of the capacity, then once, twice and five times as much, and then half again.
// Meanwhile another host holds a lock, and writes a small key.
func TestOpenLoop(t *testing.T) {
	testkit.Slow(t)
	for _, tr := range trials() {
		name := fmt.Sprintf("%s-%s-%v-%s", tr.write, tr.behind, tr.deadline, tr.from)
		if tr.cancels {
			name += "-cancels"
		}
		t.Run(name, func(t *testing.T) {
			kvtest.Bubble(t, tr.run)
		})
	}
}

// setUp returns hosts behind the trial's bottleneck, and the value to write.
func (tr trial) setUp(t *testing.T) (*kvtest.Hosts, []byte) {
	c := newHosts(t, tr.write == "groups", 2*time.Millisecond)
	must(t, docs.Prepare(t.Context(), c.Node(0)))
	if tr.behind == "disk" {
		slowDisks(c, min(tr.deadline/12, 300*time.Millisecond))
		return c, noise(100_000)
	}
	narrowLinks(c, 500_000)
	return c, noise(10_000)
}

func (tr trial) run(t *testing.T) {
	c, value := tr.setUp(t)
	time.Sleep(3 * time.Second)
	primary, before := c.Primary([]byte("small")), primaries(c)
	other := c.Node((primary + 1) % 3)
	write := func(ctx context.Context) error {
		host := rand.N(3)
		if tr.from == "remote" {
			host = (primary + 1 + rand.N(2)) % 3
		}
		return writes[tr.write](ctx, c.Node(host), value)
	}
	capacity := closedLoop(t, 128, 2*tr.deadline, write)

	lock, err := kvlock.Acquire(t.Context(), other, "lock", 3*tr.deadline)
	must(t, err)
	stop := meanwhile(func() {
		ctx, cancel := context.WithTimeout(t.Context(), 2*tr.deadline)
		defer cancel()
		if err := other.Set(ctx, []byte("small"), []byte("x")); err != nil {
			t.Errorf("a small write got %v", err)
		}
	})
	load := &clients{t: t, call: write, deadline: tr.deadline, cancels: tr.cancels}
	half := load.offer(capacity/2, tr.deadline)
	once := load.offer(capacity, tr.deadline)
	twice := load.offer(2*capacity, 2*tr.deadline)
	if tr.cancels { // the store learns their patience only when the first of them give up
		load.offer(5*capacity, 2*tr.deadline)
	}
	fivefold := load.offer(5*capacity, 4*tr.deadline)
	load.offer(capacity/2, 2*tr.deadline)
	after := load.offer(capacity/2, 3*tr.deadline)
	load.wg.Wait()
	stop()

	t.Logf("capacity %.0f/s; of that succeed %.0f%%, %.0f%%, %.0f%%, %.0f%%; afterwards %d of %d; "+
		"tries turned away %d, unconfirmed %d", capacity, 100*half.perSecond/capacity,
		100*once.perSecond/capacity, 100*twice.perSecond/capacity, 100*fivefold.perSecond/capacity,
		after.succeeded.Load(), after.offered, load.turnedAway.Load(), load.unconfirmed.Load())
	if fivefold.perSecond < 0.7*capacity {
		t.Errorf("at five times the capacity of %.0f/s, %.0f/s succeeded; want 70%% of it",
			capacity, fivefold.perSecond)
	}
	for _, p := range []*phase{half, after} {
		if got := p.succeeded.Load(); float64(got) < 0.95*float64(p.offered) {
			t.Errorf("at half of the capacity, %d of %d succeeded; want nearly all", got, p.offered)
		}
	}
	if now := primaries(c); now != before {
		t.Errorf("a primary has moved: the epochs were %s, and are %s", before, now)
	}
	if errors.Is(context.Cause(lock.Context()), kvlock.ErrLost) {
		t.Error("the lock was lost")
	}
	must(t, lock.Release(t.Context()))
}
