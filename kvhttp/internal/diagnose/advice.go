package diagnose

import (
	"cmp"
	"errors"
	"fmt"
	"strconv"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/kvhttp/internal/words"
	"github.com/hessonite/kv/kvhttp/report"
	"github.com/hessonite/kv/replica"
)

// This file has the parts of a Summary that several states share.

const adviceQuorum = "Check that it reaches the coordinator, and that the coordinator has a quorum."

// summary is a Summary that is being written.
type summary report.Summary

func says(v report.Verdict, format string, args ...any) summary {
	return summary{Verdict: v, Text: fmt.Sprintf(format, args...)}
}

func (s summary) advise(heals report.Heals, advice string) summary {
	s.Heals, s.Advice = heals, advice
	return s
}

// run sets the command, and quotes it as that of a problem.
func (s summary) run(command string, args ...string) summary {
	var p problem
	var names []cluster.NodeID
	for _, a := range args {
		names = append(names, cluster.NodeID(a))
	}
	p.run(command, names...)
	s.Command = p.Command
	return s
}

// placedByHosts reports whether hosts place the copies. They would undo what is placed by hand.
func placedByHosts(p Snapshot) bool { return p.View.Placement.Copies != 0 }

// orJoin adds how a node without a group becomes a member.
func (s summary) orJoin(p Snapshot) summary {
	if placedByHosts(p) {
		if s.Heals == report.HealsNo {
			s.Heals = report.HealsMaybe
		}
		s.Advice += " The cluster gives its host a copy when it needs one."
		return s.run("plan")
	}
	s.Advice += " To make it a member, let it copy a primary, which replaces its data."
	if g := p.View.Groups[p.Status.Holds]; !g.Primary.IsZero() {
		return s.run("replicate", p.Status.ID, string(g.Primary.Node))
	}
	return s.run("replicate", p.Status.ID, "PRIMARY")
}

// addReplica says how a primary gets one more replica.
func (s summary) addReplica(p Snapshot) summary {
	switch wanted := max(2, p.MinInSync); {
	case !placedByHosts(p):
		return s.advise(report.HealsNo, "Start another node, and make it a replica.").
			run("replicate", "NODE", p.Status.ID)
	case p.View.Placement.Copies < wanted:
		return s.advise(report.HealsNo,
			"Let the cluster keep more copies. Each needs a host of its own.").
			run("copies", strconv.Itoa(wanted))
	}
	return s.advise(report.HealsMaybe, "Start another host, or see why none takes a copy.").
		run("plan")
}

// withDisk puts a lack of space before what is less urgent.
func withDisk(s kv.Status, out summary) summary {
	const full = "%s has hardly any space on its disk, %s: "
	free := words.Bytes(s.DiskFree)
	switch {
	case s.DiskFull && s.Role == replica.RolePrimary:
		return says(report.VerdictAct, full+"writes are refused.", s.ID, free).
			advise(report.HealsNo,
				"Free space on the disk, or delete keys if it still takes deletions. "+
					"It goes on by itself within a second or two. Under kvhost, a member in sync "+
					"that has space takes over meanwhile.")
	case s.DiskFull:
		return says(report.VerdictAct, full+"its storage is about to fail.", s.ID, free).
			advise(report.HealsNo, "Free space on the disk.")
	case s.DiskLow && out.Verdict == report.VerdictOK:
		return says(report.VerdictWatch, "%s Its disk has only %s left.", out.Text, free).
			advise(report.HealsNo, "Free space on the disk before it is full.")
	}
	return out
}

// withVoters puts a missing quorum before all else, because no other advice works without one.
func withVoters(p Snapshot, out summary) summary {
	q := p.Quorum
	if q == nil {
		return out
	}
	switch voting, all := q.Count(); {
	case q.Lost != nil:
		out = says(report.VerdictAct,
			"%s is in a cluster that has lost its majority: too many voters "+
				"have lost their disks.", p.Status.ID).advise(report.HealsNo,
			"Bring the old disks back if you can. If not, recover the cluster with kvctl recover, "+
				"as docs/tasks/operate.md describes. First see which voter still has the state.")
	case q.Leader == "" && voting <= all/2:
		out = says(report.VerdictAct, "%s finds no quorum, with %d of %s voting.",
			p.Status.ID, voting, words.Count(all, "voter")).advise(report.HealsMaybe,
			"Start "+missingVoters(q)+", or repair the network. "+
				"Without a quorum, primaries stop serving and no failover happens.")
	case out.Verdict != report.VerdictOK:
		return out
	case q.Leader == "":
		out = says(report.VerdictWatch, "%s The voters have no leader.", out.Text).
			advise(report.HealsMaybe,
				"Wait for the election. If it lasts, check that the voters reach each other.")
	case voting < all:
		out = says(report.VerdictWatch, "%s Only %d of %d voters vote.", out.Text, voting, all).
			advise(report.HealsMaybe, "Bring "+missingVoters(q)+" back before you stop another.")
	default:
		return out
	}
	return out.run("status")
}

// missingVoters names the voters that are down.
func missingVoters(q *cluster.Quorum) string {
	return cmp.Or(listNames(votersThat(q, isDown)), "the missing voters")
}

// causes says what to do about errors for which the advice of the state is not enough. The first
// match counts.
var causes = []struct {
	err    error
	heals  report.Heals
	advice string
}{
	{kv.ErrFull, report.HealsNo,
		"There is no space: delete something, free space on the disk, or raise the memory limit."},
	{kv.ErrDamaged, report.HealsNo,
		"A file is damaged: start the node with an empty directory, and " +
			"let it follow its primary; without one, restore a backup with kvctl restore."},
	{kv.ErrDisk, report.HealsNo, "The disk is full, read-only or broken: free space or repair it."},
	{kv.ErrNoQuorum, report.HealsMaybe,
		"The coordinator has no quorum or did not answer: see that most voters run, " +
			"and that this node reaches it."},
}

// because adjusts a summary to an error, if the error says better than the state what to do, or
// whether the problem passes by itself.
func (s summary) because(err error) summary {
	var op *kv.OpError
	if errors.As(err, &op) {
		if op.Hint != "" {
			s.Advice = words.Sentence(words.HintForKvctl(op.Hint)) + " " + s.Advice
		}
		if op.Heals {
			s.Heals = report.HealsYes
		}
		return s
	}
	for _, c := range causes {
		if errors.Is(err, c.err) {
			if c.heals == report.HealsNo {
				s.Verdict = report.VerdictAct
			}
			return s.advise(c.heals, c.advice+" "+s.Advice)
		}
	}
	return s
}
