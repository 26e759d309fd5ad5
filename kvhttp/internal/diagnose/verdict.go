package diagnose

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/kvhttp/internal/words"
	"github.com/hessonite/kv/kvhttp/report"
)

// This file words the verdict, which both pages and kvctl show as it is: whether reads and writes
// work, and how many copies the data has. archive.go adds the backup.

// Unanswered returns the report of a node that could not ask its cluster.
func Unanswered(p Snapshot, err error) report.ClusterReport {
	r := report.ClusterReport{At: p.Now, By: p.Status.ID, Verdict: report.VerdictWatch,
		Text: words.IsolatedName(p.Status.ID) + " cannot ask the cluster."}
	why := &problem{Text: "It has got no report in time."}
	if errors.Is(err, kv.ErrClosed) {
		r.Verdict, why.Text = report.VerdictAct, "It is closed, and answers no request."
	} else {
		why.because(err.Error())
	}
	why.advises("Open this page on another host.").Verdict = r.Verdict
	r.Problems = []report.Problem{report.Problem(*why)}
	return r
}

// headline says whether reads and writes work, and names what matters most beside that.
func (c *reportBuilder) headline() string {
	slots := c.out.Slots
	switch down := slots.Dead + slots.Unowned; {
	case c.isStarting:
		return fmt.Sprintf("%s is starting.", c.By)
	case c.awaitedFounders() != nil:
		return fmt.Sprintf("Waiting for %s. A new cluster needs all %s.",
			c.list(c.awaitedFounders()), words.Small(len(c.Quorum.Voters)))
	case down > 0:
		return "Reads and writes fail" + shareOfKeys(down) + c.causeOfOutage() + "."
	case slots.ReadOnly > 0 && c.has("writes_held") && c.out.Verdict != report.VerdictAct:
		return "Reads work, but writes wait" + shareOfKeys(slots.ReadOnly) + "."
	case slots.ReadOnly > 0:
		return "Reads work, but writes fail" + shareOfKeys(slots.ReadOnly) + c.causeOfOutage() + "."
	}
	sick, unready := c.sickHosts(), c.nodes(c.partsAreDown)
	switch {
	case len(sick) > 0:
		return "Reads and writes work, but " + c.are(sick, "sick") + "."
	case len(c.out.Problems) > 0:
		return "Reads and writes work, but " + c.gist(c.out.Problems[0]) + "."
	case len(unready) > 0:
		return "Reads and writes work, but " + c.are(unready, "not ready") + "."
	}
	return "Reads and writes work."
}

// shareOfKeys returns "" for all slots. Keys spread evenly over the slots.
func shareOfKeys(slots int) string {
	if slots == cluster.NumSlots {
		return ""
	}
	return fmt.Sprintf(" for about %d %% of the keys", max(1, 100*slots/cluster.NumSlots))
}

// causeOfOutage goes by the order of the problems, in which causes come before their effects.
func (c *reportBuilder) causeOfOutage() string {
	for _, p := range c.out.Problems {
		switch p.Kind {
		case "majority_lost", "no_quorum", "no_leader", "unowned_slots", "disputed", "dead_slots",
			"failover_waits", "too_few_in_sync", "disk_full", "sick_disk":
			return ", because " + c.gist(p)
		}
	}
	return ""
}

// gists shorten the problems of a kind to a clause.
var gists = map[string]string{
	"two_clusters":       "there are two clusters",
	"majority_lost":      "too many hosts have lost their disks",
	"no_quorum":          "too few hosts vote",
	"no_leader":          "the hosts have not elected a leader",
	"unowned_slots":      "no group holds the keys",
	"disputed":           "the copies disagree",
	"dead_slots":         "no primary serves the keys",
	"failover_waits":     "no copy is known to be complete",
	"too_few_in_sync":    "too few copies are in sync",
	"no_replica":         "no second copy is in sync",
	"no_answer":          "a copy is missing",
	"few_copies":         "a copy is missing",
	"not_in_sync":        "a copy is not in sync",
	"disk_low":           "a disk is nearly full",
	"part_failed":        "a part of the service has failed",
	"overloaded":         "some are turned away",
	"stuck_intent":       "some keys are blocked",
	"archive_failing":    "the backup fails",
	"archive_late":       "the backup is late",
	"archive_trouble":    "the backup cannot be relied on",
	"archive_ahead":      "the backup has writes that the cluster lacks",
	"jobs_failing":       "jobs fail",
	"jobs_dead":          "jobs have died",
	"jobs_panicked":      "a job has panicked",
	"jobs_overdue":       "jobs hang",
	"jobs_incompatible":  "jobs have unknown fields",
	"schedule_held":      "a schedule is held",
	"queue_paused":       "a queue is paused",
	"queue_unserved":     "a queue has no consumer",
	"queue_stalled":      "a queue is stalled",
	"migration_fails":    "a migration fails",
	"migration_stalled":  "a migration is stalled",
	"migration_outdated": "a migration waits for a decision",
}

// gist names the hosts that are down, if they explain a problem.
func (c *reportBuilder) gist(p report.Problem) string {
	var about []cluster.NodeID
	for _, id := range p.Nodes {
		about = append(about, cluster.NodeID(id))
	}
	down := c.downHosts()
	switch p.Kind {
	case "no_quorum":
		if causes := c.causesOfNoQuorum(); causes != nil {
			return strings.Join(causes, ", and ")
		}
	case "no_answer", "too_few_in_sync":
		if len(down) > 0 {
			return c.are(down, "down")
		}
	case "dead_slots", "failover_waits":
		if slices.ContainsFunc(about, c.isDownWithItsHost) {
			return c.are(down, "down")
		}
	case "disk_full":
		return "the disk of " + c.list(hostsOf(about)) + " is full"
	case "sick_disk":
		return c.are(hostsOf(about), "sick")
	}
	if gist, known := gists[p.Kind]; known {
		return gist
	}
	return "there is a problem"
}

func (c *reportBuilder) causesOfNoQuorum() (causes []string) {
	if down := c.downHosts(); len(down) > 0 {
		causes = append(causes, c.are(down, "down"))
	}
	if emptied := c.voters(c.isEmptied); len(emptied) > 0 {
		causes = append(causes, c.are(emptied, "emptied"))
	}
	return causes
}

// downHosts includes voters, because without a quorum a host may know of no node.
func (c *reportBuilder) downHosts() []cluster.NodeID {
	return hostsOf(append(c.nodes(c.isDownWithItsHost), c.voters(isDown)...))
}

// longestNames keeps a headline to a few lines on a phone. The problems name the hosts anyway.
const longestNames = 60

// are returns "a is down", "a and b are down", or "9 hosts are down".
func (c *reportBuilder) are(hosts []cluster.NodeID, state string) string {
	names := c.list(hosts)
	if len(names) > longestNames {
		names = words.Count(len(hosts), "host")
	}
	if len(hosts) == 1 {
		return names + " is " + state
	}
	return names + " are " + state
}

// copiesText tells of the group that has the fewest copies in sync.
func (c *reportBuilder) copiesText() string {
	var fewest []cluster.NodeID
	wanted, differ := 0, false
	for _, g := range c.groups {
		if g.Slots.IsEmpty() {
			continue
		}
		hosts := c.copiesInSync(g)
		differ = differ || wanted > 0 && len(hosts) != len(fewest)
		if wanted == 0 || len(hosts) < len(fewest) {
			fewest, wanted = hosts, max(memberHosts(g), c.View.Placement.Copies)
		}
	}
	var text string
	switch have := len(fewest); {
	case wanted == 0:
		return "not known."
	case have == 1 && (wanted == 1 || c.standalone()) && len(c.groups) == 1:
		return fmt.Sprintf("1. The %v of %s holds the only copy.",
			c.View.Nodes[c.groups[0].Primary.Node].Kind, fewest[0])
	case have == 1 && wanted == 1:
		text = "only 1."
	case have == wanted:
		text = fmt.Sprintf("%d, all in sync.", have)
	case have == 0:
		text = fmt.Sprintf("none of %d is known to be up and in sync.", wanted)
	case have == 1:
		text = fmt.Sprintf("1 of %d is up and in sync.", wanted)
	default:
		text = fmt.Sprintf("%d of %d are up and in sync.", have, wanted)
	}
	if differ {
		return strings.TrimSuffix(text, ".") + ", for the part of the data that has the fewest."
	}
	return text
}

// copiesInSync returns the hosts that run a member in sync.
func (c *reportBuilder) copiesInSync(g cluster.Group) []cluster.NodeID {
	counts := func(m cluster.Member) bool { return m.InSync && c.runs(m.Node) }
	return hostsOf(membersThat(g, counts))
}
