//go:build heavy

package kvtable

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/table/deploy"
	"github.com/hessonite/kv/internal/testing/testkit"
)

// These are for the tests of the line, which need a migration in another file than theirs.
var (
	otherFileJars  = pursesNamed("jars")
	otherFileBonus = NewMigration("bonus", otherFileJars, func(tx *kv.Tx, p purse) error {
		return otherFileJars.Put(tx, purse{p.ID, p.Cents + 30})
	})
)

// split plays the releases that move the cents of purses into the table "wallets". Each is an
// executable of its own, and runs on node 1.
type split struct {
	service
	n       *kv.Node
	running *Table[purse]
	wallets *Table[purse]
	takes   time.Duration // the copy of one purse
}

func inSplit(t *testing.T, f func(*split)) {
	inService(t, func(s service) {
		p := &split{service: s, wallets: pursesNamed("wallets")}
		p.deploy("1", oldPurses())
		must(p, put(p, p.n, p.running, purse{1, 10}, purse{2, 20}, purse{3, 30}))
		f(p)
	})
}

func (s *split) start(executable string, table *Table[purse], more ...kv.Part) error {
	s.group.Kill(1)
	s.group.Restart(1)
	s.n, s.running = s.group.Node(1), table
	runAs(s.n, executable)
	err := startTogether(s.T, s.n, append([]kv.Part{s.wallets, table}, more...)...)
	time.Sleep(3 * time.Second)
	return err
}

func (s *split) deploy(executable string, table *Table[purse], more ...kv.Part) {
	s.Helper()
	must(s, s.start(executable, table, more...))
}

// copying returns release 2.
func (s *split) copying(name string) (*Table[purse], *Migration) {
	table, takes := oldPurses(), s.takes
	copyPurse := func(tx *kv.Tx, p purse) error {
		time.Sleep(takes)
		return s.wallets.Put(tx, p)
	}
	return table, NewMigration(name, table, copyPurse)
}

// clearing returns release 3.
func clearing(required string) *Table[purse] {
	table := purses(Options[purse]{Requires: []string{required}})
	NewMigration("clear", table, func(tx *kv.Tx, p purse) error {
		return table.Put(tx, purse{ID: p.ID})
	})
	return table
}

func (s *split) write(f func(*kv.Tx) error) {
	s.Helper()
	must(s, s.n.Transact(s.Context(), f))
}

func (s *split) change() {
	s.Helper()
	s.write(func(tx *kv.Tx) error { return s.running.Put(tx, purse{1, 11}) })
}

func (s *split) isOutdated(name string) bool {
	s.Helper()
	all, _, err := deploy.ReadMigrations(s.n.Reader(s.Context()), s.running.core)
	must(s, err)
	return all.IsOutdated(name)
}

func TestReleases12123WithAWriteInTheRollback(t *testing.T) {
	testkit.Slow(t)
	for _, takes := range []time.Duration{0, 2 * time.Second} { // it is done, or half done
		inSplit(t, func(s *split) {
			t := s.T
			s.takes = takes
			second, m := s.copying("copy")
			s.deploy("2", second)
			s.deploy("1", oldPurses())
			if s.isOutdated("copy") || isDone(t, s.n, m) != (takes == 0) {
				t.Fatalf("before the write:\n%s", migrationTexts(t, s.n))
			}
			s.change()
			hasTexts(t, migrationTexts(t, s.n), "State:outdated",
				"migration_held The migration copy of the table purses is outdated")

			later := withBonus(s.wallets, 0)
			s.deploy("2", second)
			time.Sleep(time.Minute)
			if isDone(t, s.n, m) || isDone(t, s.n, later) {
				t.Fatalf("a migration is done:\n%s", migrationTexts(t, s.n))
			}
			hasTexts(t, migrationTexts(t, s.n), "migration_outdated watch", "gives it a new name",
				"bonus of the table wallets waits for the migration copy of the table purses")
			err := s.start("3", clearing("copy"))
			is(t, err, ErrSchema)
			hasTexts(t, err.Error(), `"copy" of table "purses", which is outdated`, "new name")

			s.wallets = pursesNamed("wallets")
			renamed, m := s.copying("copy-2")
			s.deploy("2b", renamed)
			awaitDone(t, s.n, m, time.Minute)
			s.deploy("3b", clearing("copy-2"))
			holdCents(t, s.n, s.wallets, map[int]int{11: 1, 20: 1, 30: 1})
			holdCents(t, s.n, s.running, map[int]int{0: 3})
			if got := migrationTexts(t, s.n); strings.Contains(got, "outdated") {
				t.Error(got)
			}
		})
	}
}

func TestReleases12123WithoutAChangeInTheRollback(t *testing.T) {
	testkit.Slow(t)
	for _, takes := range []time.Duration{0, 2 * time.Second} {
		inSplit(t, func(s *split) {
			s.takes = takes
			second, m := s.copying("copy")
			s.deploy("2", second)
			first := oldPurses()
			first.Index("cents", func(p purse) Key { return K(p.Cents) }) // its build writes records
			s.deploy("1", first)
			s.write(func(tx *kv.Tx) error {
				is(s, first.Insert(tx, purse{1, 5}), ErrExists)
				return errors.Join(first.Put(tx, purse{1, 10}), first.Delete(tx, K(9)))
			})
			aborted := errors.New("aborted")
			is(s, s.n.Transact(s.Context(), func(tx *kv.Tx) error {
				return errors.Join(first.Put(tx, purse{1, 5}), aborted)
			}), aborted)
			s.deploy("2", second)
			awaitDone(s.T, s.n, m, time.Minute)
			s.deploy("3", clearing("copy"))
			holdCents(s.T, s.n, s.wallets, map[int]int{10: 1, 20: 1, 30: 1})
		})
	}
}

func TestEachKindOfWriteOutdatesAMigration(t *testing.T) {
	for name, write := range map[string]func(*testing.T, *kv.Node, *Table[purse]) error{
		"Insert": func(t *testing.T, n *kv.Node, table *Table[purse]) error {
			return put(t, n, table, purse{ID: 7})
		},
		"Load": func(t *testing.T, n *kv.Node, table *Table[purse]) error {
			_, err := table.Load(t.Context(), n, func(yield func(purse, error) bool) {
				yield(purse{ID: 7}, nil)
			})
			return err
		},
		"Delete": func(t *testing.T, n *kv.Node, table *Table[purse]) error {
			return n.Transact(t.Context(), func(tx *kv.Tx) error { return table.Delete(tx, K(1)) })
		},
		"DeleteAll": func(t *testing.T, n *kv.Node, table *Table[purse]) error {
			_, err := table.DeleteAll(t.Context(), n, Query{Prefix: K(1)})
			return err
		},
		"after a while": func(t *testing.T, n *kv.Node, table *Table[purse]) error {
			return put(t, n, table, purse{ID: 7})
		},
	} {
		bubble(t, func(t *testing.T, n *kv.Node) {
			old, table := oldPurses(), oldPurses()
			fillPurses(t, n, old, 3)
			m := withBonus(table, 0)
			must(t, table.Prepare(t.Context(), n))
			awaitDone(t, n, m, time.Second)
			must(t, old.Prepare(t.Context(), n))
			if name == "after a while" {
				time.Sleep(3 * deploy.LookEvery)
			}
			must(t, write(t, n, old))
			if isDone(t, n, m) {
				t.Errorf("%s outdates nothing", name)
			}
			time.Sleep(2 * deploy.LookEvery)
			if names := old.core.PredatedOn(n).Names; names != nil {
				t.Errorf("each write still looks at %v", names)
			}
		})
	}
}

func TestAWriteDuringTheStartOfARevertOutdatesAMigration(t *testing.T) {
	var log migrationLog
	inService(t, func(in service) {
		s := &split{service: in, wallets: pursesNamed("wallets")}
		second, _ := s.copying("copy")
		s.deploy("2", second)
		s.deploy("revert", oldPurses(), kv.PartFunc(func(context.Context, *kv.Node) error {
			s.change()
			return nil
		}))
		if !s.isOutdated("copy") {
			s.Error("it is not outdated")
		}
	}, log.option())
	hasTexts(t, log.String(), "[WARN]", "this build is from before a migration", "migration=copy")
}

func TestReleases343(t *testing.T) {
	testkit.Slow(t)
	inSplit(t, func(s *split) {
		second, _ := s.copying("copy")
		s.deploy("2", second)
		s.deploy("3", clearing("copy"))
		for range 2 {
			s.deploy("4", purses(Options[purse]{Requires: []string{"clear"}}))
			s.change()
			s.deploy("3", clearing("copy"))
			s.write(func(tx *kv.Tx) error { return s.running.Put(tx, purse{ID: 1}) })
			s.deploy("5", oldPurses())
			s.change()
		}
		if s.isOutdated("copy") || s.isOutdated("clear") {
			s.Fatal("a later release has outdated a migration")
		}
		s.deploy("2", second)
		s.write(func(tx *kv.Tx) error { return s.running.Put(tx, purse{1, 12}) })
		if s.isOutdated("copy") || !s.isOutdated("clear") {
			s.Fatal("release 2 should outdate only the migration of release 3")
		}
	})
}

func TestAToolOutdatesNoMigration(t *testing.T) {
	inSplit(t, func(s *split) {
		second, m := s.copying("copy")
		s.deploy("2", second)
		n, tool := s.group.Node(2), oldPurses()
		runAs(n, "tool")
		deploy.UpkeepOf(n).ProgramName = "example.com/tool"
		must(s, tool.Prepare(s.Context(), n))
		must(s, put(s, n, tool, purse{1, 11}))
		if !isDone(s.T, n, m) {
			s.Error("the migration is outdated")
		}
	})
}

// Release 3 has passed its check of Requires when release 1 writes beside it.
func TestARequiredMigrationThatIsOutdatedHoldsUpTheOthers(t *testing.T) {
	inSplit(t, func(s *split) {
		second, _ := s.copying("copy")
		s.deploy("2", second)
		s.deploy("1", oldPurses())
		third := s.group.Node(2)
		runAs(third, "3")
		must(s, clearing("copy").Prepare(s.Context(), third))
		s.change()
		s.group.Kill(1)
		time.Sleep(2 * deploy.SilenceLimit)
		holdCents(s.T, third, s.running, map[int]int{11: 1, 20: 1, 30: 1})
		hasTexts(s.T, migrationTexts(s.T, third), "migration_outdated watch The migration copy",
			"clear of the table purses waits for the migration copy")
	})
}

func TestABatchKeepsTheMarkOfTheMigrationThatItOutdates(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		fillPurses(t, n, oldPurses(), 3)
		second, third := oldPurses(), oldPurses()
		dropped := NewMigration("dropped", second, func(*kv.Tx, purse) error { return nil })
		must(t, second.Prepare(t.Context(), n))
		awaitDone(t, n, dropped, time.Second)
		m := withBonus(third, 0)
		must(t, third.Prepare(t.Context(), n))
		awaitDone(t, n, m, time.Second)
		if isDone(t, n, dropped) {
			t.Error("it is still done")
		}
	})
}
