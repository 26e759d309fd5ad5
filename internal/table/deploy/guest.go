package deploy

import (
	"context"
	"fmt"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/hook"
	"github.com/hessonite/kv/internal/table"
	"github.com/hessonite/kv/internal/table/format"
	"github.com/hessonite/kv/internal/table/steps"
)

// This file has what differs for a guest: a maintenance command that has opened the directory of a
// stopped host with kvhost.Attach. It may end at any moment, and may be of another release than the
// service. So it runs no check, repair or migration, and takes no step that a rollback cannot undo.

func isGuest(n *kv.Node) bool { return hook.HostOf(n).Guest }

// guestError refuses a guest. reason says what its start would have to do.
func (s *startup) guestError(reason string) error {
	return fmt.Errorf("%w: the service is stopped, and in table %q this command would have to %s; "+
		"start the service first, with the same declarations", table.ErrSchema, s.Name, reason)
}

// checkGuest refuses a guest whose start needs a step that only the service may take. It precedes
// the start's first write. Nothing changes afterwards, because a guest has the store to itself.
func (s *startup) checkGuest(ctx context.Context) error {
	if !isGuest(s.n) {
		return nil
	}
	history := s.expiry.history
	if !history.IsZero() && !s.expiry.onlyReads && !history.Has(s.Rank()) {
		return s.guestError("introduce another Options.Expires or ExpiresVersion")
	}
	var all format.Migrations
	var isCheckRequested bool
	err := steps.Persist(ctx, func() (err error) {
		r := s.n.Reader(ctx, kv.Linearizable())
		all, _, err = ReadMigrations(r, s.Table)
		if table.UnlessGarbled(err) != nil {
			return err
		}
		isCheckRequested, err = isRequested(r, s.Table)
		return err
	})
	if err != nil {
		return err
	}
	if isCheckRequested {
		return s.guestError("check the records that kvctl has written")
	}
	return s.checkGuestMigrations(all)
}

func (s *startup) checkGuestMigrations(all format.Migrations) error {
	if hasMarkers(s.n) {
		for _, name := range s.required() {
			tracking := all.Tracked.Of(name)
			if !tracking.Fenced && !tracking.Forgotten {
				return s.guestError(fmt.Sprintf("require the migration %q for the first time", name))
			}
		}
		return nil
	}
	for _, m := range s.toRun {
		if all.NeedsLevel(m.Name) && all.StageOf(m.Name) != format.StageAbandoned {
			return s.guestError(fmt.Sprintf("raise the feature level for the migration %q", m.Name))
		}
	}
	return nil
}

// checkGuestKeys refuses a guest whose sample has found wrong keys. Its queries would miss records.
func (s *startup) checkGuestKeys() error {
	if !isGuest(s.n) || len(s.toRepair) == 0 {
		return nil
	}
	return s.guestError(fmt.Sprintf("repair the index %q", s.toRepair[0].Name))
}
