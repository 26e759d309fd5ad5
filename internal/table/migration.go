package table

import (
	"cmp"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/table/format"
)

// Migration is the declaration of a migration. Package deploy runs it.
type Migration struct {
	Table *Table
	Name  string
	Func  func(*kv.Tx, any) error
	Site  DeclarationSite
	// Repeatable says that Func may get a record again, without a question to the operator.
	Repeatable bool
}

// AddMigration declares a migration. It panics if the name is invalid or in use.
func (t *Table) AddMigration(name string, f func(*kv.Tx, any) error) *Migration {
	mustBeName(name)
	if format.IsExpires(name) {
		panic(fmt.Sprintf("kvtable: the migration %q belongs to Options.ExpiresVersion", name))
	}
	if slices.ContainsFunc(t.Migrations, func(m *Migration) bool { return m.Name == name }) {
		panic(fmt.Sprintf("kvtable: table %q has two migrations named %q", t.Name, name))
	}
	m := &Migration{Table: t, Name: name, Func: f, Site: siteOfCall()}
	m.register()
	t.lastTracked.Store(nil)
	t.Migrations = append(slices.Clone(t.Migrations), m) // an earlier start keeps its own list
	slices.SortFunc(t.Migrations, func(a, b *Migration) int { return a.Site.Compare(b.Site) })
	return m
}

// Done reports whether the migration has passed all records, and no record has a marker for it.
func (m *Migration) Done(r kv.Reader) (bool, error) {
	keys := m.Table.Keys
	it, err := LookUp(r, keys.DoneMigrations())
	if err != nil {
		return false, err
	}
	if !it.Exists() {
		return false, nil
	}
	var all format.Migrations
	if err := all.Decode(keys, keys.DoneMigrations(), it.Value); err != nil {
		return false, m.Table.ExplainMigrations(err)
	}
	if !all.Named(m.Name).Outdated { // each marker sets this flag
		return all.HasPassed(m.Name), nil
	}
	return m.isDoneDespiteFlag(r, all)
}

// isDoneDespiteFlag is Done for a migration whose pass has ended, and that may have work left.
func (m *Migration) isDoneDespiteFlag(r kv.Reader, all format.Migrations) (bool, error) {
	keys := m.Table.Keys
	it, err := LookUp(r, keys.TrackedMigrations())
	if err != nil || !it.Exists() {
		return false, err
	}
	all.Tracked, err = format.DecodeTracked(it.Value)
	if err != nil {
		return false, m.Table.ExplainMigrations(err)
	}
	if all.IsDone(m.Name) || all.IsOutdated(m.Name) {
		return all.IsDone(m.Name), nil
	}
	// The answer false needs no conflict with the catch-up's batches. It could only mislead after a
	// fence, and setting that changes the keys above.
	marked, err := keys.FirstMarked(Peek(r), m.Name)
	if err != nil || marked != "" {
		return false, err
	}
	notes := DoorOf(r).Notes()
	if notes.Get(m) != nil { // a transaction has only so many scans
		return true, nil
	}
	marked, err = keys.FirstMarked(r, m.Name)
	if err != nil || marked != "" {
		return false, err
	}
	notes.Set(m, true)
	return true, nil
}

// ExplainMigrations turns format.ErrMigrationsFormat into an ErrSchema that names the remedy. It
// returns any other error as it is.
func (t *Table) ExplainMigrations(err error) error {
	if errors.Is(err, format.ErrMigrationsFormat) {
		return fmt.Errorf("%w: %w; take the keys that begin with %q from a backup", ErrSchema,
			format.ErrMigrationsFormat, t.Keys.AllMigrations())
	}
	return err
}

// UnlessGarbled returns err, unless that is format.ErrMigrationsFormat. So a program can start and
// write although no migration can run. The status says why.
func UnlessGarbled(err error) error {
	if errors.Is(err, format.ErrMigrationsFormat) {
		return nil
	}
	return err
}

// DeclarationSite says where a migration is declared.
type DeclarationSite struct {
	File string // empty unless that is during the initialization of a package
	line int
	Call int64 // rises with each call of NewMigration
}

// Compare orders two sites by their place in the source, or by their calls if one has no file.
func (p DeclarationSite) Compare(other DeclarationSite) int {
	if p.File == "" || other.File == "" {
		return cmp.Compare(p.Call, other.Call)
	}
	return cmp.Or(cmp.Compare(p.File, other.File), cmp.Compare(p.line, other.line),
		cmp.Compare(p.Call, other.Call))
}

// siteOfCall returns where the running declaration stands. It goes by the source during
// initialization, because Go initializes a variable only after those that it uses. It takes the
// outermost frame, because a helper may make the call.
func siteOfCall() DeclarationSite {
	p := DeclarationSite{Call: nextDeclaration()}
	stack := make([]uintptr, 256)
	frames := runtime.CallersFrames(stack[:runtime.Callers(1, stack)])
	var inner runtime.Frame
	for {
		frame, more := frames.Next()
		if strings.HasPrefix(frame.Function, "runtime.doInit") {
			p.File = inner.File
			p.line = inner.Line
			return p
		}
		if !more {
			return p
		}
		inner = frame
	}
}

// RangeAhead has the IDs that the migration of a transaction has yet to pass.
type RangeAhead struct {
	Table   string
	Current Key
	Last    string // as it is stored
}

// RangeNote is the key of a *RangeAhead in the notes of a transaction.
type RangeNote struct{}

// checkInsert refuses a new record that the transaction's own migration would still meet.
func (t *Table) checkInsert(tx *kv.Tx, id Key) error {
	ahead, _ := DoorOf(tx).Notes().Get(RangeNote{}).(*RangeAhead)
	if ahead == nil || ahead.Table != t.Name {
		return nil
	}
	stored := t.Keys.Stored(id.Text)
	if stored <= t.Keys.Stored(ahead.Current.Text) || stored > ahead.Last {
		return nil
	}
	return fmt.Errorf("%w: a migration of table %q inserts %s, which it has yet to pass, and so "+
		"would change again; move the records to a table with another name",
		kv.ErrInvalid, t.Name, id.Quoted())
}

// withGraceInMigration returns the expiry for a write that replaces old, which may be nil. A
// backfill of the field that Options.Expires reads reaches all records, just as a raised version
// does. So it too leaves them the grace, or else a slip would empty the table within seconds.
func withGraceInMigration(tx *kv.Tx, old *format.Record, want time.Time) time.Time {
	shortens := old != nil && IsLater(old.Expires, want)
	if !shortens {
		return want
	}
	inMigration := DoorOf(tx).Notes().Get(RangeNote{}) != nil
	if !inMigration {
		return want
	}
	return WithGrace(tx, old.Expires, want)
}
