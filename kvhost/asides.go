package kvhost

import (
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/hook"
	"github.com/hessonite/kv/internal/node"
	"github.com/hessonite/kv/internal/storage/badger"
)

// A store that was set aside may be the only copy of acknowledged writes. The host removes it only
// with proof that it is not. The proof comes from the store's own files and from the group's
// history, so it does not matter what the host has seen, or how often it has restarted.
//
// All of this must hold:
//
//   - PROGRESS still names the group and the commit point, and the history of the host's new copy
//     shows that the log up to there has survived, with no forced failover since.
//   - The group has never split, so the store holds no data of another group.
//   - Every group has all its copies, is not stopped, and has a primary that was not forced.

// obsoleteSuffix marks a folder whose removal has begun. What is left of it would prove nothing.
const obsoleteSuffix = ".obsolete"

// removeAsides removes what a node has set aside and nobody can need. It reports each other folder
// once, and notes that in kept.
func (h *Host) removeAsides(v cluster.View, number int, kept map[string]bool) {
	for _, dir := range badger.Asides(h.cfg.dirOf(number)) {
		switch name, begun := strings.CutSuffix(dir, obsoleteSuffix); {
		case begun || h.isObsolete(v, dir):
			gone := name + obsoleteSuffix
			// After an error, the next round tries again.
			if (begun || os.Rename(dir, gone) == nil) && os.RemoveAll(gone) == nil {
				h.cfg.Logger.Info("all copies are back, so a damaged store was removed", "dir",
					name)
			}
		case !kept[dir]:
			kept[dir] = true
			h.cfg.Logger.Warn("a damaged store stays: it may hold writes that its group lacks",
				"dir", dir, "remedy", "remove it when you are sure that nothing is missing")
		}
	}
}

// isObsolete reports whether a copy on this host shows that the group of a store in dir has every
// acknowledged write that the store can have held.
func (h *Host) isObsolete(v cluster.View, dir string) bool {
	p, known := badger.AsidePoint(dir)
	g, exists := v.Groups[p.Group]
	// After a split, the store may hold shards of groups whose history this host cannot see.
	if split := g.Copies > 0; !known || !exists || split {
		return false
	}
	for _, n := range h.numberedNodes() {
		history, end := node.HistoryOf(hook.NodeOf(n))
		if last, _ := history.Last(); history.Group == g.ID && last.ID == g.Reign {
			return end >= p.LSN && continues(history, p.Epoch, p.LSN)
		}
	}
	return false
}

// continues reports whether a history has the term of that epoch, and each later term took over
// everything that was committed. That includes the records up to lsn.
func continues(h cluster.History, epoch cluster.Epoch, lsn cluster.LSN) bool {
	i := slices.IndexFunc(h.Reigns, func(r cluster.Reign) bool { return r.Epoch == epoch })
	return i >= 0 && !slices.ContainsFunc(h.Reigns[i+1:], func(r cluster.Reign) bool {
		return !r.ID.Unforced() || r.Before() < lsn
	})
}

// asideAdvice tells an operator who is about to force a failover where the missing writes may be.
func (h *Host) asideAdvice() string {
	var dirs []string
	for number := range h.numberedNodes() {
		dirs = append(dirs, badger.Asides(h.cfg.dirOf(number))...)
	}
	if len(dirs) == 0 {
		return "a folder data/damaged-TIME on another host may hold writes that no node has"
	}
	slices.Sort(dirs)
	return fmt.Sprintf("keep %s, which may hold writes that no node has", strings.Join(dirs,
		" and "))
}
