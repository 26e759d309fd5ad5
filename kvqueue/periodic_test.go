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
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/feature"
	"github.com/hessonite/kv/internal/rawqueue/periodic"
	"github.com/hessonite/kv/internal/survey"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvhost"
	"github.com/hessonite/kv/kvtest"
	"github.com/hessonite/kv/transport"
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

// hasDead checks the dead letters, and returns their IDs.
func (b *billing) hasDead(n *kv.Node, want ...string) (ids []string) {
	b.Helper()
	var dead []string
	for j, err := range b.q.Dead(n.Reader(b.Context()), "") {
		must(b, err)
		dead = append(dead, j.Value)
		ids = append(ids, j.ID)
	}
	if !slices.Equal(dead, want) {
		b.Fatalf("got the dead letters %q, want %q", dead, want)
	}
	return ids
}

// addClient starts a client host with some parts, and leaves the other hosts theirs.
func (b *billing) addClient(parts ...kv.Part) int {
	host, others := b.hosts.Len(), b.parts
	b.parts = func(i int) []kv.Part {
		if i == host {
			return parts
		}
		return others(i)
	}
	return b.hosts.AddWorker()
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
func (b *billing) startProgram(n *kv.Node, schedules ...string) {
	ctx, start := periodic.Begin(b.Context(), n)
	for _, name := range schedules {
		must(b, Periodic(b.q, name, minutely, name).Prepare(ctx, n))
	}
	must(b, start.Accept(ctx))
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
		b.hasLogged("schedule=invoices period=2000-01-01T00:02:00Z other=billing")
		b.hasLogged("schedule=invoices first=2000-01-01T00:03:00Z until=2000-01-01T00:03:3")
		b.until(4.5)
		b.hasRun("invoices 4")
		n := b.hosts.Node(0)
		b.hasHeld(n, "billing")

		// A person decides that the period should run all the same.
		id := b.hasDead(n, "invoices")[0]
		transact(b.T, n, func(tx *kv.Tx) error { return b.q.Retry(tx, id) })
		b.until(5.5)
		b.hasRun("invoices 2", "invoices 5")
		b.hasDead(n)
	})
}

// The canary has never run, so the old name is not newer than it.
func TestANewNameDoesNotRepeatThePeriodAfterItsCanaryWasWithdrawn(t *testing.T) {
	testkit.Slow(t)
	withBilling(t, 1, func(b *billing) {
		b.until(0.2)
		b.hosts.Stop(b.addClient(b.partsWith("billing")...))
		b.until(1.5)
		b.release("billing")
		b.hosts.Restart(0)
		b.until(2.5)
		b.hasRun("billing 2", "invoices 1")
		b.hasDead(b.hosts.Node(0), "billing")
	})
}

func TestANewNameWithAnEarlierTimeCountsAsHavingRun(t *testing.T) {
	testkit.Slow(t)
	withBilling(t, 1, func(b *billing) {
		b.until(1.2)
		earlier := Schedule{Every: time.Minute, Offset: 30 * time.Second}
		b.parts = func(int) []kv.Part {
			return append(b.partsWith(), Periodic(b.q, "billing", earlier, "billing"))
		}
		b.hosts.Restart(0)
		b.until(2.2)
		b.release("invoices")
		b.hosts.Restart(0)
		b.until(2.4)
		b.hasRun("billing 1.5", "invoices 1")
		b.hasDead(b.hosts.Node(0), "invoices")
	})
}

func TestARollbackRepeatsNoPeriodThatNoConsumerHasRefusedYet(t *testing.T) {
	testkit.Slow(t)
	withBilling(t, 1, func(b *billing) {
		b.until(1.2)
		earlier := Schedule{Every: time.Minute, Offset: 30 * time.Second}
		b.parts = func(int) []kv.Part {
			return append(b.partsWith(), Periodic(b.q, "billing", earlier, "billing"))
		}
		b.hosts.Restart(0)
		b.until(1.7)
		b.hosts.Stop(0)
		b.until(2.2)
		b.release("invoices")
		b.hosts.Restart(0)
		b.until(3.2)
		b.hasRun("billing 1.5", "invoices 1", "invoices 3")
		b.hasDead(b.hosts.Node(0), "invoices")
	})
}

// The other schedule runs while "cleanup" is not declared, but for the period before its run.
func TestALateRunOfAnotherScheduleCostsARestartNoRun(t *testing.T) {
	testkit.Slow(t)
	withBilling(t, 1, func(b *billing) {
		b.hosts.Stop(0)
		b.until(1.2)
		b.parts = func(int) []kv.Part {
			return []kv.Part{Periodic(b.q, "cleanup", minutely, "cleanup")}
		}
		b.hosts.Restart(0)
		b.release("invoices")
		b.hosts.Restart(0)
		b.until(1.7)
		b.hosts.Stop(0)
		b.until(2.2)
		b.release("cleanup")
		b.hosts.Restart(0)
		b.until(2.5)
		b.hasRun("cleanup 2", "invoices 1")
		b.hasDead(b.hosts.Node(0))
	})
}

// The release in between is also what a maintenance command of the same binary looks like.
func TestAHeldRunRunsOnceWhenItsScheduleReturns(t *testing.T) {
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
				b.hasRun("invoices 1", "invoices 11")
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
			if want := min(int(time.Since(b.began).Minutes()), 1); s.HeldSchedules != want {
				b.Errorf("got %d held schedules, want %d", s.HeldSchedules, want)
			}
			if s.Due != count || s.Scheduled != 0 || s.OldestDue.Round(time.Minute) != oldest ||
				trouble.OldestDue.Round(time.Minute) != oldest {
				b.Errorf("got %+v, and %v for the status; want %d due for %v", s, trouble.OldestDue,
					count, oldest)
			}
		}
		b.until(0.4)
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

func TestAHeldRunRunsIfItsNewNameHasNotRunYet(t *testing.T) {
	testkit.Slow(t)
	withBilling(t, 1, func(b *billing) {
		b.hosts.Stop(0)
		b.until(1.5)
		b.release("billing")
		b.hosts.Restart(0)
		b.until(1.7)
		b.hasRun()
		b.release("invoices")
		b.hosts.Restart(0)
		b.until(2.5)
		b.hasRun("invoices 1", "invoices 2")
		b.hasDead(b.hosts.Node(0))
	})
}

func TestAScheduleRunsWhileAProcessDeclaresIt(t *testing.T) {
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

func TestARestartBesideTheScheduleOfAnotherRoleCostsNoRun(t *testing.T) {
	testkit.Slow(t)
	for name, other := range map[string]struct {
		schedule Schedule
		runs     []string
	}{
		"that does not run meanwhile": {Schedule{Cron: "@daily"}, nil},
		"that runs meanwhile":         {minutely, []string{"cleanup 1", "cleanup 2"}},
	} {
		t.Run(name, func(t *testing.T) {
			withBilling(t, 1, func(b *billing) {
				b.release()
				b.hosts.Restart(0)
				web := b.addClient(b.partsWith("invoices")...)
				b.until(0.2)
				b.addClient(Periodic(b.q, "cleanup", other.schedule, "cleanup"))
				b.until(1.9)
				b.hosts.Stop(web)
				b.until(2.1)
				b.hosts.Restart(web)
				b.until(2.5)
				b.hasRun(append(other.runs, "invoices 1", "invoices 2")...)
				b.hasDead(b.hosts.Node(0))
			})
		})
	}
}

func TestTheDeclarationOfAWithdrawnCanaryGoes(t *testing.T) {
	testkit.Slow(t)
	for name, end := range map[string]func(*kvtest.Hosts, int){
		"stop": (*kvtest.Hosts).Stop, "kill": (*kvtest.Hosts).Kill} {
		t.Run(name+" with another value", func(t *testing.T) {
			withBilling(t, 1, func(b *billing) {
				first := b.addClient(Periodic(b.q, "invoices", minutely, "canary"))
				second := b.addClient(Periodic(b.q, "invoices", minutely, "canary"))
				b.until(0.5)
				end(b.hosts, second)
				b.until(1.5)
				b.hasRun("canary 1")
				end(b.hosts, first)
				b.until(3.5)
				b.hasRun("invoices 2", "invoices 3")
			})
		})
		t.Run(name+" with another schedule", func(t *testing.T) {
			withBilling(t, 1, func(b *billing) {
				end(b.hosts, b.addClient(Periodic(b.q, "invoices", Schedule{Cron: "@yearly"}, "invoices")))
				b.until(6.9)
				all, err := kv.Collect(b.q.Schedules(b.hosts.Node(0).Reader(b.Context())))
				must(b, err)
				if len(all) != 1 || all[0].Schedule != minutely || all[0].Held {
					b.Fatalf("got the schedules %+v", all)
				}
			})
		})
	}
}

func TestTheStopOfOneOfSeveralProcessesDelaysNoRun(t *testing.T) {
	testkit.Slow(t)
	withBilling(t, 1, func(b *billing) {
		b.until(0.2)
		first := b.hosts.AddWorker()
		b.until(0.9)
		b.hosts.AddWorker()
		b.until(0.98)
		b.hosts.Stop(first)
		b.hasHeld(b.hosts.Node(0))
		b.until(1.01)
		b.hasRun("invoices 1")
	})
}

func TestAStoppedScheduleIsNotTakenOver(t *testing.T) {
	testkit.Slow(t)
	withBilling(t, 1, func(b *billing) {
		must(b, b.q.StopRepeating(b.Context(), b.hosts.Node(0), "invoices"))
		b.until(7.5)
		b.hasRun()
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
		b.parts = func(int) []kv.Part {
			return append(b.partsWith("billing"), Periodic(b.q, "invoices", minutely, "wrong"), refused)
		}
		b.until(0.9)
		b.hosts.Start(1)
		b.until(1.5)
		b.hasLogged("cannot be prepared")
		b.hasRun("invoices 1")
		b.hasHeld(b.hosts.Node(0))
	})
}

func TestAChangedValueRunsInAFullStore(t *testing.T) {
	testkit.Slow(t)
	withBilling(t, 1, func(b *billing) {
		b.hosts.FillDisk(0, 400<<20)
		b.parts = func(int) []kv.Part {
			return append(b.partsWith(), Periodic(b.q, "invoices", minutely, "changed"))
		}
		b.hosts.Restart(0)
		b.until(1.5)
		err := b.hosts.Node(0).Set(b.Context(), []byte("k"), []byte("v"))
		if !errors.Is(err, kv.ErrFull) {
			b.Fatalf("got %v from a store that should be full", err)
		}
		b.hasRun("changed 1")
	})
}

// A process of v0.9 does not vouch for such a schedule.
func TestAScheduleOfTheLastReleaseNeedsAVoucherOnlyFromItsLevelOn(t *testing.T) {
	testkit.Slow(t)
	kvtest.Bubble(t, func(t *testing.T) {
		below := cluster.View{Version: 1, Level: uint32(feature.VouchedSchedules) - 1}
		c := kvtest.NewGroup(t, 2, kvtest.WithCoordinator(cluster.WithView(below)))
		b, n := newBilling(t), c.Node(0)
		for _, name := range []string{"kept", "removed"} {
			must(t, b.q.Repeat(t.Context(), n, name, minutely, name))
			must(t, n.Set(t.Context(), []byte("kvqueue/bills/h/"+name), []byte(`{"program":"shop"}`)))
		}
		b.startProgram(c.Node(1), "kept", "removed", "new")
		b.until(0.1) // The level can rise only if the node has said that it knows it.
		c.Kill(1)
		b.startProgram(n, "kept")
		b.work(n)
		b.until(1.5)
		b.hasRun("kept 1", "removed 1")
		b.hasHeld(n, "new")

		b.until(1.99)
		_, err := n.Coordinator().Propose(t.Context(), cluster.SetLevel{Level: cluster.MaxLevel})
		must(t, err)
		b.until(2.05)
		b.hasRun("kept 2")
		b.hasHeld(n, "new", "removed")
	})
}

// loneTransport gives a node the address of a host that runs alone.
type loneTransport struct{ transport.Transport }

func (loneTransport) Addr() string { return survey.LoneAddr }

func TestALoneHostHoldsARenamedScheduleOfTheLastReleaseAtAnyLevel(t *testing.T) {
	testkit.Slow(t)
	kvtest.Bubble(t, func(t *testing.T) {
		below := cluster.View{Version: 1, Level: uint32(feature.VouchedSchedules) - 1}
		c := kvtest.NewGroup(t, 1, kvtest.WithCoordinator(cluster.WithView(below)),
			kvtest.WithOptions(func(_ int, o *kv.Options) { o.Transport = loneTransport{o.Transport} }))
		b, n := newBilling(t), c.Node(0)
		for _, name := range []string{"kept", "invoices"} {
			must(t, b.q.Repeat(t.Context(), n, name, minutely, name))
			must(t, n.Set(t.Context(), []byte("kvqueue/bills/h/"+name), []byte(`{"program":"shop"}`)))
		}
		must(t, b.q.Repeat(t.Context(), n, "for-good", minutely, "for-good"))
		b.startProgram(n, "kept", "billing")
		b.work(n)
		b.until(1.5)
		b.hasRun("billing 1", "for-good 1", "kept 1")
		b.hasHeld(n, "invoices")
		if level := n.View().Level; level != below.Level {
			t.Errorf("got the feature level %d, want %d", level, below.Level)
		}
	})
}

// v0.9 has noted no runs in the declarations, only in the schedules.
func TestARollbackOfARenamingOfTheLastReleaseRepeatsNoPeriod(t *testing.T) {
	testkit.Slow(t)
	kvtest.Bubble(t, func(t *testing.T) {
		below := cluster.View{Version: 1, Level: uint32(feature.VouchedSchedules) - 1}
		c := kvtest.NewGroup(t, 1, kvtest.WithCoordinator(cluster.WithView(below)))
		b, n := newBilling(t), c.Node(0)
		declare := func(name, declaration string) {
			must(t, b.q.Repeat(t.Context(), n, name, minutely, name))
			must(t, n.Set(t.Context(), []byte("kvqueue/bills/h/"+name), []byte(declaration)))
		}
		b.work(n)
		declare("invoices", `{"program":"shop"}`)
		b.until(1.5)
		const now = `"2000-01-01T00:01:30Z"`
		declare("billing", `{"program":"shop","since":`+now+`}`)
		declare("invoices", `{"program":"shop","replaced":true,"dropped":`+now+`,"until":`+now+
			`,"unanswered":`+now+`}`)
		b.until(2.5)
		b.startProgram(n, "invoices")
		b.until(2.9)
		b.hasRun("billing 2", "invoices 1")
		b.hasDead(n, "invoices")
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
		ctx, start := periodic.Begin(t.Context(), n)
		must(t, Periodic(q, "p", Schedule{Cron: "@daily"}, 0).Prepare(ctx, n))
		must(t, start.Accept(ctx))
		if count := writesInAnHour(); count == 0 || count > 12 {
			t.Errorf("got %d writes, want one sign of life in five minutes", count)
		}
	})
}
