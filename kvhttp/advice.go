package kvhttp

import (
	"errors"
	"fmt"
	"strconv"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/replica"
)

// This file has the parts of a Summary that several states share.

const adviceQuorum = "Check that it reaches the coordinator, and that the coordinator has a quorum."

func (v Verdict) says(format string, args ...any) Summary {
	return Summary{Verdict: v, Text: fmt.Sprintf(format, args...)}
}

func (s Summary) advise(heals Heals, advice string) Summary {
	s.Heals, s.Advice = heals, advice
	return s
}

// run sets the command, and quotes it as that of a problem.
func (s Summary) run(command string, args ...string) Summary {
	var p Problem
	var names []cluster.NodeID
	for _, a := range args {
		names = append(names, cluster.NodeID(a))
	}
	p.run(command, names...)
	s.Command = p.Command
	return s
}

// placedByHosts reports whether hosts place the copies. They would undo what is placed by hand.
func placedByHosts(p picture) bool { return p.v.Placement.Copies != 0 }

// orJoin adds how a node without a group becomes a member.
func (s Summary) orJoin(p picture) Summary {
	if placedByHosts(p) {
		if s.Heals == HealsNo {
			s.Heals = HealsMaybe
		}
		s.Advice += " The cluster gives its host a copy when it needs one."
		return s.run("plan")
	}
	s.Advice += " To make it a member, let it copy a primary, which replaces its data."
	if g := p.v.Groups[p.s.Holds]; !g.Primary.IsZero() {
		return s.run("replicate", p.s.ID, string(g.Primary.Node))
	}
	return s.run("replicate", p.s.ID, "PRIMARY")
}

// addReplica says how a primary gets one more replica.
func (s Summary) addReplica(p picture) Summary {
	switch wanted := max(2, p.minInSync); {
	case !placedByHosts(p):
		return s.advise(HealsNo, "Start another node, and make it a replica.").
			run("replicate", "NODE", p.s.ID)
	case p.v.Placement.Copies < wanted:
		return s.advise(HealsNo, "Let the cluster keep more copies. Each needs a host of its own.").
			run("copies", strconv.Itoa(wanted))
	}
	return s.advise(HealsMaybe, "Start another host, or see why none takes a copy.").run("plan")
}

// withDisk puts a lack of space before what is less urgent.
func withDisk(s kv.Status, out Summary) Summary {
	const full = "%s has hardly any room on its disk, %s: "
	switch free := size(s.DiskFree); {
	case s.DiskFull && s.Role == replica.RolePrimary:
		return VerdictAct.says(full+"writes are refused.", s.ID, free).advise(HealsNo,
			"Make room on the disk, or delete keys: deletions are taken. "+
				"It goes on by itself within a second or two.")
	case s.DiskFull:
		return VerdictAct.says(full+"its storage is about to fail.", s.ID, free).
			advise(HealsNo, "Make room on the disk.")
	case s.DiskLow && out.Verdict == VerdictOK:
		return VerdictWatch.says("%s Its disk has only %s left.", out.Text, free).
			advise(HealsNo, "Make room on the disk before it is full.")
	}
	return out
}

// withVoters puts a missing quorum before all else, because no other advice works without one.
func withVoters(p picture, out Summary) Summary {
	q := p.quorum
	if q == nil {
		return out
	}
	switch voting, all := q.Count(); {
	case q.Lost != nil:
		out = VerdictAct.says("%s is in a cluster that has lost its majority: too many voters "+
			"have lost their disks.", p.s.ID).advise(HealsNo,
			"Bring the old disks back if you can. If not, recover the cluster with kvctl recover, "+
				"as docs/run/operations.md describes. First see which voter still has the state.")
	case q.Leader == "" && voting <= all/2:
		out = VerdictAct.says("%s finds no quorum, with %d of %s voting.",
			p.s.ID, voting, count(all, "voter")).advise(HealsMaybe,
			"Start the missing voters, or repair the network between them and this node. "+
				"Without a quorum, primaries stop serving and no failover happens.")
	case out.Verdict != VerdictOK:
		return out
	case q.Leader == "":
		out = VerdictWatch.says("%s The voters have no leader.", out.Text).advise(HealsMaybe,
			"Wait for the election. If it lasts, check that the voters reach each other.")
	case voting < all:
		out = VerdictWatch.says("%s Only %d of %d voters vote.", out.Text, voting, all).
			advise(HealsMaybe, "Bring the missing voters back before you stop another one.")
	default:
		return out
	}
	return out.run("status")
}

// causes says what to do about errors for which the advice of the state is not enough. The first
// match counts.
var causes = []struct {
	err    error
	heals  Heals
	advice string
}{
	{kv.ErrFull, HealsNo,
		"There is no room: delete something, make room on the disk, or raise the memory limit."},
	{kv.ErrDamaged, HealsNo, "A file is damaged: start the node with an empty directory, and " +
		"let it follow its primary; without one, restore a backup with kvctl restore."},
	{kv.ErrDisk, HealsNo, "The disk is full, read-only or broken: make room or repair it."},
	{kv.ErrNoQuorum, HealsMaybe, "The coordinator does not decide: see that it has a quorum, " +
		"and that this node reaches it."},
}

// because adjusts a summary to an error, if the error says better than the state what to do, or
// whether the problem passes by itself.
func (s Summary) because(err error) Summary {
	var op *kv.OpError
	if errors.As(err, &op) {
		if op.Hint != "" {
			s.Advice = sentence(hintForKvctl(op.Hint)) + " " + s.Advice
		}
		if op.Heals {
			s.Heals = HealsYes
		}
		return s
	}
	for _, c := range causes {
		if errors.Is(err, c.err) {
			if c.heals == HealsNo {
				s.Verdict = VerdictAct
			}
			return s.advise(c.heals, c.advice+" "+s.Advice)
		}
	}
	return s
}
