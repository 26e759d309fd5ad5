//go:build heavy

package deployments

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/table/deploy"
	"github.com/hessonite/kv/internal/table/format"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvtable"
)

// This file tests what a start does about an index whose function has changed.

// names is a build with one table, and an index of the sessions' names.
type names struct {
	*kvtable.Table[Session]
	index *kvtable.Index[Session]
	calls atomic.Int64 // of the index's function
}

// newNames declares a table whose index has the key that fold returns, or none for "".
func newNames(table, index string, fold func(string) string) *names {
	b := &names{Table: kvtable.New(table, func(v Session) kvtable.Key { return kvtable.K(v.ID) })}
	b.index = b.Index(index, func(v Session) kvtable.Key {
		b.calls.Add(1)
		if fold(v.Name) == "" {
			return kvtable.Key{}
		}
		return kvtable.K(fold(v.Name))
	})
	return b
}

func exact() *names   { return newNames("users", "name", strings.Clone) }
func folding() *names { return newNames("users", "name", strings.ToLower) }

// numbered returns some sessions, of which only the one in the middle has a capital in its name.
func numbered(count int) (all []Session) {
	for i := range count {
		all = append(all, Session{ID: i, Name: fmt.Sprint("user", i)})
	}
	all[count/2].Name = "Ann"
	return all
}

func (s *service) has(host int, b *names, key string) bool {
	s.Helper()
	_, err := b.index.Get(s.reader(host), kvtable.K(key))
	if !errors.Is(err, kv.ErrNotFound) {
		must(s.T, err)
	}
	return err == nil
}

// finds checks that a build finds a record by a key.
func (s *service) finds(host int, b *names, key string) {
	s.Helper()
	if !s.has(host, b, key) {
		s.Fatalf("host %d finds no record with the key %q", host, key)
	}
}

func layoutOf(b *names) format.Layout { return format.Layout{Prefix: string(b.Prefix())} }

func (s *service) roster(b *names) format.Roster {
	value, err := s.hosts.Node(0).Get(s.Context(), layoutOf(b).Roster())
	must(s.T, err)
	return format.DecodeRoster(value)
}

func TestEachTableHasTheSameSampleWhereverItStands(t *testing.T) {
	testkit.Slow(t)
	const filled, empty, records = 20, 3, 3100
	const want = 60_000 / filled
	declare := func() (parts []kv.Part, first, last *names) {
		for i := range filled + empty {
			parts = append(parts, newNames(fmt.Sprint("t", i), "name", strings.Clone))
		}
		return parts, parts[0].(*names), parts[filled-1].(*names)
	}
	old, _, _ := declare()
	inService(t, 0, old, func(s *service) {
		for i, part := range old[:filled] {
			count := 1
			if i == 0 || i == filled-1 {
				count = records
			}
			store(s, 0, part.(*names).Table, numbered(count)...)
		}
		for _, isReversed := range []bool{false, true} {
			parts, first, last := declare()
			if isReversed {
				slices.Reverse(parts)
			}
			s.deploy(0, parts...)
			if a, b := first.calls.Load(), last.calls.Load(); a != want || b != want {
				s.Errorf("reversed %t: the samples have %d and %d records, want %d",
					isReversed, a, b, want)
			}
		}
	})
}

func TestAnExecutableReadsLittleUntilAnotherStartsOrRepairs(t *testing.T) {
	testkit.Slow(t)
	const records = 300
	old := exact()
	inService(t, 0, []kv.Part{old}, func(s *service) {
		store(s, 0, old.Table, numbered(records)...)
		reads := func(when string, want int64) {
			s.Helper()
			old.calls.Store(0)
			s.deploy(0, old)
			if got := old.calls.Load(); got != want {
				s.Errorf("%s, the start has read %d records, want %d", when, got, want)
			}
		}
		reads("in a restart", 2*deploy.KnownSample)
		other := exact()
		s.deploy(0, other)
		reads("after another build's first start", records)
		s.deploy(0, other)
		reads("after its second start", 2*deploy.KnownSample)

		next := folding()
		for range 3 { // from the second round on, only the repairs tell of the other build
			s.deploy(0, next)
			s.finds(0, next, "ann")
			s.deploy(0, old)
			s.finds(0, old, "Ann")
		}
		_, err := next.Check(s.Context(), s.hosts.Node(0))
		must(s.T, err)
		s.deploy(0, old)
		s.finds(0, old, "Ann")
	})
}

func TestARollbackAfterABackgroundRepairReadsAFullSample(t *testing.T) {
	testkit.Slow(t)
	old, next := exact(), folding()
	inService(t, 0, []kv.Part{next}, func(s *service) {
		s.deploy(0, old)
		s.deploy(0, next)
		s.deploy(0, old)
		store(s, 0, old.Table, numbered(300)...)
		s.deploy(0, next) // it has passed the empty table, and reads only the ends
		time.Sleep(time.Minute)
		s.finds(0, next, "ann")
		s.deploy(0, old)
		s.finds(0, old, "Ann")
	})
}

// several declares some tables whose indexes share a function.
func several(fold func(string) string) (parts []kv.Part) {
	for _, name := range "abcd" {
		parts = append(parts, newNames(string(name), "name", fold))
	}
	return parts
}

func TestAStartWaitsOnceForADeadProcess(t *testing.T) {
	testkit.Slow(t)
	old := several(strings.Clone)
	inService(t, 1, old, func(s *service) {
		for _, part := range old {
			store(s, 0, part.(*names).Table, numbered(1)...)
		}
		s.hosts.Stop(1)
		s.hosts.Stop(0)
		time.Sleep(5 * time.Minute)
		began := time.Now()
		next := several(strings.ToLower)
		s.deploy(0, next...)
		if took := time.Since(began); took > deploy.SilenceLimit+deploy.LookEvery {
			s.Errorf("the start took %v", took)
		}
		for _, part := range next {
			s.finds(0, part.(*names), "ann")
		}
	})
}

func TestARefusedStartLeavesAllRosters(t *testing.T) {
	testkit.Slow(t)
	old := several(strings.Clone)
	inService(t, 1, old, func(s *service) {
		store(s, 0, old[0].(*names).Table, numbered(1)...)
		isRefused(s.T, s.try(1, several(strings.ToLower)...), "a new name")
		for _, part := range old {
			if r := s.roster(part.(*names)); len(r.Programs) != 1 {
				s.Errorf("the roster is %s", r.Encode())
			}
		}
	})
}

// withoutWaiting is a partial index that a later release extends to the name "waiting".
func withoutWaiting() *names {
	return newNames("users", "name", func(name string) string {
		return strings.TrimPrefix(name, "waiting")
	})
}

func TestABuildStartsIfARunningOneAgrees(t *testing.T) {
	testkit.Slow(t)
	old := withoutWaiting()
	inService(t, 3, []kv.Part{old}, func(s *service) {
		web := exact()
		s.deploy(0, web)
		s.deploy(1, web)
		store(s, 2, old.Table, Session{ID: 1, Name: "waiting"})

		worker := exact()
		s.begin(2, worker)
		ended := make(chan error)
		go func() { ended <- s.hosts.Host(2).Ready(s.Context()) }()
		for isWaiting := true; isWaiting; {
			select { // the last old worker keeps changing the record that is asked about
			case err := <-ended:
				must(s.T, err)
				isWaiting = false
			case <-time.After(time.Second):
				store(s, 3, old.Table, Session{ID: 1, Name: "waiting", At: time.Now().UTC()})
			}
		}
		s.deploy(1, exact()) // the web server's next release
		upper := newNames("users", "name", strings.ToUpper)
		isRefused(s.T, s.try(1, upper), "a new name")
		if s.has(0, web, "waiting") {
			s.Fatal("the index was repaired beside the old worker")
		}
		s.hosts.Stop(3)
		time.Sleep(deploy.SilenceLimit + deploy.LookEvery)
		s.deploy(3, exact()) // now all agree, so its start repairs the index
		s.finds(0, web, "waiting")
		time.Sleep(2*deploy.SilenceLimit + 2*deploy.LookEvery) // the last answer takes a look
		_, err := s.hosts.Node(0).Get(s.Context(), layoutOf(web).Questions())
		if !errors.Is(err, kv.ErrNotFound) {
			s.Errorf("the questions are still stored: %v", err)
		}
	})
}

func TestTwoNewBuildsDoNotAdmitEachOther(t *testing.T) {
	testkit.Slow(t)
	old := exact()
	inService(t, 2, []kv.Part{old}, func(s *service) {
		store(s, 0, old.Table, numbered(3)...)
		web, worker := folding(), folding()
		time.Sleep(time.Second) // so the new builds hear each other before they hear the old one
		s.begin(1, web)
		s.begin(2, worker)
		isRefused(s.T, s.await(1), "a new name")
		isRefused(s.T, s.await(2), "a new name")
		s.finds(0, old, "Ann")

		s.deploy(0) // without the old build, neither is in the other's way
		s.begin(1, web)
		s.begin(2, worker)
		must(s.T, errors.Join(s.await(1), s.await(2)))
		s.finds(2, worker, "ann")
	})
}

func TestAChangedRecordNeitherAdmitsNorRefusesABuild(t *testing.T) {
	testkit.Slow(t)
	for _, others := range [][]Session{nil, {{ID: 2, Name: "waiting"}}} {
		old := exact()
		inService(t, 1, []kv.Part{old}, func(s *service) {
			store(s, 0, old.Table, append(others, Session{ID: 1, Name: "waiting"})...)
			s.begin(1, withoutWaiting())
			time.Sleep(deploy.LookEvery / 3)
			store(s, 0, old.Table, Session{ID: 1}) // both functions now give it no key
			if others == nil {
				must(s.T, s.await(1))
				return
			}
			isRefused(s.T, s.await(1), kvtable.K(2).String(), "a new name")
		})
	}
}

func TestTheRemediesForAChangedIndexWork(t *testing.T) {
	testkit.Slow(t)
	old := exact()
	inService(t, 1, []kv.Part{old}, func(s *service) {
		store(s, 0, old.Table, numbered(3)...)
		next := folding()
		isRefused(s.T, s.try(1, next), "a new name, which is always safe", "stop that build",
			"deploy the executable that had it")

		renamed := newNames("users", "folded", strings.ToLower)
		s.deploy(1, renamed)
		s.finds(1, renamed, "ann")
		s.finds(0, old, "Ann")

		s.deploy(0) // this stops the other build
		s.deploy(1, next)
		s.deploy(0, next)
		s.finds(0, next, "ann")

		isRefused(s.T, s.try(1, exact()), "deploy the executable that had it")
		s.deploy(1, old)
		s.deploy(0, old)
		time.Sleep(3 * time.Minute)
		s.finds(0, old, "Ann")
	})
}

// A process of v0.9 renews its entry in the roster, and answers no question.
func TestALiveRivalThatDoesNotAnswerRefusesUntilItsCheck(t *testing.T) {
	testkit.Slow(t)
	inService(t, 1, nil, func(s *service) {
		canary, running := folding(), exact()
		n, key := s.hosts.Node(0), layoutOf(running).Roster()
		s.deploy(1, canary)
		store(s, 1, canary.Table, numbered(3)...)
		renew := func(tx *kv.Tx) error {
			value, err := tx.Get(key)
			r := format.DecodeRoster(value)
			r.Programs = slices.DeleteFunc(r.Programs,
				func(p format.Program) bool { return !slices.Contains(p.Nodes, s.hosts.Node(1).Status().ID) })
			r.Programs = append(r.Programs, format.Program{Executable: "v0.9",
				Indexes: []string{"name"}, Nodes: []string{"old"}, Seen: tx.Now().UTC()})
			tx.Set(key, r.Encode())
			return err
		}
		next := exact()
		s.begin(1, next)
		must(s.T, n.Transact(s.Context(), renew))
		for range 2 {
			time.Sleep(deploy.LookEvery - time.Second)
			must(s.T, n.Transact(s.Context(), renew))
		}
		isRefused(s.T, s.await(1), `runs on ["old"]`, "call Check in that build")
		_, err := running.Check(s.Context(), n)
		must(s.T, err)
		s.deploy(1, next)
		s.finds(1, next, "Ann")
	})
}
