//go:build heavy

package kvqueue

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/rawqueue/periodic"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvhost"
	"github.com/hessonite/kv/kvtest"
)

var minutely = Schedule{Every: time.Minute}

// billing is a service whose schedules run each minute. The value of each is its name.
type billing struct {
	*testing.T
	hosts *kvtest.Hosts
	q     *Queue[string]
	began time.Time
	// parts returns those that a host gets at its next start.
	parts func(host int) []kv.Part

	mu   sync.Mutex
	runs []string // such as "invoices 3", for the third minute
	log  strings.Builder
}

func newBilling(t *testing.T) *billing {
	return &billing{T: t, q: New[string]("bills", Options{}), began: time.Now()}
}

// withBilling starts hosts of a release that has the schedule "invoices".
func withBilling(t *testing.T, hosts int, f func(*billing)) {
	kvtest.Bubble(t, func(t *testing.T) {
		b := newBilling(t)
		b.release("invoices")
		b.hosts = kvtest.NewHosts(t, hosts, kvtest.WithHostOptions(func(i int, o *kvhost.Options) {
			o.Parts = b.parts(i)
			o.Logger = hclog.New(&hclog.LoggerOptions{Output: b, Level: hclog.Warn})
		}))
		f(b)
	})
}

func (b *billing) Write(line []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.log.Write(line)
}

func (b *billing) bill(ctx context.Context, n *kv.Node, j *Job[string]) error {
	err := n.Transact(ctx, j.Done)
	if err != nil && !errors.Is(err, kv.ErrUnconfirmed) {
		return err
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.runs = append(b.runs, fmt.Sprint(j.Value, " ", j.Period.Sub(b.began).Minutes()))
	return nil
}

func (b *billing) partsWith(schedules ...string) []kv.Part {
	parts := []kv.Part{Worker(b.q, 2, b.bill)}
	for _, name := range schedules {
		parts = append(parts, Periodic(b.q, name, minutely, name))
	}
	return parts
}

// release makes all later starts declare some schedules.
func (b *billing) release(schedules ...string) {
	b.parts = func(int) []kv.Part { return b.partsWith(schedules...) }
}

// until sleeps until some minutes after the beginning.
func (b *billing) until(minutes float64) {
	time.Sleep(time.Until(b.began.Add(time.Duration(minutes * float64(time.Minute)))))
}

// hasRun checks the runs since its last call.
func (b *billing) hasRun(want ...string) {
	b.Helper()
	b.mu.Lock()
	defer b.mu.Unlock()
	slices.Sort(b.runs)
	if !slices.Equal(b.runs, want) {
		b.Fatalf("got the runs %q, want %q", b.runs, want)
	}
	b.runs = nil
}

func (b *billing) hasHeld(n *kv.Node, want ...string) {
	b.Helper()
	var held []string
	for r, err := range b.q.Schedules(n.Reader(b.Context())) {
		must(b, err)
		if r.Held {
			held = append(held, r.Name)
		}
	}
	if !slices.Equal(held, want) {
		b.Fatalf("got the held schedules %q, want %q", held, want)
	}
}

func (b *billing) hasLogged(want string) {
	b.Helper()
	b.mu.Lock()
	defer b.mu.Unlock()
	if !strings.Contains(b.log.String(), want) {
		b.Fatalf("got the log %s, want %q", &b.log, want)
	}
}

// startProgram does on a node what a host does at the start of a program.
func (b *billing) startProgram(n *kv.Node, program string, schedules ...string) {
	ctx, start := periodic.Begin(b.Context(), n, program)
	for _, name := range schedules {
		must(b, Periodic(b.q, name, minutely, name).Prepare(ctx, n))
	}
	start.Accept(ctx)
}

func (b *billing) work(n *kv.Node) {
	work(n, b.q, 1, func(ctx context.Context, j *Job[string]) error { return b.bill(ctx, n, j) })
}

func TestARenamedScheduleRunsOnceAlsoThroughARollback(t *testing.T) {
	testkit.Slow(t)
	withBilling(t, 1, func(b *billing) {
		b.until(1.5)
		b.release("billing")
		b.hosts.Kill(0)
		b.hosts.Restart(0)
		b.until(3.5)
		b.hasRun("billing 2", "billing 3", "invoices 1")
		b.hasHeld(b.hosts.Node(0), "invoices")

		b.release("invoices")
		b.hosts.Restart(0)
		b.hasLogged("schedule=invoices first=2000-01-01T00:02:00Z until=2000-01-01T00:03:3")
		b.until(4.5)
		b.hasRun("invoices 4")
		b.hasHeld(b.hosts.Node(0), "billing")
	})
}

func TestAScheduleStopsWithTheLastPartOfItsProgram(t *testing.T) {
	testkit.Slow(t)
	for name, hasConsumer := range map[string]bool{"a consumer": true, "no consumer": false} {
		t.Run(name, func(t *testing.T) {
			withBilling(t, 1, func(b *billing) {
				b.parts = func(int) []kv.Part { return nil }
				b.hosts.Restart(0)
				if hasConsumer {
					b.work(b.hosts.Node(0))
				}
				b.until(1.5)
				b.hasHeld(b.hosts.Node(0), "invoices")
				b.hosts.Stop(0)
				b.until(10.5)
				b.release("invoices")
				b.hosts.Restart(0)
				b.until(11.5)
				b.hasRun("invoices 11")
			})
		})
	}
}

func TestAQueueThatIsRemovedWithItsWorkerHasNothingDue(t *testing.T) {
	testkit.Slow(t)
	withBilling(t, 1, func(b *billing) {
		b.parts = func(int) []kv.Part { return nil }
		b.hosts.Restart(0)
		n := b.hosts.Node(0)
		hasDue := func(count int, oldest time.Duration) {
			b.Helper()
			s, err := b.q.Stats(b.Context(), n)
			must(b, err)
			trouble, err := b.q.store.Trouble(b.Context(), n)
			must(b, err)
			if s.Due != count || s.Scheduled != 0 || s.OldestDue.Round(time.Minute) != oldest ||
				trouble.OldestDue.Round(time.Minute) != oldest {
				b.Errorf("got %+v, and %v for the status; want %d due for %v", s, trouble.OldestDue,
					count, oldest)
			}
		}
		b.until(0.5)
		hasDue(0, 0)
		b.until(10)
		hasDue(0, 0)

		// Other jobs still lack their consumer.
		transact(b.T, n, func(tx *kv.Tx) error { return b.q.Put(tx, "first", Lane("acme")) })
		b.until(12)
		hasDue(1, 2*time.Minute)
		transact(b.T, n, func(tx *kv.Tx) error { return b.q.Put(tx, "second") })
		_, err := b.q.CancelLane(b.Context(), n, "acme")
		must(b, err)
		b.until(15)
		hasDue(1, 3*time.Minute)
	})
}

func TestAPeriodFromBeforeTheRemovalStillRuns(t *testing.T) {
	testkit.Slow(t)
	withBilling(t, 1, func(b *billing) {
		b.hosts.Stop(0)
		b.until(1.5)
		b.release("billing")
		b.hosts.Restart(0)
		b.until(2.5)
		b.hasRun("billing 2", "invoices 1")
	})
}

func TestADroppedScheduleRunsWhileAProcessDeclaresIt(t *testing.T) {
	testkit.Slow(t)
	for name, end := range map[string]func(*kvtest.Hosts, int){
		"stop": (*kvtest.Hosts).Stop, "kill": (*kvtest.Hosts).Kill} {
		t.Run(name, func(t *testing.T) {
			withBilling(t, 1, func(b *billing) {
				old := b.hosts.AddWorker()
				b.release()
				b.hosts.Restart(0)
				b.until(2.5)
				b.hasRun("invoices 1", "invoices 2")
				b.hasHeld(b.hosts.Node(0))
				end(b.hosts, old)
				b.until(3.5)
				b.hasRun()
				b.hasHeld(b.hosts.Node(0), "invoices")
			})
		})
	}
}

func TestRestartsAFailoverAndAnOutageCostNoRun(t *testing.T) {
	testkit.Slow(t)
	withBilling(t, 3, func(b *billing) {
		b.until(0.99)
		for i := range 3 {
			b.hosts.Restart(i)
		}
		b.until(1.99)
		b.hosts.Kill(b.hosts.Primary(b.q.Prefix()))
		b.until(2.7)
		b.hasRun("invoices 1", "invoices 2")
		for i := range 3 {
			if b.hosts.Running(i) {
				b.hosts.Kill(i)
			}
		}
		b.until(62.5)
		b.hosts.Restart(0, 1, 2)
		b.until(63.1)
		b.hasRun("invoices 3", "invoices 63")
	})
}

// One program runs as a host that only works, and as a client that also declares the schedule.
func TestTheRestartOfTheRoleThatDeclaresAScheduleCostsNoRun(t *testing.T) {
	testkit.Slow(t)
	withBilling(t, 1, func(b *billing) {
		web := b.hosts.AddWorker()
		b.parts = func(host int) []kv.Part {
			if host == web {
				return b.partsWith("invoices")
			}
			return b.partsWith()
		}
		b.hosts.Restart(0)
		b.until(0.9)
		b.hosts.Stop(web)
		b.until(1.3)
		b.hosts.Restart(web)
		b.until(1.5)
		b.hasRun("invoices 1")

		b.hosts.Restart(0)
		b.until(1.9)
		b.hosts.Stop(web)
		b.hosts.Stop(0)
		b.until(61.2)
		b.hosts.Restart(0)
		b.until(61.5)
		b.hosts.Restart(web)
		b.until(62.5)
		b.hasRun("invoices 2", "invoices 62")
	})
}

func TestOnlyItsOwnProgramDropsASchedule(t *testing.T) {
	testkit.Slow(t)
	withBilling(t, 1, func(b *billing) {
		web := b.hosts.AddWorker()
		b.startProgram(b.hosts.Node(web), "web", "invoices", "report")
		b.hosts.Stop(web) // it is scaled to zero
		b.release()
		b.hosts.Restart(0)
		b.until(1.5)
		b.hasRun("invoices 1", "report 1")
		b.hasHeld(b.hosts.Node(0))
	})
}

func TestAScheduleOfRepeatStaysForGood(t *testing.T) {
	testkit.Slow(t)
	withBilling(t, 1, func(b *billing) {
		n := b.hosts.Node(0)
		must(b, b.q.Repeat(b.Context(), n, "invoices", minutely, "invoices"))
		must(b, Periodic(b.q, "by-hand", minutely, "by-hand").Prepare(b.Context(), n))
		b.release()
		b.hosts.Restart(0)
		b.until(1.5)
		b.hasRun("by-hand 1", "invoices 1")
	})
}

func TestAFailedStartLeavesTheSchedulesOfTheReleaseBefore(t *testing.T) {
	testkit.Slow(t)
	withBilling(t, 1, func(b *billing) {
		refused := kv.PartFunc(func(context.Context, *kv.Node) error { return errors.New("no") })
		b.parts = func(int) []kv.Part { return append(b.partsWith("billing"), refused) }
		b.hosts.Start(1)
		b.until(1.5)
		b.hasLogged("cannot be prepared")
		b.hasRun("invoices 1")
		b.hasHeld(b.hosts.Node(0), "billing")
	})
}

func TestWhatAnIdleScheduleWrites(t *testing.T) {
	testkit.Slow(t)
	bubble(t, func(t *testing.T, n *kv.Node) {
		q := New[int]("q", Options{})
		writesInAnHour := func() (count int) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
			defer cancel()
			from, err := n.Position(ctx)
			must(t, err)
			for _, err := range n.Watch(ctx, []byte("kvqueue/"), from) {
				if err == nil {
					count++
				}
			}
			return count
		}
		ctx, start := periodic.Begin(t.Context(), n, "shop")
		must(t, Periodic(q, "p", Schedule{Cron: "@daily"}, 0).Prepare(ctx, n))
		start.Accept(ctx)
		if count := writesInAnHour(); count != 0 {
			t.Errorf("got %d writes for a declared schedule", count)
		}
		ctx, later := periodic.Begin(t.Context(), n, "shop")
		later.Accept(ctx)
		if count := writesInAnHour(); count == 0 || count > 12 {
			t.Errorf("got %d writes for a schedule that a process vouches for", count)
		}
	})
}
