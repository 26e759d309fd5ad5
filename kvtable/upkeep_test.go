//go:build heavy

package kvtable

import (
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/table"
	"github.com/hessonite/kv/internal/table/deploy"
	"github.com/hessonite/kv/internal/table/format"
	"github.com/hessonite/kv/internal/table/steps"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvhttp"
	"github.com/hessonite/kv/kvtest"
)

// service is a group whose primary only stores. The programs run on the other two nodes.
type service struct {
	*testing.T
	group *kvtest.Cluster
}

func inService(t *testing.T, f func(service), opts ...kvtest.Option) {
	kvtest.Bubble(t, func(t *testing.T) { f(service{t, kvtest.NewGroup(t, 3, opts...)}) })
}

// process runs a program on a node.
type process struct {
	n       *kv.Node
	users   *Table[user]
	byEmail *Index[user]
	calls   atomic.Int64 // of the function of the index
	slow    atomic.Int64 // how long each takes
}

// runAs makes a node a new process of some executable.
func runAs(n *kv.Node, executable string) {
	deploy.UpkeepOf(n).Hash, deploy.UpkeepOf(n).ProcessName = executable, rand.Text()
}

// declare returns a program that folds addresses if its name begins with "lower".
func (s service) declare(node int, name string) *process {
	p := &process{n: s.group.Node(node), users: New("users", userID)}
	runAs(p.n, name)
	withSmallSamples(p.n)
	key := func(u user) Key {
		p.calls.Add(1)
		time.Sleep(time.Duration(p.slow.Load()))
		if strings.HasPrefix(name, "lower") {
			u.Email = strings.ToLower(u.Email)
		}
		return email(u)
	}
	p.byEmail = p.users.Unique("email", key)
	return p
}

// deploy kills the process on a node, and starts another.
func (s service) deploy(node int, name string) *process {
	s.Helper()
	s.group.Kill(node)
	s.group.Restart(node)
	p := s.declare(node, name)
	must(s, p.users.Prepare(s.Context(), p.n))
	p.calls.Store(0)
	return p
}

// This record lies between the samples that Prepare reads.
var capital = user{ID: "u02500", Email: "Ann@x"}

// begin starts a program, which stores 5,000 addresses and checks them.
func (s service) begin(node int) *process {
	p := s.deploy(node, "plain")
	all := manyUsers(5000)
	all[2500] = capital
	must(s, put(s, p.n, p.users, all...))
	s.await("the first check", func() bool { return s.hasAudited("plain") })
	p.calls.Store(0)
	return p
}

func (s service) await(what string, ok func() bool) (took time.Duration) {
	s.Helper()
	began := time.Now()
	for ; !ok(); time.Sleep(time.Second) {
		if time.Since(began) > time.Hour {
			s.Fatalf("waited in vain for %s; the list is %s", what, s.list().Encode())
		}
	}
	return time.Since(began)
}

func (s service) list() format.Checks {
	return notesOf(s, s.group.Node(0), New("users", userID).core).checks
}

// storedNotes is what a table has stored about its programs.
type storedNotes struct {
	roster format.Roster
	checks format.Checks
	schema format.Schema
}

func notesOf(t testing.TB, n *kv.Node, of *table.Table) storedNotes {
	items, err := n.Reader(t.Context(), kv.Linearizable()).GetMany(
		[][]byte{of.Keys.Roster(), of.Keys.Checks(), of.Keys.AnySchema()})
	must(t, err)
	s, err := of.ParseSchema(items[2])
	must(t, err)
	return storedNotes{format.DecodeRoster(items[0].Value), format.DecodeChecks(items[1].Value), s}
}

func (s service) hasChecked(name string) bool {
	return slices.ContainsFunc(s.list().Builds,
		func(b format.Build) bool { return b.Program == name && !b.Checked.Ended.IsZero() })
}

func (s service) hasAudited(name string) bool {
	return slices.ContainsFunc(s.list().Builds,
		func(b format.Build) bool { return b.Program == name && b.Audited })
}

func (s service) finds(p *process, address string) bool {
	_, err := p.byEmail.Get(p.n.Reader(s.Context()), K(address))
	if !errors.Is(err, kv.ErrNotFound) {
		must(s, err)
	}
	return err == nil
}

// status returns the text of a problem or a notice, or "".
func (s service) status(p *process, kind string) string {
	report, err := kvhttp.Survey(s.Context(), p.n)
	must(s, err)
	for _, problem := range report.Problems {
		if problem.Kind == kind {
			return problem.Text + " " + problem.Remedy
		}
	}
	for _, notice := range report.Notices {
		if notice.Kind == kind {
			return notice.Text
		}
	}
	return ""
}

func (s service) shows(p *process, kind, want string) {
	s.Helper()
	if got := s.status(p, kind); !strings.Contains(got, want) || want == "" && got != "" {
		s.Errorf("the status has %q for %s, want %q", got, kind, want)
	}
}

// keepFew deletes so many records that Prepare reads all others.
func (s service) keepFew(p *process) {
	for _, q := range []Query{{To: K("u02490")}, {From: K("u02510")}} {
		_, err := p.users.DeleteAll(s.Context(), p.n, q)
		must(s, err)
	}
}

func TestAChangedFunctionIsRepairedAndRolledBack(t *testing.T) {
	testkit.Slow(t)
	// A rollback starts the old executable, or one that was built anew from the old source.
	for _, back := range []string{"plain", "reverted"} {
		inService(t, func(s service) {
			s.begin(1)
			p := s.deploy(1, "lower")
			took := s.await("the new key", func() bool { return s.finds(p, "ann@x") })
			if took > checkedWithin {
				s.Errorf("the repair came after %v", took)
			}
			s.await("the end of the check", func() bool { return s.hasChecked("lower") })
			s.shows(p, "table_repaired", "the index email of the table users")
			s.shows(p, "table_repaired", "1 record, 0 stray keys")
			if count := countEntries(s.T, p.n); count != 2*5000 {
				s.Errorf("got %d entries and claims", count)
			}
			s.keepFew(p)
			p = s.deploy(1, back)
			s.await("the old key", func() bool { return s.finds(p, "Ann@x") })
		})
	}
}

func TestBesideAnotherBuildACheckOnlyReports(t *testing.T) {
	testkit.Slow(t)
	inService(t, func(s service) {
		late := s.begin(1)
		p := s.deploy(2, "lower")
		s.await("the check", func() bool { return s.hasChecked("lower") })
		time.Sleep(deploy.CheckAfter / 2)
		if !s.finds(late, "Ann@x") {
			s.Error("the running build has lost its key")
		}
		s.shows(late, "table_differs", "in the index email")
		s.group.Kill(1)
		took := s.await("the repair", func() bool { return s.finds(p, "ann@x") })
		if took > 6*time.Minute {
			s.Errorf("the repair came %v after the other build's end", took)
		}
		s.await("the warning to go", func() bool { return s.status(p, "table_differs") == "" })
	})
}

// The old build has made the last check. The canary writes keys of its own.
func TestTheKeysOfACanaryAreTakenBack(t *testing.T) {
	testkit.Slow(t)
	inService(t, func(s service) {
		s.begin(1)
		canary := s.deploy(2, "lower")
		must(s, put(s, canary.n, canary.users, user{ID: "zoe", Email: "Zoe@x"}))
		time.Sleep(2 * time.Minute)
		old := s.deploy(1, "plain") // the same executable as before
		s.group.Kill(2)
		s.await("the old key", func() bool { return s.finds(old, "Zoe@x") })

		canary = s.deploy(2, "lower")
		must(s, put(s, canary.n, canary.users, user{ID: "yan", Email: "Yan@x"}))
		time.Sleep(2 * time.Minute)
		s.group.Kill(2)
		s.await("the old key, without a restart", func() bool { return s.finds(old, "Yan@x") })
	})
}

// The old build may still be running.
func TestANewIndexLeavesTheKeysOfOthersAlone(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		old, next := New("users", userID), New("users", userID)
		byEmail := old.Index("email", email)
		must(t, old.Prepare(t.Context(), n))
		all := manyUsers(5000)
		all[2500] = capital
		must(t, put(t, n, old, all...))
		withSmallSamples(n)
		next.Index("email", func(u user) Key { return K(strings.ToLower(u.Email)) })
		next.Index("age", age)
		must(t, next.Prepare(t.Context(), n))
		lists(t, n, byEmail, Query{Prefix: K(capital.Email)}, capital.ID)
	})
}

func TestOnlyABuildThatDeclaresTheIndexHoldsUpItsRepair(t *testing.T) {
	testkit.Slow(t)
	inService(t, func(s service) {
		ctx := s.Context()
		start := func(node int, name string, declare func(*Table[user])) *Table[user] {
			users := New("users", userID)
			declare(users)
			deploy.UpkeepOf(s.group.Node(node)).Hash = name
			must(s, users.Prepare(ctx, s.group.Node(node)))
			return users
		}
		var byAge, byEmail *Index[user]
		start(1, "worker", func(users *Table[user]) {
			users.Index("age", func(u user) Key { return K(max(u.Age, 2)) })
		})
		users := start(2, "server", func(users *Table[user]) {
			byAge, byEmail = users.Index("age", age), users.Index("email", email)
		})
		changed := New("users", userID) // so the record differs in both, by the server's functions
		changed.Index("age", func(user) Key { return K(2) })
		changed.Index("email", func(user) Key { return K("b") })
		must(s, put(s, s.group.Node(2), changed, user{ID: "ann", Email: "a", Age: 1}))
		must(s, put(s, s.group.Node(2), users, user{ID: "bob", Email: "c", Age: 3}))
		s.await("the check", func() bool { return s.hasChecked("server") })
		lists(s.T, s.group.Node(2), byEmail, Query{Prefix: K("a")}, "ann")
		lists(s.T, s.group.Node(2), byAge, Query{Prefix: K(2)}, "ann")
	})
}

// Two programs share the table for good, and one of them has two processes.
func TestEachBuildChecksOnce(t *testing.T) {
	testkit.Slow(t)
	inService(t, func(s service) {
		ctx, worker := s.Context(), s.begin(1)
		one, two := s.deploy(2, "server"), s.declare(0, "server")
		must(s, two.users.Prepare(ctx, two.n))
		two.calls.Store(0)
		time.Sleep(deploy.CheckAfter - time.Second)
		if calls := one.calls.Load() + two.calls.Load(); calls > 0 {
			s.Errorf("got %d calls in the first ten minutes", calls)
		}
		time.Sleep(deploy.CheckAfter / 2)
		again := s.deploy(2, "server")
		time.Sleep(deploy.CheckAfter + time.Minute)
		got := []int64{one.calls.Load() + two.calls.Load(), worker.calls.Load(), again.calls.Load()}
		if !slices.Equal(got, []int64{2 * 5000, 0, 0}) {
			s.Errorf("got %v calls, want one for each record and stage in one process", got)
		}
		for _, kind := range []string{"table_check", "table_repaired", "table_differs"} {
			s.shows(worker, kind, "")
		}
	})
}

func TestADuplicateIsShownUntilItIsGone(t *testing.T) {
	testkit.Slow(t)
	inService(t, func(s service) {
		s.begin(1)
		p := s.deploy(1, "lower")
		must(s, put(s, p.n, p.users, user{ID: "twin", Email: "ann@x"}))
		s.await("the check", func() bool { return s.hasChecked("lower") })
		s.shows(p, "table_duplicate", "table users have the same key in the unique index email")
		if strings.Contains(strings.ToLower(string(s.list().Encode())), "ann") {
			s.Error("the list has an address")
		}
		must(s, p.n.Transact(s.Context(), func(tx *kv.Tx) error {
			return p.users.Delete(tx, K("twin"))
		}))
		s.await("the warning to go", func() bool { return s.status(p, "table_duplicate") == "" })
		if !s.finds(p, "ann@x") {
			s.Error("the record was not repaired")
		}
	})
}

func TestAnUnfitRecordIsShownUntilItIsGone(t *testing.T) {
	testkit.Slow(t)
	inService(t, func(s service) {
		p := s.deploy(1, "plain")
		must(s, put(s, p.n, p.users, manyUsers(5000)...))
		type other struct {
			ID  string
			Age string
		}
		others := New("users", func(v other) Key { return K(v.ID) })
		others.Unique("email", func(other) Key { return Key{} })
		must(s, p.n.Transact(s.Context(), func(tx *kv.Tx) error {
			return others.Put(tx, other{"odd", "no number"})
		}))
		s.await("the check", func() bool { return s.hasChecked("plain") })
		s.shows(p, "table_unfit", "table users has a record")
		must(s, p.n.Transact(s.Context(), func(tx *kv.Tx) error {
			return p.users.Delete(tx, K("odd"))
		}))
		s.await("the warning to go", func() bool { return s.status(p, "table_unfit") == "" })
	})
}

// slowCheck returns a program whose check has begun, and will take minutes.
func (s service) slowCheck(node int) *process {
	p := s.deploy(node, "lower")
	p.slow.Store(int64(time.Millisecond))
	s.await("the check to begin", func() bool { return p.calls.Load() > 0 })
	return p
}

func TestAnotherProcessTakesOverFromAKilledChecker(t *testing.T) {
	testkit.Slow(t)
	inService(t, func(s service) {
		s.begin(1)
		first := s.deploy(1, "lower")
		first.slow.Store(int64(time.Millisecond))
		second := s.deploy(2, "lower")
		s.await("the check to begin", func() bool { return first.calls.Load() > 2000 })
		s.shows(second, "table_check", "n2 checks the table users in the background, and has "+
			"compared ")
		first.slow.Store(0)
		s.group.Kill(1)
		s.await("the repair", func() bool { return s.finds(second, "ann@x") })
	})
}

func TestARequestOfKvctlDoesNotWaitForASlowCheck(t *testing.T) {
	testkit.Slow(t)
	inService(t, func(s service) {
		s.begin(1)
		p := s.slowCheck(1)
		if failure := answerTo(s.T, p.n, p.users); failure != "" || !s.finds(p, "ann@x") {
			s.Errorf("got the answer %q, or no repair", failure)
		}
		s.await("the check", func() bool { return s.hasChecked("lower") })
	})
}

func TestARepairEndsWhenAnotherBuildStarts(t *testing.T) {
	testkit.Slow(t)
	inService(t, func(s service) {
		old, all := s.deploy(1, "plain"), manyUsers(2*smallSample+4*steps.Size)
		for i := range 4 * steps.Size {
			all[smallSample+i].Email = fmt.Sprintf("Ann%d@x", i)
		}
		must(s, put(s, old.n, old.users, all...))
		p := s.deploy(1, "lower")
		p.slow.Store(int64(5 * time.Millisecond))
		s.await("the repair to begin", func() bool { return s.finds(p, "ann0@x") })
		old = s.deploy(2, "plain")
		s.await("the check", func() bool { return s.hasChecked("lower") })
		if !s.finds(old, fmt.Sprintf("Ann%d@x", 4*steps.Size-1)) {
			s.Error("the running build has lost its key")
		}
	})
}

// The audit of a large table takes hours.
func TestAnAuditMakesWayForAComparison(t *testing.T) {
	testkit.Slow(t)
	inService(t, func(s service) {
		p := s.deploy(1, "plain")
		must(s, put(s, p.n, p.users, manyUsers(5*steps.PacedPage)...))
		s.await("the comparison", func() bool { return s.hasChecked("plain") })
		p.calls.Store(0)
		p.slow.Store(int64(10 * time.Millisecond))
		s.await("the audit to begin", func() bool { return p.calls.Load() > 0 })
		canary := s.deploy(2, "lower")
		must(s, put(s, canary.n, canary.users, user{ID: "zoe", Email: "Zoe@x"}))
		time.Sleep(2 * deploy.LookEvery)
		s.group.Kill(2)
		p.slow.Store(0)
		took := s.await("the old key", func() bool { return s.finds(p, "Zoe@x") })
		if took > checkedWithin {
			s.Errorf("the repair came after %v", took)
		}
		s.await("the audit", func() bool { return s.hasAudited("plain") })
	})
}

// Two processes audit eight tables. The function of the index stands for all work of the check and
// of the writer, on the one processor that they share.
func TestAWriterKeepsItsRateBesideTheAudits(t *testing.T) {
	testkit.Slow(t)
	inService(t, func(s service) {
		ctx, processor := s.Context(), make(chan struct{}, 1)
		var counts, awaited atomic.Bool
		checking := make(chan struct{})
		var tables []*Table[user]
		for i := range 8 {
			for node := 1; node <= 2; node++ {
				runAs(s.group.Node(node), "service")
				users := New(fmt.Sprint("users", i), userID)
				users.Index("age", func(u user) Key {
					if awaited.CompareAndSwap(true, false) {
						close(checking)
					}
					if counts.Load() {
						processor <- struct{}{}
						time.Sleep(time.Millisecond)
						<-processor
					}
					return age(u)
				})
				must(s, users.Prepare(ctx, s.group.Node(node)))
				tables = append(tables, users)
			}
			must(s, put(s, s.group.Node(1), tables[2*i], manyUsers(1000)...))
		}
		time.Sleep(time.Minute) // the comparison of the keys is over by then
		counts.Store(true)
		writesIn := func(d time.Duration) (writes int) {
			for began := time.Now(); time.Since(began) < d; writes++ {
				must(s, put(s, s.group.Node(0), tables[0], user{ID: "u00001", Age: writes}))
			}
			return writes
		}
		alone := writesIn(time.Second)
		time.Sleep(deploy.CheckAfter - time.Minute - 2*time.Second)
		awaited.Store(true)
		select {
		case <-checking:
		case <-time.After(time.Hour):
			s.Fatal("no check has begun")
		}
		if got := writesIn(20*time.Second) / 20; got < alone*9/10 || got == alone {
			s.Errorf("got %d writes a second beside the checks, and %d without", got, alone)
		}
		s.await("all checks", func() bool {
			list := notesOf(s, s.group.Node(0), tables[15].core).checks
			return list.Builds[0].Audited
		})
	})
}

func TestShortProgramsAndIdleOnesWriteNothing(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		ctx, users := t.Context(), New("users", userID)
		users.Index("age", age)
		must(t, users.Prepare(ctx, n))
		staysQuiet := func(d time.Duration) {
			t.Helper()
			before := n.Status().LSN
			if time.Sleep(d); n.Status().LSN != before {
				t.Errorf("something was written within %v", d)
			}
		}
		staysQuiet(deploy.LookEvery - time.Second)
		time.Sleep(deploy.CheckAfter + deploy.LookEvery)
		list := notesOf(t, n, users.core).checks
		if len(list.Builds) != 1 || !list.Builds[0].Audited ||
			len(list.Builds[0].Program) != 16 {
			t.Fatalf("got %s, want a check by this executable", list.Encode())
		}
		staysQuiet(time.Hour)
		for it, err := range n.Scan(ctx, users.Prefix()) {
			must(t, errors.Join(err, n.Delete(ctx, it.Key)))
		}
		staysQuiet(2 * deploy.CheckAfter) // a table that was deleted does not come back
	})
}
