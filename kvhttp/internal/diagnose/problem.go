package diagnose

import (
	"fmt"
	"slices"
	"strings"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/kvhttp/internal/words"
	"github.com/hessonite/kv/kvhttp/report"
)

const (
	problemsOfAKind = 4 // that a report spells out
	problemNames    = 6 // that a text lists
)

// findProblems lists causes before their effects, as far as they are equally bad.
func (c *reportBuilder) findProblems() {
	c.checkForeign()
	c.checkSick()
	c.checkQuorum()
	c.checkUnowned()
	c.checkRenewals()
	c.checkClocks()
	for _, g := range c.groups {
		c.checkResigned(g)
		c.checkService(g)
	}
	c.adviseOneForce()
	c.checkSilent()
	c.checkMissingNodes()
	c.checkParts()
	for _, id := range c.ids {
		c.checkNode(id)
		c.checkSpace(id)
		c.checkCertificate(id)
		c.checkIntent(id)
		c.checkOverload(id, c.Answers[id].Overload, c.Answers[id].OverloadPeer)
	}
	c.checkOverload(c.By, c.ownLoad.Cause, c.ownLoad.Peer)
	for _, g := range c.groups {
		c.checkCopies(g)
	}
	c.checkPlacement()
	c.checkEncryption()
	c.checkSecrets()
	c.checkArchiveAhead()
	c.checkArchive()
	c.checkQueues()
	c.checkLongTexts()
	c.checkTables()
	c.checkMigrations()
	c.checkReleases()
	slices.SortStableFunc(c.out.Problems, func(a, b report.Problem) int {
		return Severity(b.Verdict) - Severity(a.Verdict)
	})
	c.foldProblems()
}

// problem is a Problem that is being written.
type problem report.Problem

// problem adds a problem. The caller completes it before it adds the next.
func (c *reportBuilder) problem(v report.Verdict, kind string, about ...cluster.NodeID) *problem {
	p := report.Problem{Kind: kind, Verdict: v, Nodes: []string{}}
	for _, id := range about {
		if id != "" {
			p.Nodes = append(p.Nodes, string(id))
		}
	}
	c.out.Problems = append(c.out.Problems, p)
	return (*problem)(&c.out.Problems[len(c.out.Problems)-1])
}

func (p *problem) says(format string, args ...any) *problem {
	p.Text = fmt.Sprintf(format, args...)
	return p
}

// because adds the text of an error, if there is one.
func (p *problem) because(cause string) *problem {
	if _, rest, ok := strings.Cut(cause, ": dial tcp "); ok { // the rest has address and reason
		cause = rest
	}
	if cause != "" {
		p.Text += " Cause: " + strings.TrimSuffix(words.WithUnits(cause), ".") + "."
	}
	return p
}

func (p *problem) advises(format string, args ...any) *problem {
	p.Remedy = fmt.Sprintf(format, args...)
	return p
}

// run sets the command. No name can become an option of it, or a command of the shell.
func (p *problem) run(command string, names ...cluster.NodeID) {
	p.Command = "kvctl " + command
	dashed := func(id cluster.NodeID) bool { return strings.HasPrefix(string(id), "-") }
	if slices.ContainsFunc(names, dashed) {
		p.Command += " --"
	}
	for _, name := range names {
		p.Command += " " + admin.Quote(string(name))
	}
}

func (c *reportBuilder) has(kind string) bool {
	return slices.ContainsFunc(c.out.Problems,
		func(p report.Problem) bool { return p.Kind == kind })
}

// foldProblems keeps the list short in a large cluster. The last that it keeps of a kind counts the
// rest, and gets their nodes.
func (c *reportBuilder) foldProblems() {
	kept := []report.Problem{}
	seen := map[string]int{}
	last := map[string]int{}
	for _, p := range c.out.Problems {
		seen[p.Kind]++
		if seen[p.Kind] <= problemsOfAKind {
			last[p.Kind], kept = len(kept), append(kept, p)
		} else {
			kept[last[p.Kind]].Nodes = append(kept[last[p.Kind]].Nodes, p.Nodes...)
		}
	}
	for kind, n := range seen {
		if n > problemsOfAKind {
			kept[last[kind]].Text += fmt.Sprintf(" (And %d more like this.)", n-problemsOfAKind)
		}
	}
	c.out.Problems = kept
}

// nodes returns the nodes for which ok is true.
func (c *reportBuilder) nodes(ok func(cluster.NodeID) bool) []cluster.NodeID {
	return slices.DeleteFunc(slices.Clone(c.ids), func(id cluster.NodeID) bool { return !ok(id) })
}

// hostsOf returns the hosts of nodes, in order.
func hostsOf(ids []cluster.NodeID) (hosts []cluster.NodeID) {
	for _, id := range ids {
		hosts = append(hosts, cluster.NodeID(id.Host()))
	}
	slices.Sort(hosts)
	return slices.Compact(hosts)
}

// voters returns the voters for which ok is true.
func (c *reportBuilder) voters(ok func(cluster.Voter) bool) []cluster.NodeID {
	return votersThat(c.Quorum, ok)
}

func votersThat(q *cluster.Quorum, ok func(cluster.Voter) bool) (ids []cluster.NodeID) {
	if q == nil {
		return nil
	}
	for _, v := range q.Voters {
		if ok(v) {
			ids = append(ids, cluster.NodeID(v.ID))
		}
	}
	return ids
}

func (*reportBuilder) list(ids []cluster.NodeID) string { return listNames(ids) }

// listNames returns names for a sentence: "a, b and c".
func listNames(ids []cluster.NodeID) string {
	var words []string
	for _, id := range ids[:min(len(ids), problemNames)] {
		words = append(words, fmt.Sprint(id))
	}
	if len(ids) > problemNames {
		words = append(words, fmt.Sprintf("%d more", len(ids)-problemNames))
	}
	if last := len(words) - 1; last > 0 {
		return strings.Join(words[:last], ", ") + " and " + words[last]
	}
	return strings.Join(words, "")
}
