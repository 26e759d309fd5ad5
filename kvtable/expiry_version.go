package kvtable

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/hook"
	"github.com/hessonite/kv/internal/table/format"
)

// This file has the rules for deploying Options.Expires: which builds start, what each may do with
// stored expiries, and when the migration of an Options.ExpiresVersion is due.

// expiryRole is what a build has to do with the expiries of a table.
type expiryRole int32

const (
	// unprepared has not started on the table. Without Expires, it changes no record that expires.
	unprepared expiryRole = iota
	// decides has the table's Expires, or removes it.
	decides
	// rolledBack is from before the table's ExpiresVersion, or before its program had Expires.
	rolledBack
	// predates belongs to a program that has never had Expires, and has run while the table had
	// none. So it is the role in most tables.
	predates
	// onlyReads lacks the Expires that the table had at its first start, as a tool may.
	onlyReads
)

// roleIn returns the role that the build has after the starts which were accepted so far.
func (s *startup) roleIn(a format.Accepted) expiryRole {
	own := s.findIn(a)
	hadExpires := slices.Contains(a.Expiry.Programs, upkeepOf(s.n).program())
	removes := hadExpires && own == nil
	switch {
	case s.options.Expires != nil || s.options.ExpiresVersion > 0 || removes:
		if s.options.ExpiresVersion < a.Expiry.Version {
			return rolledBack
		}
		return decides
	case a.Expiry.Declared && (own == nil || own.AfterExpires):
		return onlyReads
	case hadExpires && !own.AfterExpires:
		return rolledBack
	}
	return predates
}

// currentRole reads the role of the declaration that runs on a node. That changes without a
// restart, as when a canary has come and gone.
func (t *table) currentRole(ctx context.Context, n *kv.Node) (expiryRole, error) {
	s := upkeepOf(n).running(t)
	if s == nil {
		return unprepared, nil
	}
	var a format.Accepted
	err := persist(ctx, func() (err error) {
		a, _, err = t.readAccepted(n.Reader(ctx, kv.Linearizable()))
		return err
	})
	return s.roleIn(a), err
}

// takeRole gives a build that starts its role, and the roster what others must know of that.
func (s *startup) takeRole(a format.Accepted, running roster) {
	// v0.8 notes only in the roster that it has Expires.
	if a.Expiry.Programs == nil && running.HasExpiresOfV08() {
		a.Expiry.Declared = true
	}
	s.role = s.roleIn(a)
	if s.options.Expires != nil {
		s.entry.Expires = format.DeclaresExpires
	}
	if s.role == onlyReads {
		s.entry.Expires = format.OnlyReads
	}
	if s.options.ExpiresVersion > 0 {
		s.entry.Migrations = append(s.entry.Migrations, s.expiresMigration().name)
	}
}

// judgeExpiries refuses a new build that would change stored expiries without a raised version.
func (s *startup) judgeExpiries(ctx context.Context, e format.Expiry, found *sample) error {
	log := hook.NodeOf(s.n).Logger().With("table", s.name)
	switch {
	case s.role == onlyReads:
		log.Info("this program lacks the table's Options.Expires, and so only reads and deletes")
		return nil
	case s.role == predates && e.Programs != nil: // the expiries are those of another program
		if e.Declared {
			log.Warn("this build is from before the table's Options.Expires, so a record that it " +
				"writes never expires")
		}
		return nil
	case !s.isNew: // after a rollback, or with another setting
		s.isCheckUrgent = s.role == rolledBack || found.expiries.early > 0
		return nil
	case s.role == rolledBack:
		return s.revertError(e)
	}
	isConfirmed, err := found.expiries.isConfirmed(ctx, s.table)
	if err != nil || !isConfirmed {
		return err
	}
	own, what := s.options.ExpiresVersion, found.expiries.describe(s.table, found.read)
	isApplied := own == 0
	if own > 0 && own == e.Version {
		isApplied, err = s.isExpiresApplied(ctx, s.n)
		if err != nil {
			return err
		}
	}
	if isApplied {
		return fmt.Errorf("%w: %s; to apply the function to the stored records, set "+
			"Options.ExpiresVersion to %d, but not in the deployment that leaves v0.8; to leave "+
			"them as they are, let it return their stored times", ErrSchema, what, own+1)
	}
	log.Warn("Options.ExpiresVersion will change the expiries of stored records", "example", what)
	return nil
}

// revertError refuses a new build with a lower version, which might as well be an outdated branch.
func (s *startup) revertError(e format.Expiry) error {
	err := fmt.Errorf("%w: table %q has had Options.ExpiresVersion %d, and this new build has %d; "+
		"declare that version with its Expires; to undo it, deploy the executable that ran "+
		"before, or the old function with the version %d", ErrSchema, s.name, e.Version,
		s.options.ExpiresVersion, e.Version+1)
	deadline := e.Raised.Add(expiryGrace)
	if s.n.Now().Before(deadline) {
		return fmt.Errorf("%w, before %s, when the records that it has shortened begin to expire",
			err, deadline.Format(time.RFC3339))
	}
	return err
}

// acceptExpires notes the build's Expires and version. Another version than the last start has had
// makes the migration due, because that build may have written or lengthened meanwhile.
func (s *startup) acceptExpires(tx *kv.Tx, e *format.Expiry) error {
	if s.role == onlyReads {
		e.Declared = true
	}
	if s.role != decides && s.role != rolledBack {
		return nil
	}
	own := s.options.ExpiresVersion
	e.Declared = s.options.Expires != nil
	e.Programs = union(e.Programs, upkeepOf(s.n).program())
	if own > e.Version {
		e.Version, e.Raised = own, tx.Now().UTC()
	}
	if own == e.LastVersion {
		return nil
	}
	e.LastVersion = own
	all, err := s.keys.ReadMigrations(tx)
	if err != nil {
		return unlessGarbled(err)
	}
	for _, m := range slices.Concat(all.Begun, all.Done) {
		if format.IsExpires(m.Name) {
			s.keys.Forget(tx, &all, m.Name)
		}
	}
	return nil
}

// isExpiresApplied reports whether the migration of the build's version is done.
func (t *table) isExpiresApplied(ctx context.Context, n *kv.Node) (isDone bool, _ error) {
	err := persist(ctx, func() (err error) {
		isDone, err = t.expiresMigration().Done(n.Reader(ctx, kv.Linearizable()))
		return err
	})
	return isDone, unlessGarbled(err)
}

// expiresMigration returns the migration that gives each record the function's expiry.
func (t *table) expiresMigration() *coreMigration {
	name := fmt.Sprint(format.ExpiresMigration, t.options.ExpiresVersion)
	return &coreMigration{table: t, name: name, onRecord: func(tx *kv.Tx, s schema, old *record) error {
		r, err := t.renewalIn(tx)
		if err != nil {
			return err
		}
		_, err = r.renew(tx, s, old)
		return err
	}}
}

// renewalNote is the key under which a batch of that migration keeps its renewal.
type renewalNote struct{}

// renewalIn returns one that shortens, unless the table has had a higher version.
func (t *table) renewalIn(tx *kv.Tx) (renewal, error) {
	notes := doorOf(tx).Notes()
	if r, isNoted := notes.Get(renewalNote{}).(renewal); isNoted {
		return r, nil
	}
	a, _, err := t.readAccepted(tx)
	if err != nil {
		return renewal{}, err
	}
	r := renewal{table: t, role: decides, shortens: true}
	if t.options.ExpiresVersion < a.Expiry.Version {
		r = renewal{table: t, role: rolledBack}
	}
	notes.Set(renewalNote{}, r)
	return r, nil
}
