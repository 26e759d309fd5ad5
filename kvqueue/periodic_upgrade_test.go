//go:build heavy

package kvqueue

import (
	"testing"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/feature"
	"github.com/hessonite/kv/internal/survey"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvtest"
	"github.com/hessonite/kv/transport"
)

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
