package watch

import (
	"context"
	"errors"
	"fmt"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/kverr"
)

// Changes calls f with each key of a prefix that has changed since a position, which Position with
// AllGroups or an earlier call has returned. It ends at the present commit points or a little
// later, and returns those. It fails with ErrVersionGone if a primary or its slots have changed, or
// a log no longer reaches back that far.
func (svc *Service) Changes(
	ctx context.Context, prefix []byte, from Position, f func(key []byte),
) (Position, error) {
	o := Options{AllGroups: true, KeysOnly: true}
	goal, err := svc.Position(ctx, o)
	if err != nil {
		return from, err
	}
	for e, err := range svc.events(ctx, func(ctx context.Context, yield func(Event) bool) error {
		w := svc.newGroupsWatch(prefix, o, yield)
		w.at, w.goals = from.Places, map[cluster.GroupID]Place{}
		for _, p := range goal.Places.Groups {
			switch before := w.at.of(p.Group); {
			case p.epoch != before.epoch:
				return errCopyInDoubt
			case p.At != before.At && p.isWatched(w.slots):
				w.goals[p.Group] = p
			}
		}
		return w.run(ctx)
	}) {
		if _, gap := errors.AsType[*GapError](err); gap || errors.Is(err, errCopyInDoubt) {
			return from, fmt.Errorf("%w: %v", kverr.ErrVersionGone, err)
		} else if err != nil {
			return from, err
		} else if e.Complete {
			break
		} else if e.Key != nil {
			f(e.Key)
		}
	}
	return goal, nil
}
