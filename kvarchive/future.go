package kvarchive

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/hessonite/kv/internal/node"
)

// The cluster believes a wrong clock if it is the only one, or if most voters share it. This file
// deals with the dates that such a clock leaves in the future once it is right again.

// forgetFuture drops those dates from the holder's state, because they would put off checks and
// hide how old the last cut is. It reports a cut from the future as trouble.
func (h *holder) forgetFuture(ctx context.Context) error {
	now := h.node.Now()
	s := &h.state
	changed := false
	set := func(t *time.Time, limit, to time.Time) {
		if node.InFuture(*t, limit) {
			*t, changed = to, true
		}
	}
	set(&s.Since, now, now)
	set(&s.Checked, now, time.Time{})
	set(&s.DamageUntil, now.Add(max(h.Keep, h.damageShown)), now.Add(h.damageShown))
	set(&h.news.LastCut, now, time.Time{})
	if node.InFuture(h.last.Time, now) && len(s.Broken) == 0 && !now.Before(s.DamageUntil) {
		s.Damage = fmt.Sprintf("a clock was ahead, so backups up to number %d have dates up to "+
			"%s; they are intact, but a restore by time passes over them",
			h.last.Number, h.last.Time.UTC().Format(time.RFC3339))
		s.DamageUntil, changed = now.Add(h.damageShown), true
		h.log.Warn("the last cut of the archive is dated in the future", "time", h.last.Time)
	}
	if !changed {
		return nil
	}
	return h.saveState(ctx)
}

// backdated gives each cut from the future the date of the next cut, so that it expires with that
// one. The cuts are in the order of their numbers.
func backdated(cuts []cutName, now time.Time) []cutName {
	cuts, next := slices.Clone(cuts), now
	for i := range slices.Backward(cuts) {
		if node.InFuture(cuts[i].Time, now) {
			cuts[i].Time = next
		}
		next = cuts[i].Time
	}
	return cuts
}

// endAfter returns the last date of a timeline in Unix ms, or 0 unless that is later than now.
func endAfter(ctx context.Context, s Store, name string, now time.Time) (int64, error) {
	if name == "" {
		return 0, nil
	}
	all, err := listTimelines(ctx, s, name+"/")
	if t := all[name]; err == nil && t != nil && t.ended().After(now) {
		return t.ended().UnixMilli(), nil
	}
	return 0, err
}

// withoutSuperseded leaves out the timelines that only their dates make look like the latest. Such
// a timeline was dated in the future when its successor began, and has not been written since. Its
// own predecessors go with it.
func withoutSuperseded(all map[string]*timeline) map[string]*timeline {
	rest := maps.Clone(all)
	for _, t := range all {
		old := all[t.origin.Follows]
		if old == nil || old.ended().UnixMilli() > t.origin.FollowsUntil {
			continue
		}
		if slices.Contains(t.ahead, old.name) { // the clock may have gone back with the disk
			continue
		}
		// Other predecessors may have been written beside their successors, and so be rivals.
		for next := t; old != nil && rest[old.name] != nil && old.cluster == t.cluster &&
			(next == t || old.name == next.origin.Upgrades || old.ended().Before(next.began())); {
			delete(rest, old.name)
			next, old = old, all[cmp.Or(old.origin.Upgrades, old.origin.Follows)]
		}
	}
	if len(rest) == 0 { // damaged manifests follow each other in a circle
		return all
	}
	return rest
}
