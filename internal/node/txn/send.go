package txn

import (
	"cmp"
	"errors"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/kverr"
)

// groupsAtOnce is how many groups a call asks at the same time.
const groupsAtOnce = 16

// isHere reports whether this node serves a slot.
func (svc *Service) isHere(slot cluster.Slot) bool {
	s := svc.State.Serving.Load()
	return s != nil && s.Slots.Has(slot)
}

// isNear reports whether the primary of a slot is on this host.
func (svc *Service) isNear(slot cluster.Slot) bool {
	t, _ := svc.State.Routes.Load().To(slot)
	return t.Node.Host() == svc.Config.ID.Host()
}

// spread divides items by their groups, and calls do for each part, in parallel. If a primary has
// only some slots of its part, that part is divided anew. spread waits for all parts: one that is
// cancelled could leave an intent that nobody knows of.
func spread[T any](
	svc *Service, items []T, slotOf func(T) cluster.Slot, do func([]T) (answer, error),
) error {
	r := svc.State.Routes.Load()
	var parts [][]T
	for len(items) > 0 {
		owner := r.Owner[slotOf(items[0])]
		var part []T
		part, items = divide(items, func(x T) bool { return r.Owner[slotOf(x)] == owner })
		parts = append(parts, part)
	}
	return inParallel(parts, func(part []T) error {
		for {
			a, err := do(part)
			if err != nil || !a.moved {
				return err
			}
			var gone []T
			part, gone = divide(part, func(x T) bool { return a.served.Has(slotOf(x)) })
			if err := spread(svc, gone, slotOf, do); err != nil {
				return err
			}
		}
	})
}

// divide returns the items for which in is true, and the others, both in their order.
func divide[T any](items []T, in func(T) bool) (these, others []T) {
	if !slices.ContainsFunc(items, func(x T) bool { return !in(x) }) {
		return items, nil
	}
	for _, x := range items {
		if in(x) {
			these = append(these, x)
		} else {
			others = append(others, x)
		}
	}
	return these, others
}

// inParallel calls f for all parts. Of several errors it prefers one that another run cannot help.
func inParallel[T any](parts []T, f func(T) error) error {
	switch len(parts) {
	case 0:
		return nil
	case 1:
		return f(parts[0])
	}
	errs := make([]error, len(parts))
	var g errgroup.Group
	g.SetLimit(groupsAtOnce - 1)
	for i := 1; i < len(parts); i++ {
		g.Go(func() error { errs[i] = f(parts[i]); return nil })
	}
	errs[0] = f(parts[0])
	_ = g.Wait()
	lasts := func(err error) bool { return err != nil && !isLoss(err) }
	if i := slices.IndexFunc(errs, lasts); i >= 0 {
		return errs[i]
	}
	return cmp.Or(errs...)
}

// isLoss reports whether an error ends a run, but not its call.
func isLoss(err error) bool {
	return !errors.Is(err, kverr.ErrUnconfirmed) && !errors.Is(err, errUnguarded) &&
		!errors.Is(err, kverr.ErrOverloaded) && // another run would only add to the load
		(errors.Is(err, kverr.ErrConflict) || errors.Is(err, kverr.ErrBusy))
}
