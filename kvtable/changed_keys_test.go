//go:build heavy

package kvtable

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/table/deploy"
	"github.com/hessonite/kv/internal/table/steps"
	"github.com/hessonite/kv/internal/testing/testkit"
)

// smallSample is the size of a full sample after withSmallSamples.
const smallSample = 250

// withSmallSamples makes a node read so few records that a small table has a middle.
func withSmallSamples(n *kv.Node) { deploy.UpkeepOf(n).SampleSize.Store(smallSample) }

// renumbered declares an index and a sum of a number, such as an enum's, which f changes.
func renumbered(f func(int) int) (*Table[user], *Index[user], *Sum[user]) {
	users := New("users", userID)
	byAge := users.Index("age", func(u user) Key { return K(f(u.Age)) })
	return users, byAge, users.Sum("count", func(u user) (Key, int64) { return K(f(u.Age)), 1 })
}

func unchanged(i int) int { return i }

func TestALoneStartRepairsAnIndexAndASumAndSoDoesARollback(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		old, oldByAge, oldCount := renumbered(unchanged)
		must(t, old.Prepare(t.Context(), n))
		must(t, put(t, n, old, user{ID: "a", Age: 1}, user{ID: "b", Age: 2}, user{ID: "c", Age: 1}))
		hasB := func(byAge *Index[user], count *Sum[user], at, notAt int) {
			t.Helper()
			lists(t, n, byAge, Query{Prefix: K(at)}, "b")
			lists(t, n, byAge, Query{Prefix: K(notAt)})
			totals, err := count.GetMany(n.Reader(t.Context()), K(at), K(notAt))
			if err != nil || totals[K(at)].Count != 1 || totals[K(notAt)].Count != 0 {
				t.Fatalf("got the totals %v, %v", totals, err)
			}
		}
		next, byAge, count := renumbered(func(i int) int { return i + i/2 })
		must(t, next.Prepare(t.Context(), n))
		hasB(byAge, count, 3, 2)
		must(t, old.Prepare(t.Context(), n))
		hasB(oldByAge, oldCount, 2, 3)
	})
}

func TestOneContradictionIsEnough(t *testing.T) {
	testkit.Slow(t)
	const records = 2*smallSample + 1
	for at, isSampled := range map[int]bool{0: true, smallSample - 1: true, smallSample: false,
		smallSample + 1: true, records - 1: true} {
		inService(t, func(s service) {
			old, all := s.deploy(1, "plain"), manyUsers(records)
			all[at].Email = "Ann@x"
			must(s, put(s, old.n, old.users, all...))
			p := s.deploy(1, "lower")
			if s.finds(p, "ann@x") != isSampled {
				s.Fatalf("record %d: the start has repaired it: %t", at, !isSampled)
			}
			took := s.await("the key", func() bool { return s.finds(p, "ann@x") })
			if took > time.Minute {
				s.Errorf("record %d: the repair came after %v", at, took)
			}
		})
	}
}

func TestANewBuildIsRefusedBesideALiveRivalAndWaitsForADeadOne(t *testing.T) {
	testkit.Slow(t)
	inService(t, func(s service) {
		old := s.deploy(1, "plain")
		must(s, put(s, old.n, old.users, capital))
		began, p := time.Now(), s.declare(2, "lower")
		err := p.users.Prepare(s.Context(), p.n)
		doesNotFit(s.T, err, `record "u02500#" has ["Ann@x#"] in index "email"`)
		doesNotFit(s.T, err, `runs on ["n2"], so give it a new name`)
		if took := time.Since(began); took > 2*deploy.LookEvery || !s.finds(old, "Ann@x") {
			s.Fatalf("the refusal has taken %v, or the key of the running build", took)
		}

		s.group.Kill(1)
		short, cancel := context.WithTimeout(s.Context(), 5*time.Second)
		defer cancel()
		is(s, p.users.Prepare(short, p.n), context.DeadlineExceeded)
		must(s, p.users.Prepare(s.Context(), p.n))
		if !s.finds(p, "ann@x") {
			s.Fatal("the start has not repaired the index")
		}

		began, old = time.Now(), s.deploy(1, "plain") // a rollback neither waits nor fails
		if took := time.Since(began); took > deploy.LookEvery || !s.finds(p, "ann@x") {
			s.Fatalf("the rollback has taken %v, or the key of the running build", took)
		}
		s.group.Kill(2)
		took := s.await("the old key", func() bool { return s.finds(old, "Ann@x") })
		if took > checkedWithin {
			s.Errorf("the repair came %v after the other build's end", took)
		}
	})
}

func TestEitherBuildMendsWhatAKilledRepairHasLeft(t *testing.T) {
	testkit.Slow(t)
	for next, address := range map[string]string{"plain": "%d@X@x", "lower": "%d@x@x"} {
		inService(t, func(s service) {
			old, all := s.deploy(1, "plain"), manyUsers(4*steps.Size)
			for i := deploy.KnownSample; i < len(all)-deploy.KnownSample; i++ { // the rollback does not read these
				all[i].Email = fmt.Sprintf("%d@X@x", i)
			}
			must(s, put(s, old.n, old.users, all...))
			s.await("the first check", func() bool { return s.hasChecked("plain") })
			s.group.Kill(1)
			s.group.Restart(1)
			p, ended := s.declare(1, "lower"), make(chan error)
			p.slow.Store(int64(time.Millisecond))
			go func() { ended <- p.users.Prepare(s.Context(), p.n) }()
			watcher := s.declare(0, "lower")
			for !s.finds(watcher, fmt.Sprintf("%d@x@x", deploy.KnownSample)) {
				time.Sleep(10 * time.Millisecond)
			}
			p.slow.Store(0)
			p = s.deploy(1, next)
			if err := <-ended; err == nil {
				s.Fatal("the repair has ended before the kill")
			}
			time.Sleep(checkedWithin)
			for _, i := range []int{deploy.KnownSample, len(all) - deploy.KnownSample - 1} {
				if !s.finds(p, fmt.Sprintf(address, i)) {
					s.Errorf("%s does not find record %d", next, i)
				}
			}
		})
	}
}

func TestUniqueKeysMayShiftOntoEachOthers(t *testing.T) {
	const count = steps.Size + 10
	for name, f := range map[string]func(int) int{
		"up":       func(i int) int { return i + 1 },
		"down":     func(i int) int { return i - 1 },
		"a circle": func(i int) int { return (i + 7) % count },
		"mirrored": func(i int) int { return count - 1 - i },
	} {
		bubble(t, func(t *testing.T, n *kv.Node) {
			old, next, all := New("users", userID), New("users", userID), manyUsers(count)
			old.Unique("age", age)
			byAge := next.Unique("age", func(u user) Key { return K(f(u.Age)) })
			for i := range all {
				all[i].Age = i
			}
			must(t, old.Prepare(t.Context(), n))
			must(t, put(t, n, old, all...))
			must(t, next.Prepare(t.Context(), n))
			for _, u := range all {
				if got, err := byAge.Get(n.Reader(t.Context()), K(f(u.Age))); got.ID != u.ID {
					t.Fatalf("%s: got %+v, %v for the key of %s", name, got, err, u.ID)
				}
			}
			report, err := next.Check(t.Context(), n)
			if err != nil || report != (Report{Records: count}) {
				t.Errorf("%s: afterwards Check finds %+v, %v", name, report, err)
			}
		})
	}
}

func TestDuplicatesFailOnlyANewBuild(t *testing.T) {
	inService(t, func(s service) {
		old := s.deploy(1, "plain")
		must(s, put(s, old.n, old.users, capital, user{ID: "b", Email: "ANN@x"}))
		s.group.Kill(1)
		s.group.Restart(1)
		p := s.declare(1, "lower")
		is(s, p.users.Prepare(s.Context(), p.n), ErrTaken)
		old = s.deploy(1, "plain")
		if !s.finds(old, "Ann@x") || !s.finds(old, "ANN@x") {
			s.Fatal("the build before has not got its keys back")
		}

		must(s, old.n.Transact(s.Context(), func(tx *kv.Tx) error {
			return old.users.Delete(tx, K("b"))
		}))
		s.deploy(1, "lower")
		old = s.deploy(1, "plain")
		must(s, put(s, old.n, old.users, user{ID: "b", Email: "ANN@x"}))
		s.deploy(1, "lower")
	})
}

func TestAnotherIDOrAPanicRefusesOnlyANewBuild(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		old, tagged := New("users", userID), New("users", userID)
		folded := New("users", func(u user) Key { return K(strings.ToLower(u.ID)) })
		old.Index("tag", age)
		must(t, old.Prepare(t.Context(), n))
		tagged.Index("tag", func(u user) Key { return K(u.Tags[0]) })
		for users, says := range map[*Table[user]]string{
			folded: "IDs cannot change", tagged: `record "Ann#" of table "users": panic`,
		} {
			must(t, put(t, n, old, user{ID: "Ann"}))
			doesNotFit(t, users.Prepare(t.Context(), n), says)
			must(t, second(old.DeleteAll(t.Context(), n, Query{From: K("")})))
			must(t, users.Prepare(t.Context(), n))
			must(t, put(t, n, old, user{ID: "Ann"}))
			must(t, users.Prepare(t.Context(), n))
		}
	})
}

func TestQueriesFailWhileAChangedIndexIsRepairedInTheBackground(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		old, _, _ := renumbered(unchanged)
		must(t, old.Prepare(t.Context(), n))
		must(t, put(t, n, old, manyUsers(90)...))
		next, byAge, count := renumbered(func(i int) int {
			time.Sleep(20 * time.Millisecond)
			return i + 1
		})
		must(t, next.PrepareInBackground(t.Context(), n))
		r := n.Reader(t.Context())
		is(t, second(byAge.Get(r, K(1))), ErrBuilding)
		is(t, second(count.Get(r, K(1))), ErrBuilding)
		must(t, next.Prepare(t.Context(), n))
		lists(t, n, byAge, Query{To: K(2)}, "u00000")
		if total, err := count.Get(r, K(90)); total.Count != 1 {
			t.Errorf("got %+v, %v", total, err)
		}
	})
}

// The contradiction lies between the samples, so both have started.
func TestProgramsThatWantTheSameKeysDoNotWaitForEachOther(t *testing.T) {
	testkit.Slow(t)
	inService(t, func(s service) {
		s.begin(1)
		web, worker := s.deploy(1, "lower web"), s.deploy(2, "lower worker")
		took := s.await("the repair", func() bool { return s.finds(web, "ann@x") })
		if took > deploy.CheckAfter+time.Minute {
			s.Errorf("the repair came after %v", took)
		}
		s.await("the warning to go", func() bool { return s.status(worker, "table_differs") == "" })
	})
}

func TestFunctionsGetOnlyValuesThatWereStoredOrPassed(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		ann := user{ID: "ann", Email: "ann@x"}
		see := func(u user) Key {
			if u.ID != ann.ID || u.Email != ann.Email {
				t.Errorf("a function has got %+v", u)
			}
			return userID(u)
		}
		for range 2 {
			users := New("users", see, Options[user]{Expires: func(u user) time.Time {
				see(u)
				return time.Time{}
			}})
			byID := users.Index("id", see)
			must(t, users.Prepare(t.Context(), n))
			must(t, put(t, n, users, ann))
			is(t, second(byID.Get(n.Reader(t.Context()), K(7))), kv.ErrInvalid)
			time.Sleep(checkedWithin)
		}
	})
}

func TestAnUnsupportedTypeInAKeyFailsTheWrite(t *testing.T) {
	type decimal struct{ Digits, Exponent int }
	bubble(t, func(t *testing.T, n *kv.Node) {
		users := New("users", userID)
		users.Index("age", func(u user) Key { return K(decimal{u.Age, 0}) })
		must(t, users.Prepare(t.Context(), n))
		err := put(t, n, users, user{ID: "ann"})
		if !errors.Is(err, kv.ErrInvalid) || !strings.Contains(err.Error(), "decimal") {
			t.Errorf("got %v, want kv.ErrInvalid with the type", err)
		}
	})
}

func TestOneStartTakesOneDeclarationOfATable(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		tables := twoTables(false)
		for _, table := range tables {
			NewSequence("numbers", table) // they may share that
		}
		must(t, startParts(t.Context(), n, slices.Concat(tables, tables), nil))
		err := startParts(t.Context(), n, slices.Concat(tables, twoTables(false)), nil)
		doesNotFit(t, err, `two parts declare the table "users"`)
	})
}
