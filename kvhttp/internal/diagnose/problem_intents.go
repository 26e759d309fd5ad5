package diagnose

import (
	"fmt"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/clock/sched"
	"github.com/hessonite/kv/kvhttp/internal/words"
	"github.com/hessonite/kv/kvhttp/report"
)

// intentTooLong is the age from which an intent is stuck. Primaries finish the transaction of a
// dead caller within seconds, also across a failover.
const intentTooLong = 10 * time.Second

// oldestIntent is the oldest intent of a node. Without one, its age is 0.
type oldestIntent struct {
	node cluster.NodeID
	age  time.Duration
	home cluster.Slot
}

// isStuck allows for the scheduling delay, by which failovers take longer.
func (in oldestIntent) isStuck(delay time.Duration) bool {
	return in.age > sched.Stretch(intentTooLong, delay)
}

// explain says what an intent waits for, and what ends the wait.
func (in oldestIntent) explain(v cluster.View) summary {
	says := func(where string) summary {
		return says(report.VerdictAct, "An unfinished transaction has blocked keys on %s for %s. "+
			"Its home is slot %d, %s.", in.node, words.Duration(in.age.Seconds()), in.home, where)
	}
	g, owned := v.Owner(in.home)
	switch {
	case !owned:
		return says("which no group holds").advise(report.HealsNo,
			"Assign the slot to a node that has its data. Without that data, half of the "+
				"transaction may remain.").run("assign -adopt NODE unowned")
	case g.Primary.IsZero():
		return says(fmt.Sprintf("in group %s, which has no primary", groupName(g))).advise(
			report.HealsMaybe, "Bring a member of that group back. The transaction then ends by "+
				"itself.").run("status -wait serving")
	}
	return says(fmt.Sprintf("in group %s", groupName(g))).advise(report.HealsMaybe, fmt.Sprintf(
		"See that %s reaches that group's primary, %s, and that both take writes. The transaction "+
			"then ends by itself.", in.node, g.Primary.Node)).run("status -wait healthy")
}

// withIntent puts a stuck intent before what is less urgent.
func withIntent(p Snapshot, out summary) summary {
	s := p.Status
	in := oldestIntent{cluster.NodeID(s.ID), s.Transactions.OldestIntent, s.Transactions.OldestHome}
	if out.Verdict == report.VerdictAct || !in.isStuck(s.SchedulingDelay) {
		return out
	}
	return in.explain(p.View)
}

func (c *reportBuilder) checkIntent(id cluster.NodeID) {
	t := c.Answers[id].Transactions
	if t == nil {
		return
	}
	var delay time.Duration // one starved host stretches every lease
	for _, a := range c.Answers {
		delay = max(delay, a.Delay)
	}
	if in := (oldestIntent{id, t.OldestIntent, t.OldestHome}); in.isStuck(delay) {
		s := in.explain(c.View)
		p := c.problem(report.VerdictAct, "stuck_intent", id)
		p.Text = s.Text
		p.Remedy = s.Advice
		p.Command = s.Command
	}
}
