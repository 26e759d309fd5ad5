package diagnose

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/survey"
	"github.com/hessonite/kv/kvhttp/internal/words"
	"github.com/hessonite/kv/kvhttp/report"
)

func (c *reportBuilder) checkForeign() {
	ids := append(c.voters(func(v cluster.Voter) bool { return v.Foreign }),
		c.nodes(func(id cluster.NodeID) bool {
			return errors.Is(c.Answers[id].Err, survey.ErrForeign)
		})...)
	slices.Sort(ids)
	if ids = slices.Compact(ids); len(ids) > 0 {
		c.problem(report.VerdictAct, "two_clusters", ids...).
			says("There are two clusters: that of %s, and that of %s. One was recovered or "+
				"bootstrapped without the other.", c.By, c.list(ids)).because(c.doubt()).
			advises("Keep the one that has the data. Stop the hosts of the other, move their " +
				"directories away, and start them again. If the one that you keep has no leader, " +
				`follow "A quorum that is lost" in docs/tasks/operate.md instead. ` +
				`To compare, ask a host of each:`).
			run("status -addr ADDRESS")
	}
}

// doubt returns what the coordinator of the node that reports says about its cluster.
func (c *reportBuilder) doubt() string {
	if c.Quorum == nil {
		return ""
	}
	finding, _, _ := strings.Cut(survey.Text(c.Quorum.Err), "; ") // the problem has the remedy
	return finding
}

func (c *reportBuilder) checkQuorum() {
	q := c.Quorum
	if q == nil {
		return
	}
	voting, all := q.Count()
	emptied := c.voters(func(v cluster.Voter) bool { return v.Emptied })
	switch {
	case q.Leader != "":
		c.checkVoters()
	case c.allLogsLost():
		c.problem(report.VerdictAct, "majority_lost", c.voters(hasNoLog)...).
			says("All voters have lost their disks, so there is nothing to recover the cluster " +
				"from. Waiting does not help.").
			advises("Bring those disks back if you can. Otherwise save each group from a host " +
				`that holds a copy, and restore. Follow "Two clusters" in docs/tasks/operate.md:`).
			run("backup -stale FILE")
	case q.Lost != nil || len(emptied) > 0 && all-len(emptied) <= all/2:
		c.problem(report.VerdictAct, "majority_lost", emptied...).
			says("The majority of the %s is lost for good: too many have lost their disks (%s). "+
				"Waiting does not help.", words.Count(all, "voter"),
				cmp.Or(c.list(emptied), "now down")).
			advises("Bring those disks back if you can. Otherwise %s. Writes that it lacks are "+
				`lost. Follow "Disaster recovery" in docs/tasks/operate.md, which has this step:`,
				c.recovery()).
			run("recover -dir DIR")
	case c.awaitedFounders() != nil:
		c.problem(report.VerdictAct, "no_quorum", c.awaitedFounders()...).
			says("The cluster has not begun, so reads and writes fail.").
			advises("Start %s, or see that %s reaches the addresses in Peers. If the cluster is "+
				"not new, %s has an empty directory, and copies the data once the others are "+
				"back.", c.list(c.awaitedFounders()), c.By, c.By).run("status -wait serving")
	case voting > all/2:
		c.problem(report.VerdictAct, "no_leader").
			says("The voters have no leader, although %d of %d run.", voting, all).
			advises("An election takes a second or two. If this lasts, check the network between " +
				"the voters, and their disks:").run("status -watch")
	default:
		c.noQuorum(voting, all)
	}
}

func isDown(v cluster.Voter) bool { return !v.Answers }

// awaitedFounders returns the voters that are down, if no other knows of a cluster.
func (c *reportBuilder) awaitedFounders() []cluster.NodeID {
	knows := func(v cluster.Voter) bool { return v.Answers && (!hasNoLog(v) || v.Emptied) }
	if !c.leaderless() || c.Quorum.Lost != nil || c.View.Version > 0 || c.voters(knows) != nil {
		return nil
	}
	return c.voters(isDown)
}

func hasNoLog(v cluster.Voter) bool { return v.Answers && !v.Foreign && v.Last == 0 }

// isEmptied reports whether a voter has lost its disk. Without a leader it cannot learn that
// itself, but no cluster begins without all its voters.
func (c *reportBuilder) isEmptied(v cluster.Voter) bool {
	hasBegun := c.View.Version > 0 ||
		slices.ContainsFunc(c.Quorum.Voters, func(other cluster.Voter) bool { return other.Last > 1 })
	return v.Emptied || (c.leaderless() && hasBegun && hasNoLog(v) && !v.Votes && !v.Joining)
}

// allLogsLost reports whether a host that is no voter remembers a cluster that no voter does.
func (c *reportBuilder) allLogsLost() bool {
	q := c.Quorum
	return q.Err != nil && len(c.View.Groups) > 0 && len(q.Voters) > 0 &&
		len(c.voters(hasNoLog)) == len(q.Voters)
}

func (c *reportBuilder) noQuorum(voting, all int) {
	missing := c.voters(func(v cluster.Voter) bool { return !v.Votes && !v.Joining })
	start := c.list(c.voters(isDown)) // not those that run and wait for the others
	cause := c.Quorum.Err
	for _, v := range c.Quorum.Voters {
		cause = cmp.Or(cause, v.Err)
	}
	p := c.problem(report.VerdictAct, "no_quorum", missing...).
		says("There is no quorum: %s finds %d of %s, and a majority is %d. Primaries get no "+
			"lease, and nothing fails over.", c.By, voting, words.Count(all, "voter"), all/2+1)
	for _, id := range c.voters(c.isEmptied) {
		p.Text += fmt.Sprintf(" %s has an empty directory, and can vote again only once the others "+
			"have a quorum.", id)
	}
	p.because(survey.Text(cause)).
		advises("Start %s, or repair the network. The cluster then goes on by itself, and "+
			`nothing is lost. Only if their disks are gone for good, see "kvctl help recover".`,
			cmp.Or(start, "the voters")).run("status -wait serving")
}

// recovery says which voter to recover from. If several have a log, the answers do not tell:
// the longer one may be of an earlier term, and lack decisions.
func (c *reportBuilder) recovery() string {
	kept := c.voters(func(v cluster.Voter) bool { return !v.Emptied && v.Last > 0 })
	if len(kept) > 1 {
		return fmt.Sprintf("stop %s, and recover the cluster from the one whose log ends in the "+
			`highest term, and then at the highest entry ("kvctl verify DIR")`, c.list(kept))
	}
	return fmt.Sprintf("stop %s, and recover the cluster from its directory",
		cmp.Or(c.list(kept), "the voter that has kept its disk"))
}

// margin says how far a cluster that has a quorum is from losing it.
func (c *reportBuilder) margin() string {
	voting, all := c.Quorum.Count()
	if voting-1 <= all/2 {
		return fmt.Sprintf("%d of %d vote: if one more fails, the cluster stops.", voting, all)
	}
	return fmt.Sprintf("%d of %d vote.", voting, all)
}

// silentWithItsNode reports whether checkSilent tells of a voter.
func (c *reportBuilder) silentWithItsNode(v cluster.Voter) bool {
	return !v.Answers && c.silent(cluster.NodeID(v.ID))
}

// checkVoters checks the voters of a cluster that has a quorum.
func (c *reportBuilder) checkVoters() {
	_, all := c.Quorum.Count()
	for _, v := range c.Quorum.Voters {
		if !v.Votes && !v.Foreign && (!v.Joining || v.Err != nil) && !c.silentWithItsNode(v) {
			c.voterShort(v, c.margin())
		}
	}
	hosts := c.nodes(func(id cluster.NodeID) bool { return id.Host() == string(id) })
	// One that is joining, as after the loss of its disk, gets its vote by itself.
	if len(c.Quorum.Voters) >= 3 || len(hosts) <= 1 {
		return
	}
	p := c.problem(report.VerdictWatch, "few_voters").
		says("The cluster has only %s, and stops if a voter fails.", words.Count(all, "voter"))
	if c.hosted() {
		p.advises("A peer that has started with an empty directory comes in by itself. If this " +
			"lasts, see that Peers lists three hosts, and that they run:").run("status -wait settled")
		return
	}
	p.advises("Start more voters, until there are three. Add those that do not come in by " +
		"themselves:").run("voters add ID HOST:PORT")
}

func (c *reportBuilder) voterShort(v cluster.Voter, margin string) {
	id := cluster.NodeID(v.ID)
	switch {
	case v.Emptied:
		c.problem(report.VerdictAct, "voter_lost", id).
			says("Voter %s has lost its disk. %s", id, margin).
			advises("Remove it. Then add a voter with another ID and an empty directory:").
			run("voters remove", id)
	case v.Answers && c.health(id).Trouble == cluster.HungDisk:
		c.problem(report.VerdictWatch, "voter_short", id).
			says("Voter %s does not vote while its disk hangs. %s", id, margin).
			advises("It goes on by itself when its disk does. Stop no other voter:").
			run("status -wait healthy")
	case v.Answers:
		c.problem(report.VerdictWatch, "voter_short", id).
			says("Voter %s runs, but does not vote. %s", id, margin).because(survey.Text(v.Err)).
			advises("After a start this passes. Otherwise remove the cause, and restart it:").
			run("status -wait healthy")
	default:
		p := c.problem(report.VerdictWatch, "voter_short", id).
			says("Voter %s does not answer. %s", id, margin).because(survey.Text(v.Err)).
			advises("Start it, and stop no other voter.")
		if !c.Away[id] {
			p.run("status -wait healthy")
			return
		}
		p.Remedy += " If it is gone for good, replace it:"
		p.run("voters remove", id)
		if c.hosted() {
			p.run("drain", id)
		}
	}
}
