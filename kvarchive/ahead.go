package kvarchive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/groupid"
	"github.com/hessonite/kv/internal/hook"
	"github.com/hessonite/kv/internal/node"
)

// A cluster that starts on an older snapshot, on an older copy or on empty disks lacks writes that
// the archive has. Its own cuts are the latest from then on, and would hide those writes. So a new
// timeline notes which others are ahead of it. For the time Keep, and while those are in the store,
// the status names them and Find does not choose between them.

// findAhead returns the timelines with cuts that the cluster lacks, and that no operator has given
// up by a restore. The holder's state is still that from before the new timeline.
func (h *holder) findAhead(ctx context.Context, from origin) ([]string, error) {
	isAhead, err := h.aheadRule(ctx, from)
	if err != nil || isAhead == nil {
		return nil, err
	}
	all, err := groupCuts(ctx, h.store, "")
	maps.DeleteFunc(all, func(_ string, t *timeline) bool {
		_ = t.describe(ctx, h.store) // an old timeline that cannot be read must not stop the cuts
		return !isAhead(t)
	})
	return slices.Sorted(maps.Keys(all)), cmp.Or(err, ctx.Err())
}

// aheadRule returns the test for findAhead, or nil if no timeline can be ahead.
func (h *holder) aheadRule(ctx context.Context, from origin) (func(*timeline) bool, error) {
	if from.Upgrades != "" {
		return nil, nil
	}
	if h.state.Timeline == "" {
		// After Retire, or under a new Name, the cluster has forgotten its cuts but not its data.
		_, err := h.node.Get(ctx, []byte(node.ArchivePrefix), kv.Linearizable())
		if !errors.Is(err, kv.ErrNotFound) {
			return nil, err
		}
	}
	switch {
	case from.Restored != h.state.Restored && !h.runsOnCopy():
		// A restore explains all that came before it, but not an earlier run on its own result.
		return func(t *timeline) bool { return t.known && t.origin.Restored == from.Restored }, nil
	case h.state.Timeline != "":
		return h.continuesState, nil
	}
	name := hook.NodeOf(h.node).ClusterName()
	// The question is asked only once, so a timeline that cannot be read now counts too.
	return func(t *timeline) bool { return !t.known || t.cluster == name }, nil
}

// continuesState reports whether a timeline goes on beyond the last cut in the holder's state.
func (h *holder) continuesState(t *timeline) bool {
	if t.name != h.state.Timeline {
		return slices.Contains(h.state.Ahead, t.name) ||
			t.origin.Follows == h.state.Timeline && t.ended().After(h.last.Time)
	}
	return slices.ContainsFunc(t.cuts, func(c cutName) bool {
		return c.Number > h.last.Number || c.Number == h.last.Number && c.Attempt != h.last.Attempt
	})
}

// runsOnCopy reports whether the time of the last restore is that of a start on a copied directory.
// Nobody has chosen to give up any write by that.
func (a *archive) runsOnCopy() bool {
	v := a.node.View()
	for id := range v.Groups {
		if groupid.IsCopied(id) && groupid.RestoredAt(id) == node.RestoredAt(v) {
			return true
		}
	}
	return false
}

// lookAhead notes in the news which of the timelines that were ahead still count.
func (h *holder) lookAhead(ctx context.Context) error {
	if h.node.Now().Sub(h.state.Since) > h.Keep {
		h.state.Ahead = nil // the next cut saves that
	}
	var there []string
	for _, name := range h.state.Ahead {
		for _, err := range h.store.List(ctx, cutsFolder+name+"/") {
			if err != nil {
				return err
			}
			there = append(there, name)
			break
		}
	}
	h.news.Ahead = strings.Join(there, ", ")
	return nil
}

// aheadTrouble describes news.Ahead.
func aheadTrouble(timelines string) string {
	if timelines == "" {
		return ""
	}
	return fmt.Sprintf("this cluster has started without the last backups of timeline %s, as "+
		"after its disks were put back to a snapshot, or lost", timelines)
}
