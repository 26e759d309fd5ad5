package format

import (
	"slices"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/hook"
	"github.com/hessonite/kv/internal/presence"
	"github.com/hessonite/kv/internal/survey"
)

// This file says which programs of a roster count as running. In a cluster, all of them do, until
// they have been silent for SilenceLimit. A single host knows better, and so need not wait.

// Site is a node on which migrations are run or looked at.
type Site struct {
	node *kv.Node
	ID   string
}

// SiteOf returns the Site of a node.
func SiteOf(n *kv.Node) Site { return Site{n, n.Status().ID} }

// IsSingle reports whether the store is that of a lone host or a standalone node. The only other
// processes that can reach it are those of kvhost.Attach, and this node may be one of them.
func (s Site) IsSingle() bool {
	if hook.HostOf(s.node).MayRun != nil {
		return true
	}
	info, listed := hook.NodeOf(s.node).View().Nodes[cluster.NodeID(s.ID)]
	return listed && (info.Addr == "" || info.Addr == survey.LoneAddr)
}

// Running returns the programs of a roster that may be running, each with the nodes on which it may.
// On a single host, that leaves out the attached processes that have ended, and the programs of the
// cluster whose backup the host has restored.
func (s Site) Running(r Roster) []Program {
	if !s.IsSingle() {
		return r.Programs
	}
	mayRun := hook.HostOf(s.node).MayRun
	hasEnded := func(node string) bool { return node != s.ID && (mayRun == nil || !mayRun(node)) }
	var running []Program
	for _, p := range r.Programs {
		p.Nodes = slices.DeleteFunc(slices.Clone(p.Nodes), hasEnded)
		if len(p.Nodes) > 0 {
			running = append(running, p)
		}
	}
	return running
}

// DropEndedNodes takes the attached processes that have ended out of the entries of a roster. Each
// has a new ID, and the entry of a service would otherwise collect those of all its subcommands.
//
// An entry keeps its last node, and so stays until it has been silent for SilenceLimit. That is how
// the service learns of a program that ran only between two of its looks at the roster.
func DropEndedNodes(n *kv.Node, r *Roster) {
	mayRun := hook.HostOf(n).MayRun
	if mayRun == nil {
		return
	}
	hasEnded := func(node string) bool { return presence.IsAttachedID(node) && !mayRun(node) }
	for i, p := range r.Programs {
		left := slices.DeleteFunc(slices.Clone(p.Nodes), hasEnded)
		if len(left) == 0 && len(p.Nodes) > 0 {
			left = p.Nodes[len(p.Nodes)-1:]
		}
		r.Programs[i].Nodes = left
	}
}

// Attached returns the programs of a roster that run in an attached process, or have lately.
func (r Roster) Attached() []Program {
	return slices.DeleteFunc(slices.Clone(r.Programs),
		func(p Program) bool { return !slices.ContainsFunc(p.Nodes, presence.IsAttachedID) })
}
