package rawtable

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/clock"
	"github.com/hessonite/kv/internal/table/format"
)

// This file carries out the commands of `kvctl migration`. They need no running program, because
// they change only the markers of records and the table's lists.

// commandTurn is for how long one request changes markers. kvctl then sends the next.
const commandTurn = 10 * time.Second

// MigrationCommand is a command with the node that carries it out.
type MigrationCommand struct {
	admin.MigrationCommand
	Node *kv.Node
	// IsStopped says that kvctl has opened a host's directory, so that no program runs.
	IsStopped bool
}

func (c MigrationCommand) layout() format.Layout {
	return format.Layout{Prefix: format.Root + c.Table + "/"}
}

// Run carries the command out, or a part of it: see admin.MigrationResult.After.
func (c MigrationCommand) Run(ctx context.Context) (admin.MigrationResult, error) {
	var none admin.MigrationResult
	if !format.IsName(c.Table) {
		return none, fmt.Errorf("%w: %.100q is no name of a table", kv.ErrInvalid, c.Table)
	}
	if c.Verb == admin.AdoptMigrations {
		return none, c.Node.Transact(ctx, c.adopt)
	}
	var all format.Migrations
	err := c.Node.Transact(ctx, func(tx *kv.Tx) (err error) {
		all, err = c.edit(tx, func(all *format.Migrations) error { return c.decide(tx, all) })
		return err
	})
	if _, isRunning := errors.AsType[runningError](err); isRunning {
		return none, errors.Join(err, c.Node.Transact(ctx, c.askForSignOfLife))
	}
	switch {
	case err != nil:
		return none, err
	case c.Preview:
		return c.describe(ctx, all)
	case c.Verb == admin.UnfenceMigration:
		return none, nil
	}
	return c.changeMarkers(ctx)
}

// edit changes the table's lists. It creates no schema, because it does not know the table's
// layout. The next start does that.
func (c MigrationCommand) edit(
	tx *kv.Tx, edit func(*format.Migrations) error,
) (format.Migrations, error) {
	table := c.layout()
	all, err := table.EditMigrations(tx, edit)
	if err != nil || c.Preview {
		return all, err
	}
	copies, err := tx.GetMany([][]byte{table.AnySchema()})
	if err != nil || !copies[0].Exists() {
		return all, err
	}
	return all, table.NoteTracked(tx, all.Tracked)
}

// adopt adds the entries of an export that the table lacks. They replace a list that is garbled.
// Below feature level 12 there is no fence, and the migration counts as forgotten.
func (c MigrationCommand) adopt(tx *kv.Tx) error {
	source, err := format.DecodeTracked(c.Tracked)
	if err != nil {
		return fmt.Errorf("%w: %w", kv.ErrInvalid, err)
	}
	key := c.layout().TrackedMigrations()
	stored, err := tx.GetMany([][]byte{key})
	if err != nil {
		return err
	}
	if _, err := format.DecodeTracked(stored[0].Value); err != nil {
		tx.Delete(key)
	}
	_, err = c.edit(tx, func(all *format.Migrations) error {
		for _, m := range source {
			if !all.HasBegun(m.Name) {
				continue
			}
			if all.Tracked.Of(m.Name).Name == "" {
				here := all.Track(m.Name)
				here.Fenced = m.Fenced && storesMarkers(tx)
				here.Forgotten = m.Forgotten || (m.Fenced && !here.Fenced)
				here.Asks = m.Asks
				here.Overtaken = m.Overtaken
			}
			// A raw import copies records and markers as they are, and so sets no flag for them.
			if here := all.Tracked.Of(m.Name); m.Marked && !here.Fenced && !here.Forgotten {
				flagMigration(tx, all, m.Name)
			}
		}
		return nil
	})
	return err
}

// decide refuses the command, or makes its change to the lists.
func (c MigrationCommand) decide(tx *kv.Tx, all *format.Migrations) error {
	if !slices.Contains(all.Names(), c.Name) {
		return fmt.Errorf("no migration %.100q has begun in table %s; it has had %q",
			c.Name, c.Table, all.Names())
	}
	if err := c.check(tx, *all); err != nil || c.Preview {
		return err
	}
	switch c.Verb {
	case admin.AcceptMigration:
		all.SetOutdated(c.Name, false)
	case admin.ForgetMigration:
		all.SetOutdated(c.Name, false)
		all.Forget(c.Name)
	case admin.UnfenceMigration:
		all.Unfence(c.Name)
	}
	return nil
}

// check returns why the command is refused, or nil.
func (c MigrationCommand) check(tx *kv.Tx, all format.Migrations) error {
	switch c.Verb {
	case admin.AcceptMigration:
		return nil
	case admin.ForgetMigration:
		return c.checkNotRunning(tx, "declares",
			func(p format.Program) []string { return p.Migrations })
	case admin.RepeatMigration, admin.UnfenceMigration:
	default:
		return fmt.Errorf("this release has no command `kvctl migration %.40s`", c.Verb)
	}
	switch {
	case all.NeedsAccept(c.Name):
		return fmt.Errorf("a release has required the migration %s, so a later one may have "+
			"cleared what its function reads, and running it again could erase data; run `kvctl "+
			"migration accept %s %[1]s`", c.Name, c.Table)
	case c.Verb == admin.RepeatMigration && all.IsOutdated(c.Name):
		return fmt.Errorf("the records that the migration %s may have missed are not marked yet; "+
			"run a release that declares it, until `kvctl status` says that it waits for "+
			"a decision",
			c.Name)
	case c.Verb == admin.RepeatMigration:
		return nil
	case !all.Tracked.Of(c.Name).Fenced && c.Preview: // the command itself may have been repeated
		return fmt.Errorf("the migration %s of table %s has no fence", c.Name, c.Table)
	}
	return c.checkNotRunning(tx, "requires", func(p format.Program) []string { return p.Requires })
}

// runningError refuses a command because of a program in the roster.
type runningError struct{ error }

// checkNotRunning refuses the command while a running program has the migration in some list.
func (c MigrationCommand) checkNotRunning(
	tx *kv.Tx, verb string, listOf func(format.Program) []string,
) error {
	if c.IsStopped {
		return nil
	}
	roster, err := c.readRoster(tx)
	if err != nil {
		return err
	}
	for _, p := range format.SiteOf(c.Node).Running(roster) {
		// A program that is alone does not renew its entry.
		isSilent := len(roster.Programs) > 1 && tx.Now().Sub(p.Seen) > format.SilenceLimit
		if !isSilent && slices.Contains(listOf(p), c.Name) {
			return runningError{fmt.Errorf("a program that %s the migration %s runs on %q; deploy "+
				"a release that does not, or stop a single host and give -dir; if that program "+
				"has ended, try again in a minute", verb, c.Name, p.Nodes)}
		}
	}
	return nil
}

func (c MigrationCommand) readRoster(tx *kv.Tx) (format.Roster, error) {
	stored, err := tx.GetMany([][]byte{c.layout().Roster()})
	if err != nil {
		return format.Roster{}, err
	}
	return format.DecodeRoster(stored[0].Value), nil
}

// askForSignOfLife gives company to a program that is alone in the roster, as a start would. If it
// has ended, it then times out. Otherwise it would refuse the command for good. The added entry
// names the same migrations and writes nothing, so that it holds nothing up.
func (c MigrationCommand) askForSignOfLife(tx *kv.Tx) error {
	roster, err := c.readRoster(tx)
	if err != nil || len(roster.Programs) != 1 || format.SiteOf(c.Node).IsSingle() {
		return err
	}
	alone := &roster.Programs[0]
	alone.Seen = tx.Now().UTC()
	roster.Programs = append(roster.Programs, format.Program{
		Executable: "kvctl",
		Expires:    format.OnlyReads,
		Allows:     slices.Sorted(slices.Values(slices.Concat(alone.Migrations, alone.Allows))),
		Nodes:      []string{"kvctl"},
		Seen:       alone.Seen,
	})
	tx.Set(c.layout().Roster(), roster.Encode(), kv.Reserved())
	return nil
}

// describe returns what kvctl's question needs.
func (c MigrationCommand) describe(
	ctx context.Context, all format.Migrations,
) (admin.MigrationResult, error) {
	table := c.layout()
	result := admin.MigrationResult{
		Unfinished: !all.HasPassed(c.Name),
		Outdated:   all.IsOutdated(c.Name),
		Fenced:     all.Tracked.Of(c.Name).Fenced,
	}
	if result.Unfinished {
		result.Next = append([]byte(table.Records()), all.Named(c.Name).After...)
	}
	first, err := table.FirstMarked(c.Node.Reader(ctx, kv.Linearizable()), c.Name)
	if err != nil || first == "" {
		return result, err
	}
	result.Example = []byte(table.Records() + first)
	result.Records, err = c.Node.Count(ctx, []byte(table.Markers(c.Name)))
	return result, err
}

// changeMarkers goes through the migration's markers, until they end or the turn is over.
func (c MigrationCommand) changeMarkers(ctx context.Context) (admin.MigrationResult, error) {
	result := admin.MigrationResult{After: c.After}
	for began := clock.Start(); began.Elapsed() < commandTurn; {
		keys, err := nextKeys(ctx, c.Node, c.layout().Markers(c.Name), result.After)
		if err != nil {
			return result, err
		}
		if len(keys) == 0 {
			result.After = nil
			return result, c.Node.Transact(ctx, c.restartCatchUp)
		}
		var passed, changed int
		err = c.Node.Transact(ctx, func(tx *kv.Tx) (err error) {
			passed, changed, err = c.changeSome(tx, keys)
			return err
		})
		if err != nil {
			return result, err
		}
		result.Records += changed
		result.After = keys[passed-1]
	}
	return result, nil
}

// changeSome changes the markers that some keys find. It stops when it has written much.
func (c MigrationCommand) changeSome(tx *kv.Tx, keys [][]byte) (passed, changed int, _ error) {
	const mostBytes = 2 << 20
	room := tx.Room().WriteBytes
	for _, key := range keys {
		if room-tx.Room().WriteBytes > mostBytes {
			break
		}
		passed++
		id := key[len(c.layout().Markers(c.Name)):]
		p, err := Open(tx, append([]byte(c.layout().Records()), id...))
		if err != nil && !Refused(err) {
			return 0, 0, err
		}
		var marker format.Marker
		if err == nil && p.Old != nil {
			marker, _ = p.Old.Markers.Find(c.Name)
		}
		switch {
		case marker.Migration == "": // the record has expired, or a raw write has replaced it
			tx.Delete(key)
		case marker.Due && c.Verb != admin.ForgetMigration:
		case c.Verb == admin.RepeatMigration:
			marker.Due = true
			p.table.SetMarkers(tx, p.Old, p.Old.Markers.With(marker))
			changed++
		default:
			p.table.SetMarkers(tx, p.Old, p.Old.Markers.Without(c.Name))
			changed++
		}
	}
	return passed, changed, nil
}

// restartCatchUp ends the wait for a decision. If no marker is left, it ends the catch-up too.
func (c MigrationCommand) restartCatchUp(tx *kv.Tx) error {
	_, err := c.edit(tx, func(all *format.Migrations) error {
		all.EndCatchUp(c.Name)
		if !all.Tracked.Of(c.Name).Marked {
			return nil
		}
		first, err := c.layout().FirstMarked(tx, c.Name)
		if err == nil && first == "" {
			all.SetCaughtUp(c.Name)
		}
		return err
	})
	return err
}
