package diagnose

import (
	"cmp"
	"fmt"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/clock/sched"
	"github.com/hessonite/kv/kvhttp/internal/words"
	"github.com/hessonite/kv/kvhttp/report"
	"github.com/hessonite/kv/replica"
)

// fencedTooLong is how long a primary may be without a lease before somebody should look. It is
// several leases of the default length, so that a failover or an election of the coordinator is
// over.
const fencedTooLong = 15 * time.Second

// Summarize says what the node is doing, whether that is all right, and what to do.
func Summarize(p Snapshot) report.Summary {
	out := judge(p)
	if p.Status.State != replica.Failed && p.Status.State != replica.Closed {
		out = withVoters(p, withSick(p, withDisk(p.Status, withIntent(p, withOverload(p.Status, out)))))
	}
	names := apartIn(p)
	out.Text, out.Advice = names.Replace(out.Text), names.Replace(out.Advice)
	return report.Summary(out)
}

func judge(p Snapshot) summary {
	id := p.Status.ID
	if t := p.View.Groups[p.Status.Group].Transition; t.Disputed() &&
		(p.Status.State == replica.Stale || p.Status.State == replica.Fenced) {
		return says(report.VerdictAct,
			"The group of %s is stopped: %s holds acknowledged writes that its "+
				"last primary lacks.", id, t.To).
			advise(report.HealsNo, "Start all members, and force the one whose data is to count.").
			run("status")
	}
	switch p.Status.State {
	case replica.Opening:
		return says(report.VerdictBusy, "%s is opening its store.", id).advise(report.HealsYes,
			"Wait. It goes on by itself, and after some seconds without the coordinator too.")
	case replica.Unassigned:
		return unassigned(p)
	case replica.Joining:
		return joining(p)
	case replica.Following:
		return following(p)
	case replica.Resyncing:
		return says(report.VerdictBusy, "%s is catching up with %s%s.", id, primaryOf(p),
			percent(p.Status.Sync)).
			advise(report.HealsYes,
				"Wait. Until it has caught up, it answers stale reads from the data "+
					"that it has. Everything else goes to the primary.").because(p.Status.Sync.Err)
	case replica.Stale:
		return stale(p).because(p.Status.Sync.Err)
	case replica.Fenced:
		return fenced(p)
	case replica.Primary:
		return leading(p)
	case replica.Draining:
		return says(report.VerdictBusy,
			"%s is handing its group over to another member; writes wait meanwhile.", id).
			advise(report.HealsYes,
				"Wait. It takes seconds at most, and ends by itself either way.")
	case replica.Failed:
		return failedNode(p).because(p.Status.Reason)
	case replica.Closed:
		return says(report.VerdictAct, "%s is closed.", id).advise(report.HealsNo,
			"Start it again, if it was not meant to end. What it has on disk is as it was; "+
				"what it had in memory goes with the process.")
	}
	return says(report.VerdictWatch, "%s is %v.", id, p.Status.State).
		advise(report.HealsMaybe, "See docs/internals/states.md of the release that runs.")
}

// failedNode suggests a reset only if another node leads: else this may be the last copy.
func failedNode(p Snapshot) summary {
	repair := "Start the node again when its disk is in order."
	if placedByHosts(p) {
		repair = "Repair its disk or free space on it. Its host then reopens it within about 30 s."
	}
	out := says(report.VerdictAct, "%s serves nothing of its own: its storage has failed.",
		p.Status.ID)
	g, _ := p.View.GroupOf(cluster.NodeID(p.Status.ID))
	if g.Primary.IsZero() || string(g.Primary.Node) == p.Status.ID {
		return out.advise(report.HealsNo, repair+" Keep its data: no other member has taken over.")
	}
	return out.advise(report.HealsNo,
		repair+" Or drop its data, if the primary of its group is well.").
		run("reset", p.Status.ID)
}

func unassigned(p Snapshot) summary {
	s := p.Status
	_, listed := p.View.Nodes[cluster.NodeID(s.ID)]
	_, spare := p.View.Hosts[cluster.NodeID(s.ID).Host()] // its host deals with its data
	switch {
	case s.Worker && Forwards(p.View):
		return says(report.VerdictOK, "%s is a worker. It sends its requests to the hosts.", s.ID).
			advise(report.HealsNothing, "Nothing.")
	case s.Worker:
		return says(report.VerdictWatch, "%s is a worker, and knows no primary.", s.ID).
			advise(report.HealsMaybe, "Start the peers, or correct its Peers.").run("status")
	case !listed:
		return says(report.VerdictWatch,
			"%s belongs to no group, and the cluster does not know it.", s.ID).
			advise(report.HealsMaybe, adviceQuorum+" It announces itself as soon as it can.").
			run("status")
	case s.Reason != nil:
		return says(report.VerdictAct,
			"%s belongs to no group any more; the data that it had is still there.", s.ID).
			advise(report.HealsNo, "Remove the cause that is named below.").orJoin(p).
			because(s.Reason)
	case !Forwards(p.View):
		out := says(report.VerdictWatch,
			"%s belongs to no group, and no group that has a primary holds "+
				"slots: requests fail.", s.ID).advise(report.HealsMaybe,
			"Bring back the nodes that held slots, and see that this one knows the right cluster.")
		if len(p.View.Groups) > 0 || !s.Holds.IsZero() || placedByHosts(p) {
			return out.run("status")
		}
		out.Advice += " Open a first group only if the cluster is new."
		return out.run("join", s.ID, "GROUP")
	case !s.Holds.IsZero() && !spare:
		return says(report.VerdictWatch,
			"%s was forgotten or has left its group. It only forwards "+
				"requests, and its data is getting old.", s.ID).
			advise(report.HealsNo, "Stop it, if it is meant to go.").orJoin(p)
	}
	return says(report.VerdictOK,
		"%s belongs to no group. It forwards requests to the nodes that hold the slots.",
		s.ID).
		advise(report.HealsNothing, "Nothing, if that is meant.").orJoin(p)
}

// Forwards reports whether some node can be asked for slots.
func Forwards(v cluster.View) bool {
	for _, g := range v.Groups {
		if !g.Slots.IsEmpty() && !g.Primary.IsZero() {
			return true
		}
	}
	return false
}

func joining(p Snapshot) summary {
	id := p.Status.ID
	from := primaryOf(p)
	done := percent(p.Status.Sync)
	out := says(report.VerdictBusy, "%s is copying its data from %s%s.", id, from, done).
		advise(report.HealsYes,
			"Wait. Nothing is replaced before the copy is complete; requests go to the primary "+
				"meanwhile.")
	switch p.Status.Phase {
	case replica.Connecting:
		out.Text = fmt.Sprintf("%s is dialling %s, to become its replica.", id, from)
	case replica.CatchingUp:
		out.Text = fmt.Sprintf("%s has copied %s and replays what was written since%s.",
			id, from, done)
	case replica.Installing:
		out.Text = fmt.Sprintf("%s is switching to the data that it has copied from %s%s.",
			id, from, done)
	case replica.Waiting:
		out = says(report.VerdictWatch,
			"%s could not copy its data from %s, and tries again in a moment.", id, from).
			advise(report.HealsMaybe,
				"See whether "+from+" runs and can be reached. This node gives up "+
					"if it makes no progress for long.").run("status")
	}
	return out.because(p.Status.Sync.Err)
}

func following(p Snapshot) summary {
	id := p.Status.ID
	from := primaryOf(p)
	g := p.View.Groups[p.Status.Group]
	me, _ := g.Member(cluster.NodeID(id))
	switch {
	case g.Transition.Kind != cluster.NoTransition:
		return says(report.VerdictWatch, "%s follows %s, and its group is changing its primary.",
			id, from).
			advise(report.HealsMaybe,
				"Wait. If it lasts for more than some seconds, look at the other "+
					"members.").run("status")
	case me.IsFar():
		return says(report.VerdictOK, "%s follows %s from far away. Writes do not wait for it.", id,
			from).advise(report.HealsNothing, "Nothing.")
	case me.Health.Sidelined != cluster.Well: // withSick says why
		return says(report.VerdictBusy, "%s follows %s, and does not count as in sync.", id, from).
			advise(report.HealsMaybe, "It returns by itself once it keeps pace.")
	case !me.InSync && !me.Joining && p.Status.Starved:
		return says(report.VerdictBusy, "%s follows %s, and does not count as in sync.", id, from).
			advise(report.HealsYes, "A primary sidelines a starved replica until its load is over.")
	case !me.InSync:
		return says(report.VerdictBusy, "%s follows %s, and does not count as in sync yet.", id,
			from).
			advise(report.HealsYes,
				"Wait. If it lasts, look at its lag on the page of the cluster: "+
					"it is slower than the writers.")
	}
	return says(report.VerdictOK, "%s has caught up with its primary, %s.", id, from).
		advise(report.HealsNothing, "Nothing.")
}

func stale(p Snapshot) summary {
	id, from := p.Status.ID, p.Status.Primary
	if from == "" {
		return says(report.VerdictWatch,
			"%s has no primary to follow. It answers stale reads only.", id).
			advise(report.HealsMaybe,
				"Bring a member of the group that is in sync back. If there is "+
					"none left, see “Unplanned failover” in docs/tasks/operate.md "+
					"before you force "+
					"anything.").run("status")
	}
	out := says(report.VerdictWatch, "%s has lost its primary, %s. It answers stale reads only.",
		id, from).
		advise(report.HealsMaybe,
			"See whether "+from+" runs and can be reached from here. If it is "+
				"dead, a failover replaces it. Where failover is manual, let a replica in sync "+
				"take over.")
	if me, _ := p.View.Groups[p.Status.Group].Member(cluster.NodeID(id)); me.InSync {
		return out.run("failover", id)
	}
	return out.run("status")
}

func fenced(p Snapshot) summary {
	id := p.Status.ID
	out := says(report.VerdictWatch,
		"%s is named primary, but has no lease: it refuses writes and linearizable reads.",
		id).
		advise(report.HealsMaybe,
			adviceQuorum+" It goes on by itself then, or follows whoever took over.")
	if took := p.Status.Renewal; took >= slowRenewal {
		out.Advice = fmt.Sprintf("Renewals of its lease have taken %s. Unless the voters are that "+
			"far away, their disks are slow. %s", millis(took), out.Advice)
	}
	switch p.View.Groups[p.Status.Group].Transition.Kind {
	case cluster.Failover:
		out.Text = id + " does not serve any more: a failover of its group is under way."
		out.Advice = "Wait. If it does not end within some seconds, no member in sync answers: " +
			"bring one back."
	case cluster.HandOver:
		out.Text = id + " does not serve any more: a hand-over of its group is not committed yet."
		out.Advice = "Wait. It ends when this node reaches the coordinator; if its process ends, " +
			"a failover replaces it."
	}
	if p.Now.Sub(p.Status.Since) > sched.Stretch(fencedTooLong, p.Status.SchedulingDelay) {
		out.Verdict = report.VerdictAct
	}
	return out.run("status")
}

func primaryOf(p Snapshot) string { return cmp.Or(p.Status.Primary, "its primary") }

// percent returns how far a sync has come, or "" if that is not known. If new writes have made the
// rest longer, the percentage stands still. Then percent returns the bytes that are left.
func percent(s kv.SyncStatus) string {
	switch {
	case !s.Running || s.TotalBytes < 0:
		return ""
	case s.TotalBytes > 0 && s.Percent > 100*float64(s.ReadBytes)/float64(s.TotalBytes)+1:
		return ": " + words.Bytes(s.LeftBytes) + " left"
	}
	return fmt.Sprintf(": %d %%", int(s.Percent))
}
