package diagnose

import (
	"cmp"
	"slices"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/survey"
	"github.com/hessonite/kv/kvhttp/internal/words"
	"github.com/hessonite/kv/kvhttp/report"
)

// problemCertificate is how long before its end a certificate is a problem.
const problemCertificate = 14 * 24 * time.Hour

func (c *reportBuilder) silent(id cluster.NodeID) bool {
	_, condition := c.condition(id)
	return condition == ConditionSilent
}

// isMissingOnItsHost reports whether a node is silent although its host answers. That is so for the
// further nodes of a host which has just started, or has lost its disk.
func (c *reportBuilder) isMissingOnItsHost(id cluster.NodeID) bool {
	host := cluster.NodeID(id.Host())
	a, asked := c.Answers[host]
	return c.hosted() && id != host && c.silent(id) && asked && a.Err == nil && !c.silent(host)
}

func (c *reportBuilder) isDownWithItsHost(id cluster.NodeID) bool {
	return c.silent(id) && !c.isMissingOnItsHost(id)
}

// checkMissingNodes makes one problem of the silent nodes whose hosts run.
func (c *reportBuilder) checkMissingNodes() {
	ids := c.nodes(c.isMissingOnItsHost)
	if len(ids) == 0 {
		return
	}
	c.problem(report.VerdictWatch, "no_answer", ids...).
		says("No answer from %s, although %s.", c.list(ids), c.are(hostsOf(ids), "running")).
		advises("After a start this passes. Copies that were lost with a disk are made anew:").
		run("status -wait healthy")
}

// checkSilent makes one problem of all nodes that do not answer, and of their votes. It offers to
// remove only one that stays away: most are just being restarted.
func (c *reportBuilder) checkSilent() {
	ids := c.nodes(c.isDownWithItsHost)
	if len(ids) == 0 {
		return
	}
	named := slices.DeleteFunc(slices.Clone(ids), func(id cluster.NodeID) bool {
		host := cluster.NodeID(id.Host())
		return c.hosted() && id != host && c.silent(host) // it stands for all its nodes
	})
	p := c.problem(report.VerdictWatch, "no_answer", ids...).
		says("No answer from %s.", c.list(named))
	start := "Start what is down, or repair the network."
	if !c.leaderless() && len(c.voters(c.silentWithItsNode)) > 0 {
		p.Text += " " + c.margin()
		start += " Stop no other voter."
	}
	p.because(survey.Text(c.Answers[ids[0]].Err))
	switch i := slices.IndexFunc(named, func(id cluster.NodeID) bool { return c.Away[id] }); {
	case c.leaderless() || c.out.Slots.Dead > 0: // one of them may have the last copy
		p.advises("%s", start).run("status -watch")
	case i < 0:
		p.advises("%s", start).run("status -wait healthy")
	case c.View.Hosts[named[i].Host()].ID != "":
		p.advises("%s If a host is gone for good, add another, and move its copies:", start).
			run("drain", cluster.NodeID(named[i].Host()))
	default:
		p.advises("%s If a node is gone for good, forget it:", start).run("forget", named[i])
	}
}

func (c *reportBuilder) checkNode(id cluster.NodeID) {
	a := c.Answers[id]
	primary := cmp.Or(c.View.Groups[a.Holds].Primary.Node, "PRIMARY")
	if m, member := c.groupOf[id].Member(id); a.Damage != "" && member && m.Restarted {
		c.problem(report.VerdictWatch, "store_damaged", id).
			says("%s found its store damaged, and copies its group again.", id).because(a.Damage).
			advises("Check its disk. The copy needs no command:").run("status -wait insync")
	} else if a.Damage != "" && member && m.InSync && len(c.groupOf[id].InSync()) == 1 {
		c.problem(report.VerdictAct, "store_damaged", id).
			says("%s has found damage in the only copy of its data.", id).because(a.Damage).
			advises("Check its disk. Set or delete any keys that cannot be read, and make a backup.")
	}
	switch _, condition := c.condition(id); condition {
	case ConditionFailed:
		then := ", and restart it."
		if c.hosted() {
			then = ". Its host then reopens it within about 30 s."
		}
		p := c.problem(report.VerdictAct, "node_failed", id).
			says("The storage of %s has failed.", id).because(a.Reason).
			advises("Repair its disk or free space on it%s", then)
		if reads, _ := c.service(c.groupOf[id]); reads.IsEmpty() { // its data may be needed
			p.run("status -wait serving")
		} else {
			p.advises("%s If its data is damaged, drop it, and let it copy its group again:",
				p.Remedy).run("reset", id)
		}
	case ConditionUnknown:
		c.problem(report.VerdictWatch, "unknown_node", id).
			says("The cluster has not admitted the process that runs as %s.", id).
			advises("After a start this passes. Otherwise it does not reach the coordinator, " +
				"or two processes have this ID:").run("status -wait healthy")
	case conditionGaveUp:
		c.problem(report.VerdictAct, "gave_up", id).
			says("%s has given up its first sync, and is in no group.", id).because(a.SyncErr).
			advises("Remove the cause, and begin again:").run("replicate", id, primary)
	case conditionLeft:
		c.problem(report.VerdictWatch, "left_group", id).
			says("%s has data but no group: it was forgotten, detached or restored. Nothing "+
				"keeps that data up to date.", id).
			advises("If it is to leave, stop it, and then forget it. To make it a replica again:").
			run("replicate", id, primary)
	}
}

func (c *reportBuilder) checkSpace(id cluster.NodeID) {
	a, host := c.Answers[id], cluster.NodeID(id.Host())
	if a.Limit > 0 && a.Kept >= a.Limit/10*9 {
		c.problem(report.VerdictWatch, "near_limit", id).
			says("%s holds %s of the %s that it may hold. Writes that do not fit are refused.",
				id, words.Bytes(a.Kept), words.Bytes(a.Limit)).
			advises("Delete keys, raise its MaxMemory, or give a part of its slots away:").
			run("help split")
	}
	// The nodes of a host share a disk, so the first speaks for all.
	switch first := c.Answers[host]; {
	case a.DiskFull && (id == host || !first.DiskFull):
		effect := "It fails if the disk fills up further, and could take no writes as primary."
		if slices.ContainsFunc(c.groups,
			func(g cluster.Group) bool { return g.Primary.Node.Host() == id.Host() }) {
			effect = "It refuses writes, until a member in sync that has space takes over."
		} else if c.health(id).Sidelined != cluster.Well {
			effect = "It is sidelined, and writes go on without it. " + weaker
		}
		c.problem(report.VerdictAct, "disk_full", id).
			says("The disk of %s is full: %s free. %s", id, words.Bytes(a.DiskFree), effect).
			advises("Free space on the disk, or delete keys if it still takes deletions. " +
				"It notices that within seconds:").
			run("status -wait healthy")
	case a.DiskLow && (id == host || !first.DiskLow):
		c.problem(report.VerdictWatch, "disk_low", id).
			says("The disk of %s has only %s free.", id, words.Bytes(a.DiskFree)).
			advises("Free space or enlarge it, before writes are refused:").run("status -watch")
	}
}

func (c *reportBuilder) checkCertificate(id cluster.NodeID) {
	end, host := c.Answers[id].CertExpires, cluster.NodeID(id.Host())
	var p *problem
	switch left := end.Sub(cmp.Or(c.Now, c.At)); {
	case end.IsZero(), left > problemCertificate, id != host && c.hosted():
		return
	case left > 0:
		p = c.problem(report.VerdictWatch, "cert_expiring", id).
			says("The certificate of %s expires in %s.", id, words.Duration(left.Seconds()))
	default:
		p = c.problem(report.VerdictAct, "cert_expired", id).
			says("The certificate of %s has expired: it gets no new connection.", id)
	}
	p.advises(`Replace its files, as "Replace a certificate" in docs/tasks/deploy.md ` +
		"shows. It needs no restart. Then check the date:").run("status")
}

func (c *reportBuilder) checkReleases() {
	level := cluster.MaxLevel
	for _, a := range c.Answers {
		level = min(level, a.MaxLevel)
	}
	if level > c.View.Level && len(c.groups) > 0 && !c.leaderless() {
		advice := "Raise it once you will not go back to the older release:"
		for _, id := range c.nodes(func(id cluster.NodeID) bool {
			return c.Answers[id].Plan.Upgrade != ""
		}) {
			advice = "With RaiseLevelAfter, " + c.Answers[id].Plan.Upgrade + ". To raise it now:"
		}
		c.problem(report.VerdictWatch, "low_level").
			says("The cluster is at feature level %d, and all its nodes know level %d.",
				c.View.Level, level).
			advises("%s", advice).run("level max")
	}
}
