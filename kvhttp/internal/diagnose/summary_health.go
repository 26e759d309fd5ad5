package diagnose

import (
	"fmt"
	"slices"
	"strings"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/kvhttp/report"
	"github.com/hessonite/kv/replica"
)

// withSick names the sick hosts, so that no node says that all is well beside one.
func withSick(p Snapshot, out summary) summary {
	s := p.Status
	me, _ := p.View.Groups[s.Group].Member(cluster.NodeID(s.ID))
	switch {
	case s.Role != replica.RolePrimary:
	case me.Health.Declines:
		return says(report.VerdictAct, "%s asks to be replaced as primary: %s.", s.ID,
			diagnosisOf(max(s.Trouble, me.Health.Trouble)).says).
			advise(report.HealsMaybe, "A member in sync takes over within seconds. If failover is "+
				"manual, order it.").run("status")
	case s.Trouble == cluster.HungDisk:
		return says(report.VerdictAct, "%s is primary, and its disk hangs: no write ends.", s.ID).
			advise(report.HealsMaybe, adviceDisk+" It gives way to a member in sync that would do "+
				"better, if there is one.").run("status")
	}
	sick := worstOfHosts(s.Sick)
	if len(sick) == 0 {
		return out
	}
	if Severity(out.Verdict) < Severity(report.VerdictWatch) {
		advice := diagnosisOf(sick[0].Ailment).advice
		if isKeptOut(sick[0]) {
			advice += " It returns by itself once it keeps pace. " + weaker
		}
		out.Verdict = report.VerdictWatch
		out = out.advise(report.HealsMaybe, fmt.Sprintf("Look at %s. %s", sick[0].ID, advice)).
			run("status")
	}
	for _, m := range sick[:min(len(sick), problemsOfAKind)] {
		is := "is sick"
		if m.Ailment == cluster.Unreachable {
			is = "is down or cut off"
		} else if m.Sidelined {
			is = "is sidelined"
		}
		out.Text += fmt.Sprintf(" %s %s: %s.", m.ID, is, diagnosisOf(m.Ailment).says)
	}
	if more := len(sick) - problemsOfAKind; more > 0 {
		out.Text += fmt.Sprintf(" (And %d more like this.)", more)
	}
	return out
}

// isKeptOut reports whether a member is sidelined for its pace, and not because it may be dead.
func isKeptOut(m kv.SickMember) bool { return m.Sidelined && m.Ailment != cluster.Unreachable }

// worstOfHosts returns the sickest member of each host, under the host's ID. The worst is first.
func worstOfHosts(sick []kv.SickMember) (hosts []kv.SickMember) {
	worstFirst := func(a, b kv.SickMember) int {
		worse := a.Ailment.Worse(b.Ailment)
		switch {
		case worse != b.Ailment:
			return -1
		case worse != a.Ailment:
			return 1
		}
		return 0
	}
	for _, m := range slices.SortedStableFunc(slices.Values(sick), worstFirst) {
		m.ID = cluster.NodeID(m.ID).Host()
		if !slices.ContainsFunc(hosts, func(h kv.SickMember) bool { return h.ID == m.ID }) {
			hosts = append(hosts, m)
		}
	}
	return hosts
}

// distances says what the far replicas of a primary cost, or what is spared without them.
func distances(replicas []kv.ReplicaStatus) string {
	var text strings.Builder
	for _, r := range replicas {
		switch {
		case r.Far:
			fmt.Fprintf(&text, " Every write waits %s for %s, which is far away.",
				millis(r.Distance), r.ID)
		case r.Cause == cluster.Far:
			fmt.Fprintf(&text, " %s is far away (%s), and follows without being waited for.",
				r.ID, millis(r.Distance))
		}
	}
	return text.String()
}
