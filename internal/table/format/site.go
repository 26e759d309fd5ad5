package format

import (
	"slices"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/hook"
	"github.com/hessonite/kv/internal/presence"
)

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
