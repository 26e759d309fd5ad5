//go:build heavy

package kvtable

import (
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/table/trial"
	"github.com/hessonite/kv/kvhost"
	"github.com/hessonite/kv/kvtest"
)

func pursesNamed(name string, o ...Options[purse]) *Table[purse] {
	return New(name, func(p purse) Key { return K(p.ID) }, o...)
}

// copyFrom declares a migration that gives each purse the cents of its namesake in another table.
func copyFrom(name string, to, from *Table[purse]) *Migration {
	return NewMigration(name, to, func(tx *kv.Tx, p purse) error {
		p, err := from.Get(tx, K(p.ID))
		if err != nil {
			return err
		}
		return to.Put(tx, p)
	})
}

// Go initializes these from the bottom up, because each uses a table that comes later.
var (
	lineAdd = NewMigration("add", lineTills, func(tx *kv.Tx, p purse) error {
		if pause := linePause.Load(); pause != nil {
			(*pause)()
		}
		_ = lineLast
		return lineTills.Put(tx, purse{p.ID, p.Cents + 30})
	})
	lineDouble = NewMigration("double", lineTills, func(tx *kv.Tx, p purse) error {
		_ = lineMiddle
		return lineTills.Put(tx, purse{p.ID, 2 * p.Cents})
	})
	lineCopy = copyFrom("copy", lineSafes, lineTills)

	lineTills, lineSafes = pursesNamed("tills"), pursesNamed("safes")
	lineMiddle           = pursesNamed("middle")
	lineLast             = pursesNamed("last")
)

// linePause is what lineAdd does before each record. It belongs to the bubble of the running test.
var linePause atomic.Pointer[func()]

// slowDownTheLine makes lineAdd take a second for each record, so that others could overtake it.
func slowDownTheLine(t *testing.T) {
	pause := func() { time.Sleep(time.Second) }
	linePause.Store(&pause)
	t.Cleanup(func() { linePause.Store(nil) })
}

// startTogether prepares some tables as a host does.
func startTogether(t *testing.T, n *kv.Node, parts ...kv.Part) error {
	ctx, trials := trial.Begin(t.Context(), n)
	defer trials.TakeBack(ctx)
	for _, part := range parts {
		if err := part.Prepare(ctx, n); err != nil {
			return err
		}
	}
	return trials.Accept(ctx)
}

func isDone(t *testing.T, n *kv.Node, m *Migration) bool {
	t.Helper()
	done, err := m.Done(n.Reader(t.Context()))
	must(t, err)
	return done
}

func TestMigrationsOfAPackageRunAsTheyAreWritten(t *testing.T) {
	if lineAdd.core.Site.Call < lineDouble.core.Site.Call || lineDouble.core.Site.Call < lineCopy.core.Site.Call {
		t.Fatal("they are initialized in the order in which they are written")
	}
	bubble(t, func(t *testing.T, n *kv.Node) {
		slowDownTheLine(t)
		fillPurses(t, n, pursesNamed("tills"), 3)
		fillPurses(t, n, pursesNamed("safes"), 3)
		must(t, startTogether(t, n, lineSafes, lineTills))
		time.Sleep(2 * time.Second)
		hasTexts(t, migrationTexts(t, n), "WaitsFor:migration Behind:tills/add",
			"copy of the table safes waits for the migration add of the table tills.",
			"double of the table tills waits for the migration add of the table tills.")
		awaitDone(t, n, lineCopy, time.Minute)
		holdCents(t, n, lineSafes, map[int]int{60: 3})
	})
}

func TestAProgramWithOnlyALaterTableWaitsForTheMigrationsOfItsFile(t *testing.T) {
	inService(t, func(s service) {
		t, worker := s.T, s.group.Node(1)
		slowDownTheLine(t)
		fillPurses(t, s.group.Node(2), pursesNamed("tills"), 3)
		fillPurses(t, worker, pursesNamed("safes"), 3)
		must(t, lineSafes.Prepare(t.Context(), worker))
		time.Sleep(5 * time.Second)
		hasTexts(t, migrationTexts(t, worker), "copy of the table safes waits for the migration add")
		must(t, lineTills.Prepare(t.Context(), s.group.Node(2)))
		awaitDone(t, worker, lineCopy, time.Minute)
		holdCents(t, worker, lineSafes, map[int]int{60: 3})
	})
}

func TestMigrationsInTwoFilesAreRefusedWhileBothHaveYetToBegin(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		slowDownTheLine(t)
		fillPurses(t, n, pursesNamed("tills"), 3)
		fillPurses(t, n, pursesNamed("jars"), 3)
		err := startTogether(t, n, lineTills, otherFileJars)
		is(t, err, ErrSchema)
		hasTexts(t, err.Error(), "migration_line_test.go", "migration_other_file_test.go", "one file")

		must(t, lineTills.Prepare(t.Context(), n))
		awaitDone(t, n, lineDouble, time.Minute)
		must(t, startTogether(t, n, lineTills, otherFileJars))
		awaitDone(t, n, otherFileBonus, time.Minute)
	})
}

func TestTheMigrationsOfANewStoreAreDoneWhenItHasStarted(t *testing.T) {
	together := func(t *testing.T, n *kv.Node) {
		must(t, startTogether(t, n, otherFileJars, lineSafes, lineTills))
	}
	oneByOne := func(t *testing.T, n *kv.Node) {
		for _, table := range []*Table[purse]{otherFileJars, lineSafes, lineTills} {
			must(t, table.Prepare(t.Context(), n))
		}
	}
	for _, start := range []func(*testing.T, *kv.Node){together, oneByOne} {
		bubble(t, func(t *testing.T, n *kv.Node) {
			start(t, n)
			for _, m := range []*Migration{lineAdd, lineDouble, lineCopy, otherFileBonus} {
				if !isDone(t, n, m) {
					t.Errorf("%s is not done", m.core.Name)
				}
			}
		})
	}
}

// callLog notes which migrations were called, once for each run of calls.
type callLog struct {
	mu    sync.Mutex
	names []string
}

func (l *callLog) declare(name string, table *Table[purse]) *Migration {
	note := func(*kv.Tx, purse) error {
		time.Sleep(time.Second)
		l.mu.Lock()
		defer l.mu.Unlock()
		l.names = slices.Compact(append(l.names, name))
		return nil
	}
	return NewMigration(name, table, note)
}

func (l *callLog) is(t *testing.T, want string) {
	t.Helper()
	l.mu.Lock()
	defer l.mu.Unlock()
	if got := strings.Join(l.names, " "); got != want {
		t.Fatalf("the migrations have run as %q, want %q", got, want)
	}
}

func TestMigrationsThatAFunctionDeclaresRunInTheOrderOfTheCalls(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		fillPurses(t, n, pursesNamed("a"), 3)
		fillPurses(t, n, pursesNamed("b"), 3)
		var calls callLog
		a, b, filled := pursesNamed("a"), pursesNamed("b"), pursesNamed("filled")
		calls.declare("1", b)
		NewMigration("fill", a, func(tx *kv.Tx, p purse) error { return filled.Put(tx, p) })
		calls.declare("2", filled) // whose table is still empty
		calls.declare("3", a)
		last := calls.declare("4", b)
		must(t, startTogether(t, n, filled, a, b))
		awaitDone(t, n, last, time.Minute)
		calls.is(t, "1 2 3 4")
	})
}

func TestAMigrationThatHasBegunGoesFirst(t *testing.T) {
	for _, tableOfNew := range []int{0, 1} {
		bubble(t, func(t *testing.T, n *kv.Node) {
			fillPurses(t, n, pursesNamed("a"), 5)
			fillPurses(t, n, pursesNamed("b"), 5)
			var calls callLog
			a := pursesNamed("a")
			calls.declare("old", a)
			must(t, a.Prepare(t.Context(), n))
			time.Sleep(1500 * time.Millisecond)

			next := []*Table[purse]{pursesNamed("a"), pursesNamed("b")}
			above := calls.declare("new", next[tableOfNew])
			calls.declare("old", next[0])
			must(t, startTogether(t, n, next[1], next[0]))
			awaitDone(t, n, above, time.Minute)
			time.Sleep(time.Minute)
			calls.is(t, "old new")
		})
	}
}

// The release before begins its migration while the new one waits with another, which is above it.
func TestAWaitingMigrationMakesWayForOneThatBegins(t *testing.T) {
	inService(t, func(s service) {
		t := s.T
		fillPurses(t, s.group.Node(0), oldPurses(), 10)
		var calls callLog
		before, next := oldPurses(), oldPurses()
		calls.declare("old", before)
		above := calls.declare("new", next)
		calls.declare("old", next)
		must(t, before.Prepare(t.Context(), s.group.Node(1)))
		must(t, next.Prepare(t.Context(), s.group.Node(2)))
		must(t, before.Prepare(t.Context(), s.group.Node(0)))
		time.Sleep(3 * time.Second)
		s.group.Kill(1)
		must(t, pursesWith("old", "new").Prepare(t.Context(), s.group.Node(0)))
		awaitDone(t, s.group.Node(2), above, 5*time.Minute)
		calls.is(t, "old new")
	})
}

func pursesWith(allowed ...string) *Table[purse] { return purses(Options[purse]{Allows: allowed}) }

func TestTheMigrationForExpiriesWaitsOnlyForItsOwnTable(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		fillPurses(t, n, pursesNamed("a"), 10)
		fillPurses(t, n, pursesNamed("b"), 10)
		var calls callLog
		o := Options[purse]{ExpiresVersion: 1}
		a, b := pursesNamed("a", o), pursesNamed("b", o)
		calls.declare("slow", a)
		must(t, startTogether(t, n, a, b))
		time.Sleep(3 * time.Second)
		hasTexts(t, migrationTexts(t, n), "Expires.1 of the table b is done",
			"Expires.1 of the table a waits for the migration slow of the table a.")
		time.Sleep(time.Minute)
		hasTexts(t, migrationTexts(t, n), "Expires.1 of the table a is done")
	})
}

func TestTheStatusSaysWhichProgramLacksAnExpiresVersion(t *testing.T) {
	inService(t, func(s service) {
		t := s.T
		fillPurses(t, s.group.Node(2), oldPurses(), 3)
		fillPurses(t, s.group.Node(1), pursesNamed("other"), 3)
		table, other := purses(Options[purse]{ExpiresVersion: 2}), pursesNamed("other")
		m := withBonus(other, 0)
		n := s.group.Node(1)
		must(t, startTogether(t, n, table, other))
		awaitDone(t, n, m, time.Second)
		hasTexts(t, migrationTexts(t, n), "migration_held The migration Expires.2 of the table "+
			"purses waits while a program without Options.ExpiresVersion 2 runs on n3.")
	})
}

func TestAHostRefusesTwoDeclarationsOfOneTable(t *testing.T) {
	kvtest.Bubble(t, func(t *testing.T) {
		table := oldPurses()
		again := kv.PartFunc(table.Prepare)
		parts := []kv.Part{table, again}
		c := kvtest.NewHosts(t, 1,
			kvtest.WithHostOptions(func(_ int, o *kvhost.Options) { o.Parts = parts }))
		parts = []kv.Part{table, pursesWith("bonus")}
		c.Stop(0)
		c.Start(0)
		err := c.Host(0).Ready(t.Context())
		is(t, err, ErrSchema)
		hasTexts(t, err.Error(), `table "purses"`)
	})
}
