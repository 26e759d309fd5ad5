//go:build heavy

package kvqueue

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/rawqueue/periodic"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvtest"
)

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
