package watch

import (
	"bytes"
	"context"
	"fmt"
	"math"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/routing"
)

// Places is the position of a watch over all groups. Events share it, so it is never changed.
type Places struct {
	View   uint64  // version of the view that the list agrees with
	Groups []Place // sorted by group
}

// Place is how far a watch has come in one group.
type Place struct {
	Group cluster.GroupID
	// Slots are those that the group was seen to own. Released slots stay listed: if another group
	// gets one of them, keys have vanished, and no log says so. The slots that leave by a split
	// stay until At has passed the split. Only then is the new group listed, so that the changes of
	// a key stay in order.
	Slots cluster.SlotSet
	// At is FromNow if the group was not asked, because it held nothing that was watched. It is
	// at the LSN pastEnd if the group had ended before it was listed.
	At    Position
	epoch cluster.Epoch // in which the group told At; not part of a stored position
}

// pastEnd is above the LSN of every record.
const pastEnd = cluster.LSN(math.MaxInt64)

// List returns the places of a position that has Places.
func (p Position) List() *Places {
	if p.From != FromVersion {
		return p.Places
	}
	return p.Places.moved(p.Version.Group(),
		Position{From: FromVersion, Version: p.Version, Skip: p.Skip})
}

func (l *Places) find(g cluster.GroupID) (int, bool) {
	return slices.BinarySearchFunc(l.Groups, g,
		func(p Place, g cluster.GroupID) int { return bytes.Compare(p.Group[:], g[:]) })
}

// of returns the place in a group, or the zero Place.
func (l *Places) of(g cluster.GroupID) Place {
	if i, ok := l.find(g); ok {
		return l.Groups[i]
	}
	return Place{}
}

// with returns a copy of the list that has p.
func (l *Places) with(p Place) *Places {
	out := &Places{View: l.View, Groups: slices.Clone(l.Groups)}
	if i, ok := l.find(p.Group); ok {
		out.Groups[i] = p
	} else {
		out.Groups = slices.Insert(out.Groups, i, p)
	}
	return out
}

// moved returns the list with another position in one group.
func (l *Places) moved(g cluster.GroupID, to Position) *Places {
	p := l.of(g)
	if p.At == to {
		return l
	}
	p.At = to
	return l.with(p)
}

// others returns the slots of all groups but one.
func (l *Places) others(g cluster.GroupID) (s cluster.SlotSet) {
	for _, p := range l.Groups {
		if p.Group != g {
			s = s.Union(p.Slots)
		}
	}
	return s
}

// under returns the list for a later view, or a GapError if the logs do not tell all that has
// happened to the watched slots. A group that has appeared is watched from its start.
func (l *Places) under(v cluster.View, watched cluster.SlotSet) (*Places, error) {
	for {
		out, err := l.withSlots(v, watched)
		if err != nil {
			return nil, err
		}
		if l, err = out.withBorn(v, watched); l == out || err != nil {
			return l, err
		}
	}
}

// awaits reports whether g came out of a split that the list has not passed yet.
func (l *Places) awaits(g cluster.Group) bool {
	_, listed := l.find(g.ID)
	return !listed && !g.Birth.IsZero()
}

// passed reports whether all records up to an LSN were delivered.
func (p Position) passed(lsn cluster.LSN) bool {
	return p.Version.LSN() > lsn || p.Version.LSN() == lsn && p.Skip == 0
}

// withBorn adds the groups that came out of a split which the list has now passed. It returns l if
// there are none.
func (l *Places) withBorn(v cluster.View, watched cluster.SlotSet) (*Places, error) {
	out := l
	for _, id := range v.GroupIDs() {
		g := v.Groups[id]
		if !l.awaits(g) {
			continue
		}
		from, exists := v.Groups[routing.ParentOf(g)]
		parent, born := out.of(from.ID), Place{Group: id, Slots: g.Birth.Slots}
		switch concerns := born.Slots.Overlaps(watched); {
		case !exists && concerns:
			return nil, &GapError{Why: fmt.Sprintf("group %s has ended", routing.ParentOf(g))}
		case !exists:
			out = out.with(born)
			continue
		case l.awaits(from):
			continue
		case concerns && !born.Slots.Minus(parent.Slots).IsEmpty(): // they have left it twice
			return nil, &GapError{Why: fmt.Sprintf("slots have gone to group %s", id)}
		case parent.At.passed(g.Birth.End):
			born.At.From = FromStart
		case concerns:
			continue
		}
		parent.Slots = parent.Slots.Minus(born.Slots)
		out = out.with(parent).with(born)
	}
	return out, nil
}

// withFormer lists the slots without an owner under their last one, even if that group has ended.
// A view does not show a group that had them for a while between two others. So any new owner must
// cause a gap: a scan may have shown the keys of such a group.
func (l *Places) withFormer(v cluster.View) *Places {
	for _, f := range l.former(v) {
		p := l.of(f.Group)
		p.Group, p.Slots = f.Group, p.Slots.Union(f.Slots)
		if _, exists := v.Groups[f.Group]; !exists {
			p.At = Position{From: FromVersion, Version: cluster.NewVersion(f.Group, 0, pastEnd)}
		}
		l = l.with(p)
	}
	return l
}

// former returns the last owners that the list should have.
func (l *Places) former(v cluster.View) []cluster.FormerOwner {
	return slices.DeleteFunc(slices.Clone(v.Former), func(f cluster.FormerOwner) bool {
		return l.awaits(v.Groups[f.Group])
	})
}

// checkEnded returns a GapError if a group with watched slots has ended since the list was made, or
// has had such slots without the list knowing.
func (l *Places) checkEnded(v cluster.View, watched cluster.SlotSet) error {
	for _, p := range l.Groups {
		if _, ok := v.Groups[p.Group]; !ok && p.isWatched(watched) {
			return &GapError{Why: fmt.Sprintf("group %s has ended", p.Group)}
		}
	}
	for _, f := range l.former(v) {
		if l.View > 0 && f.Slots.Minus(l.of(f.Group).Slots).Overlaps(watched) {
			return &GapError{Why: fmt.Sprintf("slots have come to group %s, and left it", f.Group)}
		}
	}
	return nil
}

// isWatched reports whether a watch of some slots reads the log of the group.
func (p Place) isWatched(slots cluster.SlotSet) bool {
	return p.At.Version.LSN() != pastEnd && p.Slots.Overlaps(slots)
}

// withSlots does the work of under for all groups but those whose split the list has yet to pass.
func (l *Places) withSlots(v cluster.View, watched cluster.SlotSet) (*Places, error) {
	if err := l.checkEnded(v, watched); err != nil {
		return nil, err
	}
	out := &Places{View: v.Version}
	leaving := map[cluster.GroupID]cluster.SlotSet{}
	for _, g := range v.Groups {
		if l.awaits(g) {
			leaving[routing.ParentOf(g)] = leaving[routing.ParentOf(g)].Union(g.Birth.Slots)
		}
	}
	for _, id := range v.GroupIDs() {
		if l.awaits(v.Groups[id]) {
			continue
		}
		p, owns := l.of(id), v.Groups[id].Slots.Union(leaving[id])
		if p.Group.IsZero() {
			p = Place{Group: id, At: Position{From: FromStart}}
		}
		got := owns.Minus(p.Slots).Intersect(watched)
		if !got.IsEmpty() && got.Overlaps(l.others(id)) {
			return nil, &GapError{Why: fmt.Sprintf("slots have gone to group %s", id)}
		}
		if p.Slots = p.Slots.Union(owns); p.At.From == FromNow && p.Slots.Overlaps(watched) {
			return nil, &GapError{Why: fmt.Sprintf("the position does not cover group %s", id)}
		}
		out = out.with(p)
	}
	return out.withFormer(v), nil
}

// prefixSlots returns the slots in which keys with a prefix can be.
func prefixSlots(prefix []byte) cluster.SlotSet {
	if only, ok := cluster.PrefixSlot(prefix); ok {
		return cluster.Slots(only, only)
	}
	return cluster.AllSlots()
}

// Position returns where a watch from FromNow would begin. It waits as long as a request does.
func (svc *Service) Position(ctx context.Context, o Options) (Position, error) {
	ctx, end := svc.tasks.UntilCancel(ctx)
	defer end()
	spans := o.AllGroups || svc.cfg.SpansGroups()
	if spans {
		if err := svc.state.NeedView(ctx); err != nil {
			return Position{}, err
		}
	}
	ctx, cancel := context.WithTimeoutCause(ctx, svc.state.RequestTimeout(false),
		kverr.Both(kverr.ErrNoOwner, kverr.ErrNoPrimary))
	defer cancel()
	if spans {
		l, err := svc.waitPlaces(ctx, cluster.AllSlots())
		return Position{Places: l}, err
	}
	w := svc.newWatch(nil, Position{From: FromNow}, true)
	defer w.close()
	_, _, err := w.poll(ctx, nil)
	return w.position(), err
}

// waitPlaces repeats askPlaces until all groups have answered.
func (svc *Service) waitPlaces(ctx context.Context, watched cluster.SlotSet) (*Places, error) {
	for pause := (backoff{svc: svc}); ; {
		moved := svc.state.Moved.Wait()
		l, err := svc.askPlaces(ctx, svc.coord.View(), watched)
		if err == nil {
			return l, nil
		}
		if err := pause.after(ctx, err, moved); err != nil {
			return nil, err
		}
	}
}

// askPlaces asks each group that owns watched slots for its commit point.
func (svc *Service) askPlaces(
	ctx context.Context, v cluster.View, watched cluster.SlotSet,
) (*Places, error) {
	if svc.tasks.Context().Err() != nil {
		return nil, kverr.ErrClosed
	}
	l := &Places{View: v.Version}
	for id, g := range v.Groups {
		l = l.with(Place{Group: id, Slots: g.Slots})
	}
	l = l.withFormer(v)
	all, ctx := errgroup.WithContext(ctx)
	for i := range l.Groups {
		p := &l.Groups[i]
		g, exists := v.Groups[p.Group]
		if !exists || !p.Slots.Overlaps(watched) {
			continue
		}
		all.Go(func() error {
			b, err := svc.commitPoints.ask(ctx, svc, p.Group)
			if err == nil && !b.Slots.Intersect(watched).Equal(g.Slots.Intersect(watched)) {
				return fmt.Errorf("%w: the views differ on group %s", kverr.ErrNoOwner, p.Group)
			}
			p.At, p.epoch = b.At, b.Epoch
			return err
		})
	}
	return l, all.Wait()
}
