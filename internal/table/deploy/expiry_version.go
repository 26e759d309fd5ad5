package deploy

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/hook"
	"github.com/hessonite/kv/internal/table"
	"github.com/hessonite/kv/internal/table/format"
	"github.com/hessonite/kv/internal/table/steps"
)

// This file has the rules for deploying Options.Expires: which builds start, what each may do with
// stored expiries, and when the migration of an Options.ExpiresVersion is due.

// roleIn returns the role that the build has after the starts which were accepted so far.
func (s *startup) roleIn(a format.Accepted) table.ExpiryRole {
	own := s.findIn(a)
	hadExpires := slices.Contains(a.Expiry.Programs, UpkeepOf(s.n).program())
	removes := hadExpires && own == nil
	switch {
	case s.Options.Expires != nil || s.Options.ExpiresVersion > 0 || removes:
		if s.Options.ExpiresVersion < a.Expiry.Version {
			return table.RoleRolledBack
		}
		return table.RoleDecides
	case a.Expiry.Declared && (own == nil || own.AfterExpires):
		return table.RoleOnlyReads
	case hadExpires && !own.AfterExpires:
		return table.RoleRolledBack
	}
	return table.RolePredates
}

// currentRole reads the role of the declaration that runs on a node. That changes without a
// restart, as when a canary has come and gone.
func currentRole(ctx context.Context, n *kv.Node, t *table.Table) (table.ExpiryRole, error) {
	s := UpkeepOf(n).running(t)
	if s == nil {
		return table.RoleUnprepared, nil
	}
	var a format.Accepted
	err := steps.Persist(ctx, func() (err error) {
		a, _, err = ReadAccepted(n.Reader(ctx, kv.Linearizable()), t)
		return err
	})
	if err != nil {
		return table.RoleUnprepared, err
	}
	return s.roleIn(a), nil
}

// takeRole gives a build that starts its role, and the roster what others must know of that.
func (s *startup) takeRole(a format.Accepted, running roster) {
	// v0.8 notes only in the roster that it has Expires.
	if a.Expiry.Programs == nil && running.HasExpiresOfV08() {
		a.Expiry.Declared = true
	}
	s.role = s.roleIn(a)
	if s.Options.Expires != nil {
		s.entry.Expires = format.DeclaresExpires
	}
	if s.role == table.RoleOnlyReads {
		s.entry.Expires = format.OnlyReads
	}
	if s.Options.ExpiresVersion > 0 {
		s.entry.Migrations = append(s.entry.Migrations, ExpiresMigration(s.Table).Name)
	}
}

// judgeExpiries refuses a new build that would change stored expiries without a raised version.
func (s *startup) judgeExpiries(ctx context.Context, e format.Expiry, found *sample) error {
	log := hook.NodeOf(s.n).Logger().With("table", s.Name)
	switch {
	case s.role == table.RoleOnlyReads:
		log.Info("this program lacks the table's Options.Expires, and so only reads and deletes")
		return nil
	case s.role == table.RolePredates && e.Programs != nil: // they are another program's expiries
		if e.Declared {
			log.Warn("this build is from before the table's Options.Expires, so a record that it " +
				"writes never expires")
		}
		return nil
	case !s.isNew: // after a rollback, or with another setting
		s.isCheckUrgent = s.role == table.RoleRolledBack || found.expiries.Early > 0
		return nil
	case s.role == table.RoleRolledBack:
		return s.revertError(e)
	}
	isConfirmed, err := found.expiries.IsConfirmed(ctx, s.Table)
	if err != nil {
		return err
	}
	if !isConfirmed {
		return nil
	}
	own := s.Options.ExpiresVersion
	what := found.expiries.Describe(s.Table, found.read)
	isApplied := own == 0
	if own > 0 && own == e.Version {
		isApplied, err = isExpiresApplied(ctx, s.n, s.Table)
		if err != nil {
			return err
		}
	}
	if isApplied {
		return fmt.Errorf("%w: %s; to apply the function to the stored records, set "+
			"Options.ExpiresVersion to %d; to leave them as they are, let it return their stored "+
			"times", table.ErrSchema, what, own+1)
	}
	log.Warn("Options.ExpiresVersion will change the expiries of stored records", "example", what)
	return nil
}

// revertError refuses a new build with a lower version, which might as well be an outdated branch.
func (s *startup) revertError(e format.Expiry) error {
	err := fmt.Errorf("%w: table %q has had Options.ExpiresVersion %d, and this new build has %d; "+
		"declare that version with its Expires; to undo it, deploy the executable that ran "+
		"before, or the old function with the version %d", table.ErrSchema, s.Name, e.Version,
		s.Options.ExpiresVersion, e.Version+1)
	deadline := e.Raised.Add(table.ExpiryGrace)
	if s.n.Now().Before(deadline) {
		return fmt.Errorf("%w, before %s, when the records that it has shortened begin to expire",
			err, deadline.Format(time.RFC3339))
	}
	return err
}

// acceptExpires notes the build's Expires and version. Another version than the last start has had
// makes the migration due, because that build may have written or lengthened meanwhile.
func (s *startup) acceptExpires(tx *kv.Tx, e *format.Expiry) error {
	if s.role == table.RoleOnlyReads {
		e.Declared = true
	}
	if s.role != table.RoleDecides && s.role != table.RoleRolledBack {
		return nil
	}
	own := s.Options.ExpiresVersion
	e.Declared = s.Options.Expires != nil
	e.Programs = union(e.Programs, UpkeepOf(s.n).program())
	if own > e.Version {
		e.Version = own
		e.Raised = tx.Now().UTC()
	}
	if own == e.LastVersion {
		return nil
	}
	e.LastVersion = own
	all, err := s.Keys.ReadMigrations(tx)
	if err != nil {
		return table.UnlessGarbled(err)
	}
	for _, m := range slices.Concat(all.Begun, all.Done) {
		if format.IsExpires(m.Name) {
			s.Keys.Forget(tx, &all, m.Name)
		}
	}
	return nil
}

// isExpiresApplied reports whether the migration of the build's version is done.
func isExpiresApplied(ctx context.Context, n *kv.Node, t *table.Table) (isDone bool, _ error) {
	err := steps.Persist(ctx, func() (err error) {
		isDone, err = ExpiresMigration(t).Done(n.Reader(ctx, kv.Linearizable()))
		return err
	})
	return isDone, table.UnlessGarbled(err)
}

// ExpiresMigration returns the migration that gives each record the function's expiry.
func ExpiresMigration(t *table.Table) *table.Migration {
	name := fmt.Sprint(format.ExpiresMigration, t.Options.ExpiresVersion)
	renew := func(tx *kv.Tx, s format.Schema, old *format.Record) error {
		r, err := renewalIn(tx, t)
		if err != nil {
			return err
		}
		_, err = r.renew(tx, s, old)
		return err
	}
	return &table.Migration{Table: t, Name: name, OnRecord: renew}
}

// renewalNote is the key under which a batch of that migration keeps its renewal.
type renewalNote struct{}

// renewalIn returns the renewal for a batch. It shortens, unless the table has had a higher
// version.
func renewalIn(tx *kv.Tx, t *table.Table) (renewal, error) {
	notes := table.DoorOf(tx).Notes()
	if r, isNoted := notes.Get(renewalNote{}).(renewal); isNoted {
		return r, nil
	}
	a, _, err := ReadAccepted(tx, t)
	if err != nil {
		return renewal{}, err
	}
	r := renewal{Table: t, role: table.RoleDecides, shortens: true}
	if t.Options.ExpiresVersion < a.Expiry.Version {
		r = renewal{Table: t, role: table.RoleRolledBack}
	}
	notes.Set(renewalNote{}, r)
	return r, nil
}
