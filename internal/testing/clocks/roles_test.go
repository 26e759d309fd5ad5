//go:build heavy

package clocks

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvarchive"
	"github.com/hessonite/kv/kvlock"
	"github.com/hessonite/kv/kvqueue"
	"github.com/hessonite/kv/kvtest"
)

// The hosts of a trial. The first one has the wrong clock, unless that is a worker's.
const first, witness, third = 0, 1, 2

// trial is one way in which one clock is wrong.
type trial struct {
	role      string
	shift     time.Duration
	fromStart bool // the host starts with that clock
	forGood   bool // or else it is right again after three seconds
	oneDown   bool // the third host is down meanwhile
}

func (p trial) String() string {
	return fmt.Sprintf("%s,%dd,start=%t,forGood=%t,oneDown=%t",
		p.role, p.shift/day, p.fromStart, p.forGood, p.oneDown)
}

// TestOneWrongClock runs all 120 trials at full size. The smaller sizes have each role.
func TestOneWrongClock(t *testing.T) {
	count, stride := 0, testkit.BySize(29, 7, 1)
	for _, role := range []string{"primary", "replica", "leader", "holder", "worker"} {
		for _, shift := range []time.Duration{year, to1970, day} {
			for bits := range 8 {
				p := trial{role, shift, bits&1 != 0, bits&2 != 0, bits&4 != 0}
				if count++; count%stride == 1%stride {
					t.Run(p.String(), func(t *testing.T) { kvtest.Bubble(t, p.run) })
				}
			}
		}
	}
}

func (p trial) run(t *testing.T) {
	c, wrong := kvtest.NewHosts(t, 3), first
	if p.role == "worker" {
		wrong = c.AddWorker()
	}
	must(t, c.Node(witness).Set(t.Context(), []byte("long"), nil, kv.TTL(time.Hour)))
	ends := time.Now().Add(time.Hour)
	if p.oneDown {
		c.Kill(third)
		c.Settle()
	}
	if p.fromStart {
		c.ShiftClock(wrong, p.shift)
		c.Restart(wrong)
	}
	p.assignRole(t, c)
	s := startService(t, c.Node(wrong), c.Node(witness))
	holder := witness
	if p.role == "holder" {
		holder = wrong
	}
	store := kvarchive.Dir(t.TempDir())
	archive(c.Node(holder), store)

	c.ShiftClock(wrong, p.shift)
	for second := range 14 {
		if second == 3 && !p.forGood {
			c.ShiftClock(wrong, 0)
		}
		s.step(second)
		if second != 2 && second != 13 {
			continue
		}
		var want []string
		if second == 2 || p.forGood {
			want = []string{kvtest.ID(wrong)}
		}
		got := named(t, c.Node(witness), "wrong_clock")
		if !slices.EqualFunc(got, want, strings.HasPrefix) { // a worker's ID has a random end
			t.Fatalf("in second %d: got wrong clocks on %q, want %q", second, got, want)
		}
	}
	s.checkJobs()
	checkCuts(t, store)
	it, err := c.Node(witness).Lookup(t.Context(), []byte("long"))
	must(t, err)
	near(t, "the expiry of an older entry", it.ExpiresAt, ends)
}

func (p trial) assignRole(t *testing.T, c *kvtest.Hosts) {
	switch p.role {
	case "primary":
		makePrimary(t, c, first)
	case "leader": // elections are random
		for try := 0; c.Host(first).Coordinator().Status().Leader != kvtest.ID(first); try++ {
			leader := witness
			if c.Host(first).Coordinator().Status().Leader == kvtest.ID(third) && !p.oneDown {
				leader = third
			}
			if c.Restart(leader); try == 50 {
				t.Fatal("the first host does not become the voters' leader")
			}
		}
	default:
		makePrimary(t, c, witness)
	}
	c.Settle()
}

func checkCuts(t *testing.T, store kvarchive.Store) {
	t.Helper()
	all, err := kvarchive.Moments(t.Context(), store)
	must(t, err)
	if len(all) == 0 {
		t.Fatal("got no cut")
	}
	oldest, newest := time.Since(all[0].Time), time.Since(all[len(all)-1].Time)
	if newest < -time.Second || newest > 2*time.Second || oldest < keep || oldest > keep+4*time.Second {
		t.Fatalf("got cuts of ages from %v to %v, want one each second for %v", newest, oldest, keep)
	}
}

// service uses all that goes by the time, through the host with the wrong clock and through another.
type service struct {
	t     *testing.T
	nodes []*kv.Node
	began time.Time
	lock  *kvlock.Lock // held by the host with the wrong clock
	jobs  *kvqueue.Queue[time.Time]

	mu            sync.Mutex
	put, ran, due int // jobs with a delay, their runs, and runs of the periodic job
}

const life = 2 * time.Second // of the entries that each step writes, and the delay of its jobs

func startService(t *testing.T, wrong, other *kv.Node) *service {
	s := &service{t: t, nodes: []*kv.Node{wrong, other},
		jobs: kvqueue.New[time.Time]("jobs", kvqueue.Options{Lease: 5 * time.Second})}
	var err error
	s.lock, err = kvlock.Acquire(t.Context(), wrong, "held", 5*time.Second)
	must(t, err)
	each := kvqueue.Schedule{Every: time.Second}
	must(t, s.jobs.Repeat(t.Context(), wrong, "each", each, time.Time{}))
	wrong.Go(func(ctx context.Context) { _ = s.jobs.Work(ctx, wrong, 2, s.runJob) })
	s.began = time.Now()
	return s
}

func (s *service) runJob(_ context.Context, j *kvqueue.Job[time.Time]) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	due := j.Value
	if j.Period.IsZero() {
		s.ran++
	} else {
		s.due, due = s.due+1, j.Period
	}
	if time.Since(due).Abs() > time.Second {
		s.t.Errorf("got a job at %v, want it at %v", time.Now().UTC(), due.UTC())
	}
	return nil
}

// step does the work of one second, and waits for its end.
func (s *service) step(second int) {
	for i, n := range s.nodes {
		s.useEntries(n, func(second int, how string) []byte {
			return fmt.Appendf(nil, "%d/%d/%s", i, second, how)
		}, second)
		s.useOnce(n, 2*second+i+1)
		if _, err := kvlock.TryAcquire(s.t.Context(), n, "held", time.Second); !errors.Is(err,
			kvlock.ErrHeld) || s.lock.Context().Err() != nil {
			s.t.Fatalf("in second %d the lock is lost: another try has got %v", second, err)
		}
		if second < 10 {
			must(s.t, n.Transact(s.t.Context(), func(tx *kv.Tx) error {
				return errors.Join(s.jobs.Put(tx, time.Now()),
					s.jobs.Put(tx, time.Now().Add(life), kvqueue.Delay(life)),
					s.jobs.Put(tx, time.Now().Add(time.Hour), kvqueue.Delay(time.Hour)))
			}))
			s.put += 2
		}
	}
	time.Sleep(time.Until(s.began.Add(time.Duration(second+1) * time.Second)))
}

func (s *service) useEntries(n *kv.Node, key func(second int, how string) []byte, second int) {
	t, ctx := s.t, s.t.Context()
	must(t, n.Set(ctx, key(second, "ttl"), nil, kv.TTL(life)))
	must(t, n.Set(ctx, key(second, "at"), nil, kv.ExpireAt(n.Now().Add(life))))
	must(t, n.Set(ctx, key(second, "touch"), nil, kv.TTL(life/2)))
	_, err := n.Touch(ctx, key(second, "touch"), life)
	must(t, err)
	must(t, n.Transact(ctx, func(tx *kv.Tx) error {
		tx.Set(key(second, "tx"), nil, kv.ExpireAt(tx.Now().Add(life)))
		return nil
	}))
	for _, how := range []string{"ttl", "at", "touch", "tx"} {
		if _, err := n.Get(ctx, key(second-1, how)); err != nil && second > 0 {
			t.Fatalf("%s is lost a second before its expiry: %v", key(second-1, how), err)
		}
		if _, err := n.Get(ctx, key(second-3, how)); !errors.Is(err, kv.ErrNotFound) {
			t.Fatalf("a second after the expiry of %s: got %v, want it gone", key(second-3, how), err)
		}
	}
}

// useOnce counts once, although it sends the write through both hosts.
func (s *service) useOnce(drawer *kv.Node, want int) {
	id := drawer.NewRequestID()
	for _, n := range s.nodes {
		_, err := n.Add(s.t.Context(), []byte("count"), 1, kv.Once(id))
		must(s.t, err)
	}
	got, err := drawer.Get(s.t.Context(), []byte("count"))
	if must(s.t, err); string(got) != strconv.Itoa(want) {
		s.t.Fatalf("got the count %s, want %d", got, want)
	}
}

func (s *service) checkJobs() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if periods := int(time.Since(s.began) / time.Second); s.ran != s.put || s.due < periods-1 ||
		s.due > periods+1 {
		s.t.Fatalf("got %d jobs and %d periodic ones, want %d and %d", s.ran, s.due, s.put, periods)
	}
}
