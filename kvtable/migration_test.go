//go:build heavy

package kvtable

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/table/deploy"
	"github.com/hessonite/kv/internal/table/format"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/internal/testing/testseed"
	"github.com/hessonite/kv/kvhttp"
	"github.com/hessonite/kv/kvtest"
)

type purse struct {
	ID    int
	Cents int
}

func purses(o Options[purse]) *Table[purse] {
	return New("purses", func(p purse) Key { return K(p.ID) }, o)
}

func oldPurses() *Table[purse] { return purses(Options[purse]{}) }

func fillPurses(t *testing.T, n *kv.Node, table *Table[purse], count int) {
	t.Helper()
	var all []purse
	for i := range count {
		all = append(all, purse{ID: i})
	}
	must(t, table.Prepare(t.Context(), n))
	must(t, put(t, n, table, all...))
}

// withBonus adds 30 to each purse, which shows if it happens twice. Each takes that long.
func withBonus(table *Table[purse], takes time.Duration) *Migration {
	add := func(tx *kv.Tx, p purse) error {
		time.Sleep(takes)
		p.Cents += 30
		return table.Put(tx, p)
	}
	return NewMigration("bonus", table, add)
}

// countCents returns how many purses hold each amount.
func countCents(t *testing.T, n *kv.Node, table *Table[purse]) map[int]int {
	t.Helper()
	counts := map[int]int{}
	for p, err := range table.All(n.Reader(t.Context(), kv.Linearizable()), Query{}) {
		must(t, err)
		counts[p.Cents]++
	}
	return counts
}

func holdCents(t *testing.T, n *kv.Node, table *Table[purse], want map[int]int) {
	t.Helper()
	if got := countCents(t, n, table); fmt.Sprint(got) != fmt.Sprint(want) {
		t.Fatalf("the purses hold %v, want %v", got, want)
	}
}

func awaitDone(t *testing.T, n *kv.Node, m *Migration, within time.Duration) {
	t.Helper()
	for began := time.Now(); ; time.Sleep(20 * time.Millisecond) {
		if done, err := m.Done(n.Reader(t.Context())); done {
			return
		} else if time.Since(began) > within {
			t.Fatalf("%s is not done after %v: %v\n%s", m.core.Name, within, err, migrationTexts(t, n))
		}
	}
}

// migrationTexts returns all that the status says about migrations.
func migrationTexts(t *testing.T, n *kv.Node) string {
	t.Helper()
	report, err := kvhttp.Survey(t.Context(), n)
	must(t, err)
	text := fmt.Sprintf("%+v\n", report.Migrations)
	for _, p := range report.Problems {
		text += fmt.Sprintln(p.Kind, p.Verdict, p.Text, p.Remedy, p.Command)
	}
	for _, notice := range report.Notices {
		text += fmt.Sprintln(notice.Kind, notice.Text)
	}
	return text
}

func hasTexts(t *testing.T, got string, wants ...string) {
	t.Helper()
	for _, want := range wants {
		if !strings.Contains(got, want) {
			t.Fatalf("%q is missing in\n%s", want, got)
		}
	}
}

// migrationLog collects the log of some nodes.
type migrationLog struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (l *migrationLog) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(b)
}

func (l *migrationLog) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}

func (l *migrationLog) option() kvtest.Option {
	return kvtest.WithOptions(
		func(_ int, o *kv.Options) { o.Logger = hclog.New(&hclog.LoggerOptions{Output: l}) })
}

// restart kills the process on a node, and starts one with a declaration.
func (s service) restart(node int, table *Table[purse]) *kv.Node {
	s.Helper()
	s.group.Kill(node)
	s.group.Restart(node)
	must(s, table.Prepare(s.Context(), s.group.Node(node)))
	return s.group.Node(node)
}

func TestMigrationsChangeEachRecordOnceAndInOrder(t *testing.T) {
	for _, partitioned := range []bool{false, true} {
		bubble(t, func(t *testing.T, n *kv.Node) {
			o := Options[purse]{Partitioned: partitioned}
			fillPurses(t, n, purses(o), 300)
			table := purses(o)
			withBonus(table, 0)
			double := NewMigration("double", table, func(tx *kv.Tx, p purse) error {
				return table.Put(tx, purse{p.ID, 2 * p.Cents})
			})
			for range 2 {
				must(t, table.Prepare(t.Context(), n))
				awaitDone(t, n, double, time.Second)
				time.Sleep(2 * deploy.MigrationPoll)
				holdCents(t, n, table, map[int]int{60: 300})
			}
			hasTexts(t, migrationTexts(t, n),
				"The migration double of the table purses is done. It has passed 300 records")
		})
	}
}

func TestAMigrationSpansGroups(t *testing.T) {
	testkit.Slow(t)
	for _, partitioned := range []bool{false, true} {
		kvtest.Bubble(t, func(t *testing.T) {
			o := Options[purse]{Partitioned: partitioned}
			n := kvtest.NewGroup(t, 2, kvtest.Split(2)).Node(0)
			fillPurses(t, n, purses(o), 300)
			table := purses(o)
			m := withBonus(table, 0)
			must(t, table.Prepare(t.Context(), n))
			awaitDone(t, n, m, 5*time.Second)
			holdCents(t, n, table, map[int]int{30: 300})
		})
	}
}

func TestAMigrationWaitsOutAFullStore(t *testing.T) {
	testkit.Slow(t)
	kvtest.Bubble(t, func(t *testing.T) {
		c := kvtest.NewHosts(t, 1)
		n, table := c.Node(0), oldPurses()
		fillPurses(t, n, oldPurses(), 3)
		c.FillDisk(0, 400<<20)
		time.Sleep(5 * time.Second)
		m := withBonus(table, 0)
		must(t, table.Prepare(t.Context(), n))
		time.Sleep(3 * time.Second)
		hasTexts(t, migrationTexts(t, n), "bonus of the table purses fails on n1. It has passed 0")
		c.HealDisk(0)
		awaitDone(t, n, m, time.Minute)
		holdCents(t, n, table, map[int]int{30: 3})
	})
}

func TestAMigrationSeesWhatItHasWritten(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		fillPurses(t, n, oldPurses(), 20)
		table := oldPurses()
		m := NewMigration("pass-on", table, func(tx *kv.Tx, p purse) error {
			if p.ID == 5 {
				return errors.Join(table.Delete(tx, K(6)), table.Put(tx, purse{7, p.Cents + 1}))
			}
			next := purse{p.ID + 1, p.Cents + 1}
			return errors.Join(table.Delete(tx, K(p.ID)), table.Put(tx, next))
		})
		must(t, table.Prepare(t.Context(), n))
		awaitDone(t, n, m, time.Second)
		// It has passed over the deleted record, and has ended at the last one that there was.
		holdCents(t, n, table, map[int]int{5: 1, 19: 1})
	})
}

func TestTheRangeOfAMigrationIsFixedWhenPrepareReturns(t *testing.T) {
	for _, before := range []int{0, 3} {
		bubble(t, func(t *testing.T, n *kv.Node) {
			fillPurses(t, n, oldPurses(), before)
			table := oldPurses()
			m := withBonus(table, time.Second)
			must(t, table.Prepare(t.Context(), n))
			if done, err := m.Done(n.Reader(t.Context())); done != (before == 0) || err != nil {
				t.Fatalf("with %d records, Done is %v: %v", before, done, err)
			}
			must(t, put(t, n, table, purse{ID: 99, Cents: 1}))
			awaitDone(t, n, m, time.Minute)
			if got := countCents(t, n, table); got[1] != 1 || got[30] != before {
				t.Fatal(got)
			}
		})
	}
}

func TestAMigrationWaitsForOldProgramsAndPausesInARollback(t *testing.T) {
	testkit.Slow(t)
	var log migrationLog
	inService(t, func(s service) {
		t, n := s.T, s.group.Node(0)
		fillPurses(t, s.group.Node(1), oldPurses(), 100)
		s.restart(2, oldPurses())
		table := oldPurses()
		m := withBonus(table, 200*time.Millisecond)
		NewMigration("next", table, func(*kv.Tx, purse) error { return nil })

		canary := s.restart(1, table)
		time.Sleep(3 * deploy.SilenceLimit)
		holdCents(t, n, table, map[int]int{0: 100})
		hasTexts(t, migrationTexts(t, canary), "State:waiting WaitsFor:program Behind: Hosts:[n3]",
			"migration_held The migration bonus of the table purses waits while a program that "+
				"does not know it runs on n3")

		s.restart(2, table)
		time.Sleep(15 * time.Second)
		hasTexts(t, migrationTexts(t, canary), "State:running", " %). It has ", " s left.",
			"next of the table purses waits for the migration bonus")

		s.restart(1, oldPurses())
		paused := countCents(t, n, table)
		back := s.restart(2, oldPurses())
		time.Sleep(3 * deploy.SilenceLimit)
		if holdCents(t, n, table, paused); paused[0] == 0 || paused[30] == 0 {
			t.Fatalf("the rollback has not come in the middle: %v", paused)
		}
		hasTexts(t, migrationTexts(t, back), fmt.Sprintf("runs on n2 and n3. %s A program counts as "+
			"running for a minute after its end. It has passed %d records", format.UnnamedAdvice,
			paused[30]))

		// An old worker that is never started again counts until it has been silent.
		s.restart(1, table)
		s.group.Kill(2)
		time.Sleep(deploy.SilenceLimit / 2)
		holdCents(t, n, table, paused)
		awaitDone(t, n, m, 3*time.Minute)
		holdCents(t, n, table, map[int]int{30: 100})
	}, log.option())
	hasTexts(t, log.String(), "a program that does not know it", `hosts=["n3"]`,
		"a migration is running", "expected=100 left=", "a migration is done", "migration=bonus")
}

func TestASecondServiceAllowsAMigration(t *testing.T) {
	for _, o := range []Options[purse]{{Allows: []string{"bonus"}}, {Allows: []string{"other"}}} {
		inService(t, func(s service) {
			fillPurses(s.T, s.group.Node(2), purses(o), 3)
			table := oldPurses()
			withBonus(table, 0)
			n := s.restart(1, table)
			time.Sleep(5 * time.Second)
			if got := countCents(s.T, n, table); (got[30] == 3) != (o.Allows[0] == "bonus") {
				s.Fatalf("beside a service that allows %s, the purses hold %v", o.Allows, got)
			}
		})
	}
}

func TestAFailingMigrationNamesItsRecordAndGoesOnWhenThatIsMended(t *testing.T) {
	for says, fail := range map[string]func(*kv.Tx) error{
		"no <b>money</b>": func(*kv.Tx) error { return errors.New("no <b>money</b>") },
		"panic: oops":     func(*kv.Tx) error { panic("oops") },
		"not found":       func(*kv.Tx) error { return kv.ErrNotFound },
		"too large": func(tx *kv.Tx) error {
			tx.Set(make([]byte, kv.MaxKeySize+1), nil)
			return nil
		},
	} {
		bubble(t, func(t *testing.T, n *kv.Node) {
			table := oldPurses()
			fillPurses(t, n, oldPurses(), 40)
			must(t, put(t, n, table, purse{25, -1}))
			m := NewMigration("bonus", table, func(tx *kv.Tx, p purse) error {
				if err := table.Put(tx, purse{p.ID, p.Cents + 30}); err != nil || p.Cents >= 0 {
					return err
				}
				return fail(tx)
			})
			must(t, table.Prepare(t.Context(), n))
			time.Sleep(5 * time.Minute)
			holdCents(t, n, table, map[int]int{30: 25, -1: 1, 0: 14})
			hasTexts(t, migrationTexts(t, n), "migration_fails watch", "25 records (62 %)",
				"Correct or delete the record")
			all, _, err := deploy.ReadMigrations(n.Reader(t.Context()), table.core)
			must(t, err)
			hasTexts(t, all.Named("bonus").Error, says)
			hasTexts(t, string(all.Named("bonus").Record), "kvtable/purses/r/!b25#")
			must(t, put(t, n, table, purse{25, 0}))
			awaitDone(t, n, m, time.Minute)
			holdCents(t, n, table, map[int]int{30: 40})
			if got := migrationTexts(t, n); strings.Contains(got, "fails") {
				t.Fatal(got)
			}
		})
	}
}

func TestAMendedReleaseTakesOverFromOneThatFails(t *testing.T) {
	var log migrationLog
	inService(t, func(s service) {
		fillPurses(s.T, s.group.Node(1), oldPurses(), 3)
		broken, mended := oldPurses(), oldPurses()
		NewMigration("bonus", broken, func(*kv.Tx, purse) error { return errors.New("a slip") })
		m := withBonus(mended, 0)
		s.restart(1, broken)
		time.Sleep(10 * time.Second)
		awaitDone(s.T, s.restart(2, mended), m, 2*time.Second)
	}, log.option())
	if got := log.String(); strings.Count(got, `error="a slip"`) != 1 {
		t.Errorf("the log should have the error once:\n%s", got)
	}
}

func TestAMigrationWhoseFunctionHangsIsStalled(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		fillPurses(t, n, oldPurses(), 1)
		table := oldPurses()
		m := withBonus(table, 0)
		hanging := oldPurses()
		withBonus(hanging, 4*time.Minute)
		must(t, hanging.Prepare(t.Context(), n))
		time.Sleep(3 * time.Minute)
		hasTexts(t, migrationTexts(t, n), "migration_stalled watch", "no progress for 3 min")
		must(t, table.Prepare(t.Context(), n))
		awaitDone(t, n, m, time.Second)
		time.Sleep(2 * time.Minute)
		holdCents(t, n, table, map[int]int{30: 1})
	})
}

func TestOversizedBatchesAreHalved(t *testing.T) {
	testkit.Slow(t)
	bubble(t, func(t *testing.T, n *kv.Node) {
		fillPurses(t, n, oldPurses(), 60)
		table := oldPurses()
		// The batch has less than half of its scans behind it when it meets the costly record.
		m := NewMigration("scans", table, func(tx *kv.Tx, p purse) (err error) {
			for i := range 1 + 50*(p.ID%25/24) {
				if _, err := kv.Collect(tx.Scan(fmt.Append(nil, p.ID, "/", i))); err != nil {
					return err
				}
			}
			return table.Put(tx, purse{p.ID, p.Cents + 30})
		})
		must(t, table.Prepare(t.Context(), n))
		awaitDone(t, n, m, time.Second)
		holdCents(t, n, table, map[int]int{30: 60})
	})
}

func TestABatchFetchesLittleMoreThanTheLastOneHasPassed(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		fillPurses(t, n, oldPurses(), 100)
		table := oldPurses()
		var room []int // for further keys, in each batch
		m := NewMigration("slow", table, func(tx *kv.Tx, _ purse) error {
			room = append(room, tx.Room().Keys)
			time.Sleep(deploy.BatchTime)
			return nil
		})
		must(t, table.Prepare(t.Context(), n))
		awaitDone(t, n, m, time.Minute)
		// The last batch has fetched one record.
		if further := room[99] - slices.Min(room[1:]); further > 1 {
			t.Errorf("a batch has fetched %d records in vain", further)
		}
	})
}

func TestAMigrationInsertsNoRecordThatItWouldMeet(t *testing.T) {
	for _, partitioned := range []bool{false, true} {
		for _, shift := range []int{-1000, 0, 1, 1000} {
			bubble(t, func(t *testing.T, n *kv.Node) {
				o := Options[purse]{Partitioned: partitioned}
				old, table := purses(o), purses(o)
				must(t, old.Prepare(t.Context(), n))
				for id := 0; id < 40; id += 2 {
					must(t, put(t, n, old, purse{ID: id}))
				}
				m := NewMigration("move", table, func(tx *kv.Tx, p purse) error {
					if err := table.Delete(tx, K(p.ID)); err != nil {
						return err
					}
					return table.Insert(tx, purse{p.ID + shift, p.Cents + 30})
				})
				must(t, table.Prepare(t.Context(), n))
				time.Sleep(time.Minute)
				counts := countCents(t, n, table)
				if counts[0]+counts[30] != 20 {
					t.Fatalf("with the shift %d, the purses hold %v", shift, counts)
				}
				switch {
				case partitioned && shift != 0: // the order is that of the partitions' hashes
				case shift == 1:
					all, _, err := deploy.ReadMigrations(n.Reader(t.Context()), table.core)
					must(t, err)
					hasTexts(t, all.Named("move").Error, "inserts (1), which it has yet to pass")
				default:
					awaitDone(t, n, m, 0)
				}
			})
		}
	}
}

func TestAMigrationLeavesHalfOfTheTimeToTheService(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		fillPurses(t, n, oldPurses(), 100)
		table, began := oldPurses(), time.Now()
		m := withBonus(table, 10*time.Millisecond)
		must(t, table.Prepare(t.Context(), n))
		awaitDone(t, n, m, 3*time.Second)
		if took := time.Since(began); took < 1900*time.Millisecond {
			t.Errorf("a second of work has taken only %v", took)
		}
	})
}

func TestRequiresRefusesAStartUntilTheMigrationIsDone(t *testing.T) {
	requiring := Options[purse]{Requires: []string{"bonus"}}
	bubble(t, func(t *testing.T, n *kv.Node) {
		fillPurses(t, n, oldPurses(), 3)
		table := oldPurses()
		m := withBonus(table, time.Second)
		for range 2 { // before it has begun, and in its middle
			err := purses(requiring).Prepare(t.Context(), n)
			is(t, err, ErrSchema)
			hasTexts(t, err.Error(), `migration "bonus" of table "purses"`)
			must(t, table.Prepare(t.Context(), n))
		}
		awaitDone(t, n, m, time.Minute)
		must(t, purses(requiring).Prepare(t.Context(), n))
		is(t, oldPurses().Prepare(t.Context(), n), ErrSchema)
	})
	bubble(t, func(t *testing.T, n *kv.Node) {
		fillPurses(t, n, purses(requiring), 3)
		must(t, purses(requiring).Prepare(t.Context(), n))
		table := oldPurses() // a rollback on the new cluster
		withBonus(table, 0)
		must(t, table.Prepare(t.Context(), n))
		time.Sleep(5 * time.Second)
		holdCents(t, n, table, map[int]int{0: 3})
	})
}

func TestAGarbledListRunsNoMigrationAgain(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		fillPurses(t, n, oldPurses(), 3)
		table := oldPurses()
		m := withBonus(table, 0)
		must(t, n.Set(t.Context(), table.core.Keys.DoneMigrations(), []byte("{")))
		must(t, table.Prepare(t.Context(), n))
		time.Sleep(time.Minute)
		holdCents(t, n, table, map[int]int{0: 3})
		_, err := m.Done(n.Reader(t.Context()))
		is(t, err, ErrSchema)
		hasTexts(t, migrationTexts(t, n), "migrations of the table purses cannot be read")
	})
}

func TestAFailedStartRunsNoMigration(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		table := New("users", userID)
		must(t, put(t, n, table, manyUsers(3)...))
		NewMigration("m", table, func(*kv.Tx, user) error {
			t.Error("it runs")
			return nil
		})
		failure := errors.New("a later part fails")
		is(t, startParts(t.Context(), n, []*Table[user]{table}, failure), failure)
		time.Sleep(time.Minute)
	})
}

func TestSlipsInTheDeclarationOfAMigrationPanic(t *testing.T) {
	nothing := func(*kv.Tx, purse) error { return nil }
	for name, declare := range map[string]func(*Table[purse]){
		"twice": func(table *Table[purse]) {
			NewMigration("m", table, nothing)
			NewMigration("m", table, nothing)
		},
		"function": func(table *Table[purse]) { NewMigration("m", table, nil) },
		"name":     func(table *Table[purse]) { NewMigration("a b", table, nothing) },
		"Expires":  func(table *Table[purse]) { NewMigration("Expires.1", table, nothing) },
		"Requires": func(*Table[purse]) { purses(Options[purse]{Requires: []string{"a,b"}}) },
	} {
		func() {
			defer func() {
				if recover() == nil {
					t.Errorf("%s: no panic", name)
				}
			}()
			declare(oldPurses())
		}()
	}
}

// All nodes run the migration and a writer. They are killed at random, the primary too, and some
// come back with the old release for a while.
func TestAMigrationOutlastsKillsAndRollbacks(t *testing.T) {
	testkit.Slow(t)
	seed := testseed.For(t)
	t.Log("seed", seed)
	inService(t, func(s service) {
		const count = 200
		t, random := s.T, rand.New(rand.NewPCG(seed, 0))
		fillPurses(t, s.group.Node(0), oldPurses(), count)
		table := oldPurses()
		m := withBonus(table, 20*time.Millisecond)
		var writers sync.WaitGroup
		var stop atomic.Bool
		write := func(n *kv.Node) {
			for err := error(nil); !stop.Load() && !errors.Is(err, kv.ErrClosed); {
				time.Sleep(50 * time.Millisecond)
				err = n.Transact(t.Context(), func(tx *kv.Tx) error {
					_, err := table.Update(tx, K(rand.N(count)), func(p *purse) error {
						p.Cents += 1000
						return nil
					})
					tx.Add([]byte("paid"), 1000)
					return err
				})
			}
		}
		deploy := func(node int, table *Table[purse]) {
			n := s.restart(node, table)
			writers.Go(func() { write(n) })
		}
		for _, node := range slices.Concat([]int{0, 1, 2}, random.Perm(3), random.Perm(3)) {
			if random.IntN(4) == 0 {
				deploy(node, oldPurses())
			}
			deploy(node, table)
			time.Sleep(time.Duration(random.IntN(1500)) * time.Millisecond)
		}
		n := s.group.Node(0)
		awaitDone(t, n, m, 3*time.Minute)
		stop.Store(true)
		writers.Wait()
		total := 0
		for cents, times := range countCents(t, n, table) {
			if total += (cents - 30) * times; cents%1000 != 30 {
				t.Errorf("%d purses hold %d", times, cents)
			}
		}
		if paid, err := n.Get(t.Context(), []byte("paid")); string(paid) != fmt.Sprint(total) {
			t.Errorf("the writers have paid %s, and the purses have got %d: %v", paid, total, err)
		}
	}, kvtest.WithCoordinator(cluster.WithAutoFailover(true)))
}
