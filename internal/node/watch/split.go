package watch

import (
	"context"
	"fmt"
	"slices"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/node/replog"
	"github.com/hessonite/kv/internal/node/routing"
	"github.com/hessonite/kv/internal/storage/record"
)

// SplitError is documented in package kv.
type SplitError struct {
	Group         cluster.GroupID
	Slots         cluster.SlotSet
	Resume, There Position
}

func (e *SplitError) Error() string {
	return fmt.Sprintf("slots %s have gone to group %s by a split; "+
		"watch both groups from here on, or use AllGroups", e.Slots, e.Group)
}

// splitMarker is what one entry of the log says about a split.
type splitMarker struct {
	to    cluster.GroupID
	slots cluster.SlotSet
}

// add takes a hidden record. It returns false for the marker of another split.
func (s *splitMarker) add(r *record.Record) bool {
	if !r.IsNote() {
		return true
	}
	_, to := record.SignGroups(r.Value)
	if !s.to.IsZero() && to != s.to {
		return false
	}
	s.to, s.slots = to, s.slots.Union(r.Slot.Shard().Slots())
	return true
}

// clears reports whether the record empties a watched shard. An assignment of slots does that, and
// logs no deletions.
func (w *watch) clears(r record.Record) bool {
	return r.Tombstone && r.Empties() && r.Slot.Shard().Slots().Overlaps(prefixSlots(w.prefix))
}

// reportSplit returns a SplitError if the last entry marks watched slots as moved. It goes by the
// marker, not by the end in the view: a position may pass that before the split is decided.
func (w *watch) reportSplit(ctx context.Context) error {
	marker := w.split
	w.split = (splitMarker{})
	if marker.to.IsZero() {
		return nil
	}
	ctx, cancel := w.svc.cfg.WithTimeout(ctx, w.svc.cfg.ProposeTimeout)
	defer cancel()
	_ = w.svc.state.WaitView(ctx, func(v cluster.View) bool { return v.Knows(marker.to) })
	e := &SplitError{Group: marker.to, Slots: marker.slots, Resume: w.position(),
		There: Position{From: FromStart}}
	if g, ok := w.svc.coord.View().Groups[marker.to]; ok {
		h := w.svc.engine.Base().History
		e.Slots = g.Birth.Slots
		if end := lastBefore(h, g.Birth); end > 0 {
			e.There = Position{From: FromVersion, Version: replog.VersionAt(h, end)}
		}
	}
	// The markers of one split may take several entries. That of the first watched slot counts.
	for first := range e.Slots.Intersect(prefixSlots(w.prefix)).All() {
		if !marker.slots.Has(first) {
			break
		}
		return e
	}
	return nil
}

// takeView reports whether a feed is to tell its position because the view has changed. A new
// member, which may soon lead, has no log from before it came.
func (w *watch) takeView() bool {
	r, before := w.svc.state.Routes.Load(), w.view
	w.view = r.Version
	return !w.only.IsZero() && r.Version != before
}

// inherited returns the LSN up to which a history is that of the group's ancestors.
func inherited(h cluster.History) cluster.LSN {
	i := slices.IndexFunc(h.Reigns, func(r cluster.Reign) bool { return r.Group.IsZero() })
	if i > 0 {
		return h.Reigns[i].Before()
	}
	return 0
}

// lastBefore returns the LSN of the last record up to the end of a split, which may lie in a gap.
func lastBefore(h cluster.History, b cluster.Birth) cluster.LSN {
	end := b.End
	for _, r := range slices.Backward(h.Reigns) {
		if r.Epoch <= b.Epoch && r.First > end {
			end = min(end, r.Before())
		}
	}
	return end
}

// missesEnd reports whether the watch has yet to enter a term that began without all records up
// to a split. Then the two groups disagree on what the slots held when they were handed on.
func (w *watch) missesEnd(h cluster.History) bool {
	if last, _ := h.Last(); last.First <= w.at {
		return false
	}
	for _, g := range w.svc.coord.View().Groups {
		if g.ID != w.group && routing.ParentOf(g) != w.group ||
			!g.Birth.Slots.Overlaps(prefixSlots(w.prefix)) {
			continue
		}
		end := lastBefore(h, g.Birth)
		if slices.ContainsFunc(h.Reigns, func(r cluster.Reign) bool {
			return r.Epoch > g.Birth.Epoch && r.First > w.at && r.Before() < end
		}) {
			return true
		}
	}
	return false
}
