package deploy

import (
	"context"
	"errors"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/hook"
	"github.com/hessonite/kv/internal/table"
	"github.com/hessonite/kv/internal/table/format"
	"github.com/hessonite/kv/internal/table/indexing"
	"github.com/hessonite/kv/internal/table/steps"
)

// renewal gives stored records the expiries that Options.Expires returns for them.
type renewal struct {
	*table.Table
	role     table.ExpiryRole
	shortens bool
}

// renew gives a record its expiry, and reports whether that has changed it. It leaves one that it
// cannot read. After a rollback it also reads those of higher versions, because nobody else would
// save them.
func (r renewal) renew(tx *kv.Tx, s format.Schema, old *format.Record) (changed bool, err error) {
	if old.Version > r.Options.Version && r.role != table.RoleRolledBack {
		return false, nil
	}
	want, ok := r.ExpiryOfRecord(old)
	if !ok {
		return false, nil
	}
	next := *old
	next.Expires = want
	if !table.IsLater(want, old.Expires) {
		next.Expires = table.WithGrace(tx, old.Expires, want)
		if !r.shortens || next.Expires.Equal(old.Expires) {
			return false, nil
		}
		if err := r.CheckChildless(tx, s, table.Key{Text: old.ID}); err != nil {
			return false, err
		}
	}
	err = r.Write(tx, s, old, &next)
	if errors.Is(err, table.ErrTaken) { // the check reports it, and it must not hold up the others
		return false, nil
	}
	if err != nil {
		return false, err
	}
	return true, nil
}

// extendExpiries is the part of a check that saves the records which expire too early. It leaves
// them to a migration that is due, unless the build has been rolled back to. A later check must
// then look again, because another build with the same version may have run a part of that
// migration.
func extendExpiries(ctx context.Context, r *indexing.Repairer, a *indexing.Audit) error {
	t := r.Table
	if a.Role != table.RoleDecides && a.Role != table.RoleRolledBack {
		return nil
	}
	isConfirmed, err := a.Expiries.IsConfirmed(ctx, t)
	if err != nil {
		return err
	}
	if !isConfirmed {
		return nil
	}
	if a.Role == table.RoleDecides && t.Options.ExpiresVersion > 0 {
		isApplied, err := isExpiresApplied(ctx, r.N, t)
		if err != nil || !isApplied { // either way, the records are left for now
			r.EarlyWait = a.Expiries.Early > 0
			return err
		}
	}
	r.Late = a.Expiries.Late
	if a.Expiries.Early == 0 {
		return nil
	}
	p := steps.NewProgress(r.N, t, "apply Expires")
	defer p.End()
	err = steps.EachID(ctx, r.N, t.Keys.Records(), func(ids []table.Key) (int, error) {
		done, err := steps.Run(ctx, r.N, t, ids, renewal{Table: t, role: a.Role}.renew)
		p.Add(done.Passed)
		r.Expiries += done.Changed
		return done.Passed, err
	})
	if r.Expiries > 0 {
		hook.NodeOf(r.N).Logger().Info("stored records expire later, as Options.Expires says",
			"table", t.Name, "records", r.Expiries)
	}
	return err
}
