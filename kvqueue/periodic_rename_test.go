//go:build heavy

package kvqueue

import (
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/testing/testkit"
)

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
		b.hasLogged("schedule=invoices first=2000-01-01T00:03:00Z last=2000-01-01T00:03:00Z")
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
