package diagnose

import (
	"fmt"
	"strings"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/survey"
	"github.com/hessonite/kv/kvhttp/internal/words"
	"github.com/hessonite/kv/kvhttp/report"
)

// leading judges a node in the state Primary.
func leading(p Snapshot) summary {
	s := p.Status
	switch {
	case s.Slots == 0:
		return says(report.VerdictWatch, "%s leads the group %q, which holds no slots.", s.ID,
			s.GroupName).
			advise(report.HealsNo, "If it was meant for another group, let it join that one. "+
				"Otherwise give it slots.").run("assign", s.ID, "SLOTS")
	case !s.CanWrite:
		return says(report.VerdictWatch, "%s is primary, and its lease is running out.", s.ID).
			advise(report.HealsMaybe, adviceQuorum).run("status")
	}
	what := fmt.Sprintf("%s is primary of %s", s.ID, words.Count(s.Slots, "slot"))
	out := withoutReplicas(p, what)
	if len(s.Replicas) > 0 {
		out = withReplicas(p, what)
		out.Text += distances(s.Replicas)
	}
	if p.LacksMembers() {
		out.Text = fmt.Sprintf("%s, but refuses writes: they need %d members in sync.",
			what, p.MinInSync)
		switch out.Verdict {
		case report.VerdictOK:
			out = out.addReplica(p)
		case report.VerdictBusy:
			out.Verdict = report.VerdictWatch
			return out
		}
		out.Verdict = report.VerdictAct
	}
	return out
}

func withoutReplicas(p Snapshot, what string) summary {
	// Without an address, a warning could never be ended.
	switch me, listed := p.View.Nodes[cluster.NodeID(p.Status.ID)]; {
	case me.Addr == survey.LoneAddr:
		return says(report.VerdictOK, "%s. Its host runs alone.", what).advise(report.HealsNothing,
			"Nothing. But a host that runs alone has no replica: keep backups of what you need.")
	case listed && me.Addr == "":
		return says(report.VerdictOK, "%s. It is standalone.", what).advise(report.HealsNothing,
			"Nothing. But a standalone node has no replica: keep backups of what you need.")
	}
	return says(report.VerdictWatch, "%s, but has no replica: nobody takes over if it dies.", what).
		addReplica(p)
}

func withReplicas(p Snapshot, what string) summary {
	var copying, far, sidelined, out, unlinked []string
	for _, r := range p.Status.Replicas {
		m, _ := p.View.Groups[p.Status.Group].Member(cluster.NodeID(r.ID))
		switch {
		case !r.InSync && r.Linked && m.Joining:
			copying = append(copying, r.ID)
		case r.Cause == cluster.Far && r.Linked:
			far = append(far, r.ID)
		case r.Sidelined && r.Linked:
			sidelined = append(sidelined, r.ID)
		case !r.InSync:
			out = append(out, r.ID)
		case !r.Linked:
			unlinked = append(unlinked, r.ID)
		}
	}
	all := len(p.Status.Replicas)
	good := all - len(out) - len(copying) - len(far) - len(sidelined)
	look := "Look at " + strings.Join(out, ", ") + ". A replica that runs catches up by itself."
	switch {
	case len(out) > 0 && good == 0:
		return says(report.VerdictWatch,
			"%s, but no replica is in sync: if it died now, nobody could "+
				"take over without a loss.", what).advise(report.HealsMaybe, look).run("status")
	case len(out) > 0:
		return says(report.VerdictWatch, "%s, and %d of %d replicas are in sync.", what, good, all).
			advise(report.HealsMaybe, look).run("status")
	case len(unlinked) > 0:
		return says(report.VerdictWatch, "%s, and has no link from %s: writes wait for it.", what,
			strings.Join(unlinked, ", ")).
			advise(report.HealsYes,
				"See whether it runs. A replica that does not come back is removed "+
					"from the in-sync set, and writes go on.").run("status")
	case p.Status.WriteRate > 0:
		return says(report.VerdictBusy, "%s, and slows writers down so that a sync can end.", what).
			advise(report.HealsYes, "Wait.")
	case len(copying) > 0:
		return says(report.VerdictBusy, "%s, and sends a first copy to %s.", what,
			strings.Join(copying, ", ")).
			advise(report.HealsYes, "Wait. A new replica is in sync when its copy is complete.")
	case len(sidelined) > 0:
		return says(report.VerdictBusy, "%s, and %d of %d replicas are in sync.", what, good, all).
			advise(report.HealsMaybe, "A sidelined replica returns by itself once it keeps pace, "+
				"or when the group needs it.")
	case len(far) > 0:
		return says(report.VerdictOK, "%s, and %d of %d replicas are in sync.", what, good, all).
			advise(report.HealsNothing, "Nothing.")
	}
	return says(report.VerdictOK, "%s; %s in sync.", what, allReplicas(all)).
		advise(report.HealsNothing, "Nothing.")
}

func allReplicas(n int) string {
	switch n {
	case 1:
		return "its replica is"
	case 2:
		return "both replicas are"
	}
	return fmt.Sprintf("all %d replicas are", n)
}
