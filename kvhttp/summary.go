package kvhttp

import (
	"cmp"
	"fmt"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/sched"
	"github.com/hessonite/kv/replica"
)

// fencedTooLong is how long a primary may be without a lease before somebody should look. It is
// several leases of the default length, so that a failover or an election of the coordinator is
// over.
const fencedTooLong = 15 * time.Second

// summarize says what the node is doing, whether that is all right, and what to do.
func summarize(p picture) Summary {
	out := judge(p)
	if p.s.State != replica.Failed && p.s.State != replica.Closed {
		out = withVoters(p, withDisk(p.s, out))
	}
	names := apartIn(p)
	out.Text, out.Advice = names.Replace(out.Text), names.Replace(out.Advice)
	return out
}

func judge(p picture) Summary {
	id := p.s.ID
	if t := p.v.Groups[p.s.Group].Transition; t.Disputed() &&
		(p.s.State == replica.Stale || p.s.State == replica.Fenced) {
		return VerdictAct.says("The group of %s is stopped: %s holds acknowledged writes that its "+
			"last primary lacks.", id, t.To).
			advise(HealsNo, "Start all members, and force the one whose data is to count.").
			run("status")
	}
	switch p.s.State {
	case replica.Opening:
		return VerdictBusy.says("%s is opening its store.", id).advise(HealsYes,
			"Wait. It goes on by itself, and after some seconds without the coordinator too.")
	case replica.Unassigned:
		return unassigned(p)
	case replica.Joining:
		return joining(p)
	case replica.Following:
		return following(p)
	case replica.Resyncing:
		return VerdictBusy.
			says("%s is catching up with %s%s.", id, primaryOf(p), percent(p.s.Sync)).
			advise(HealsYes, "Wait. Until it has caught up, it answers stale reads from the data "+
				"that it has. Everything else goes to the primary.").because(p.s.Sync.Err)
	case replica.Stale:
		return stale(p).because(p.s.Sync.Err)
	case replica.Fenced:
		return fenced(p)
	case replica.Primary:
		return leading(p)
	case replica.Draining:
		return VerdictBusy.
			says("%s is handing its group over to another member; writes wait meanwhile.", id).
			advise(HealsYes, "Wait. It takes seconds at most, and ends by itself either way.")
	case replica.Failed:
		return failedNode(p).because(p.s.Reason)
	case replica.Closed:
		return VerdictAct.says("%s is closed.", id).advise(HealsNo,
			"Start it again, if it was not meant to end. What it has on disk is as it was; "+
				"what it had in memory goes with the process.")
	}
	return VerdictWatch.says("%s is %v.", id, p.s.State).
		advise(HealsMaybe, "See docs/internals/states.md of the release that runs.")
}

// failedNode suggests a reset only if another node leads: else this may be the last copy.
func failedNode(p picture) Summary {
	const repair = "Start the node again when its disk is in order."
	out := VerdictAct.says("%s serves nothing of its own: its storage has failed.", p.s.ID)
	g, _ := p.v.GroupOf(cluster.NodeID(p.s.ID))
	if g.Primary.IsZero() || string(g.Primary.Node) == p.s.ID {
		return out.advise(HealsNo, repair+" Keep its data: no other member has taken over.")
	}
	return out.advise(HealsNo, repair+" Or drop its data, if the primary of its group is well.").
		run("reset", p.s.ID)
}

func unassigned(p picture) Summary {
	s := p.s
	_, listed := p.v.Nodes[cluster.NodeID(s.ID)]
	_, spare := p.v.Hosts[cluster.NodeID(s.ID).Host()] // its host deals with its data
	switch {
	case !listed:
		return VerdictWatch.says("%s belongs to no group, and the cluster does not know it.", s.ID).
			advise(HealsMaybe, adviceQuorum+" It announces itself as soon as it can.").run("status")
	case s.Reason != nil:
		return VerdictAct.
			says("%s belongs to no group any more; the data that it had is still there.", s.ID).
			advise(HealsNo, "Remove the cause that is named below.").orJoin(p).because(s.Reason)
	case !forwards(p.v):
		out := VerdictWatch.says("%s belongs to no group, and no group that has a primary holds "+
			"slots: requests fail.", s.ID).advise(HealsMaybe,
			"Bring back the nodes that held slots, and see that this one knows the right cluster.")
		if len(p.v.Groups) > 0 || !s.Holds.IsZero() || placedByHosts(p) {
			return out.run("status")
		}
		out.Advice += " Open a first group only if the cluster is new."
		return out.run("join", s.ID, "GROUP")
	case !s.Holds.IsZero() && !spare:
		return VerdictWatch.says("%s was forgotten or has left its group. It only forwards "+
			"requests, and its data is getting old.", s.ID).
			advise(HealsNo, "Stop it, if it is meant to go.").orJoin(p)
	}
	return VerdictOK.
		says("%s belongs to no group. It forwards requests to the nodes that hold the slots.",
			s.ID).
		advise(HealsNothing, "Nothing, if that is meant.").orJoin(p)
}

// forwards reports whether some node can be asked for slots.
func forwards(v cluster.View) bool {
	for _, g := range v.Groups {
		if !g.Slots.IsEmpty() && !g.Primary.IsZero() {
			return true
		}
	}
	return false
}

func joining(p picture) Summary {
	id, from, done := p.s.ID, primaryOf(p), percent(p.s.Sync)
	out := VerdictBusy.says("%s is copying its data from %s%s.", id, from, done).advise(HealsYes,
		"Wait. Nothing is replaced before the copy is complete; requests go to the primary "+
			"meanwhile.")
	switch p.s.Phase {
	case replica.Connecting:
		out.Text = fmt.Sprintf("%s is dialling %s, to become its replica.", id, from)
	case replica.CatchingUp:
		out.Text = fmt.Sprintf("%s has copied %s and replays what was written since%s.",
			id, from, done)
	case replica.Installing:
		out.Text = fmt.Sprintf("%s is switching to the data that it has copied from %s%s.",
			id, from, done)
	case replica.Waiting:
		out = VerdictWatch.
			says("%s could not copy its data from %s, and tries again in a moment.", id, from).
			advise(HealsMaybe, "See whether "+from+" runs and can be reached. This node gives up "+
				"if it makes no progress for long.").run("status")
	}
	return out.because(p.s.Sync.Err)
}

func following(p picture) Summary {
	id, from, g := p.s.ID, primaryOf(p), p.v.Groups[p.s.Group]
	me, _ := g.Member(cluster.NodeID(id))
	switch {
	case g.Transition.Kind != cluster.NoTransition:
		return VerdictWatch.says("%s follows %s, and its group is changing its primary.", id, from).
			advise(HealsMaybe, "Wait. If it lasts for more than some seconds, look at the other "+
				"members.").run("status")
	case !me.InSync && !me.Joining && p.s.Starved:
		return VerdictBusy.says("%s follows %s, and does not count as in sync.", id, from).
			advise(HealsYes, "A primary sidelines a starved replica until its load is over.")
	case !me.InSync:
		return VerdictBusy.says("%s follows %s, and does not count as in sync yet.", id, from).
			advise(HealsYes, "Wait. If it lasts, look at its lag on the page of the cluster: "+
				"it is slower than the writers.")
	}
	return VerdictOK.says("%s is in step with its primary, %s.", id, from).
		advise(HealsNothing, "Nothing.")
}

func stale(p picture) Summary {
	id, from := p.s.ID, p.s.Primary
	if from == "" {
		return VerdictWatch.says("%s has no primary to follow. It answers stale reads only.", id).
			advise(HealsMaybe, "Bring a member of the group that is in sync back. If there is "+
				"none left, see “Unplanned failover” in docs/run/operations.md "+
				"before you force "+
				"anything.").run("status")
	}
	out := VerdictWatch.says("%s has lost its primary, %s. It answers stale reads only.", id, from).
		advise(HealsMaybe, "See whether "+from+" runs and can be reached from here. If it is "+
			"dead, a failover replaces it. Where failover is manual, let a replica in sync "+
			"take over.")
	if me, _ := p.v.Groups[p.s.Group].Member(cluster.NodeID(id)); me.InSync {
		return out.run("failover", id)
	}
	return out.run("status")
}

func fenced(p picture) Summary {
	id := p.s.ID
	out := VerdictWatch.
		says("%s is named primary, but has no lease: it refuses writes and linearizable reads.",
			id).
		advise(HealsMaybe, adviceQuorum+" It goes on by itself then, or follows whoever took over.")
	switch p.v.Groups[p.s.Group].Transition.Kind {
	case cluster.Failover:
		out.Text = id + " does not serve any more: a failover of its group is under way."
		out.Advice = "Wait. If it does not end within some seconds, no member in sync answers: " +
			"bring one back."
	case cluster.HandOver:
		out.Text = id + " does not serve any more: a hand-over of its group is not decided yet."
		out.Advice = "Wait. It ends when this node reaches the coordinator; if its process ends, " +
			"a failover replaces it."
	}
	if p.now.Sub(p.s.Since) > sched.Stretch(fencedTooLong, p.s.SchedulingDelay) {
		out.Verdict = VerdictAct
	}
	return out.run("status")
}

func primaryOf(p picture) string { return cmp.Or(p.s.Primary, "its primary") }

// percent returns how far a sync has come, or "" if that is not known. If new writes have made the
// rest longer, the percentage stands still. Then percent returns the bytes that are left.
func percent(s kv.SyncStatus) string {
	switch {
	case !s.Running || s.TotalBytes < 0:
		return ""
	case s.TotalBytes > 0 && s.Percent > 100*float64(s.ReadBytes)/float64(s.TotalBytes)+1:
		return ": " + size(s.LeftBytes) + " left"
	}
	return fmt.Sprintf(": %d %%", int(s.Percent))
}
