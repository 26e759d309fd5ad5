//go:build heavy

package deployments

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/table/deploy"
	"github.com/hessonite/kv/internal/table/format"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvhttp"
	"github.com/hessonite/kv/kvtable"
)

// This file does what the refusals and waits of unique indexes, foreign keys and faulty programs
// say. Each test ends with a service that runs, and has all its records.

func sessionID(v Session) kvtable.Key { return kvtable.K(v.ID) }

func withoutIndex() *kvtable.Table[Session] { return kvtable.New("users", sessionID) }

func withUniqueNames() *kvtable.Table[Session] {
	users := withoutIndex()
	users.Unique("name", func(v Session) kvtable.Key { return kvtable.K(v.Name) })
	return users
}

// serves checks that a host takes a write, and that the table has some names beside that one.
func (s *service) serves(host int, users *kvtable.Table[Session], want string) {
	s.Helper()
	probe := Session{ID: -1, Name: "probe", At: time.Now()}
	store(s, host, users, probe)
	var got []string
	for v, err := range users.All(s.reader(host), kvtable.Query{}) {
		must(s.T, err)
		got = append(got, v.Name)
	}
	if want = probe.Name + " " + want; strings.Join(got, " ") != want {
		s.Fatalf("the table has %q, want %s", got, want)
	}
}

// refusesDuplicates checks that a unique index is in force.
func (s *service) refusesDuplicates(host int, users *kvtable.Table[Session]) {
	s.Helper()
	err := s.hosts.Node(host).Transact(s.Context(), func(tx *kv.Tx) error {
		return users.Insert(tx, Session{ID: 100, Name: "Ann"})
	})
	if !errors.Is(err, kvtable.ErrTaken) {
		s.Fatalf("a duplicate got %v", err)
	}
}

func TestTheRemedyForAPanicWorks(t *testing.T) {
	testkit.Slow(t)
	old := newNames("users", "name", func(name string) string { return name[:min(len(name), 4)] })
	inService(t, 0, []kv.Part{old}, func(s *service) {
		store(s, 0, old.Table, numbered(3)...)
		faulty := newNames("users", "name", func(name string) string { return name[:5] })
		isRefused(s.T, s.try(0, faulty), "record", "panic", "fix the function")
		fixed := newNames("users", "name",
			func(name string) string { return name[:min(len(name), 5)] })
		s.deploy(0, fixed)
		s.finds(0, fixed, "Ann")
		s.finds(0, fixed, "user2")
		s.serves(0, fixed.Table, "user0 Ann user2")
	})
}

func TestTheRemedyForTwoDeclarationsWorks(t *testing.T) {
	testkit.Slow(t)
	old := withoutIndex()
	inService(t, 0, []kv.Part{old}, func(s *service) {
		store(s, 0, old, numbered(3)...)
		next := withUniqueNames()
		isRefused(s.T, s.try(0, next, withUniqueNames()), "two parts", "pass that declaration")
		s.deploy(0, next, next)
		s.refusesDuplicates(0, next)
		s.serves(0, next, "user0 Ann user2")
	})
}

func TestTheRemediesForDuplicatesWork(t *testing.T) {
	testkit.Slow(t)
	old := withoutIndex()
	inService(t, 0, []kv.Part{old}, func(s *service) {
		store(s, 0, old, Session{ID: 1, Name: "Ann"}, Session{ID: 2, Name: "Ann"},
			Session{ID: 3, Name: "Bob"}, Session{ID: 4, Name: "Bob"})
		err := s.try(0, withUniqueNames())
		const want = `key ("Ann") of the records (1) (2); key ("Bob") of the records (3) (4); ` +
			"change such records so that their keys differ, or delete"
		if !errors.Is(err, kvtable.ErrTaken) || !strings.Contains(err.Error(), want) {
			s.Fatalf("got %v, want %s", err, want)
		}
		s.deploy(0, old)
		store(s, 0, old, Session{ID: 2, Name: "Anne"})
		must(s.T, s.hosts.Node(0).Transact(s.Context(), func(tx *kv.Tx) error {
			return old.Delete(tx, kvtable.K(4))
		}))
		next := withUniqueNames()
		s.deploy(0, next)
		s.refusesDuplicates(0, next)
		s.serves(0, next, "Ann Anne Bob")
	})
}

// beginTrial starts a release on host 1 that has built a unique index, and then waits in a later
// part. The result lets that start go on.
func (s *service) beginTrial() (resume func()) {
	built, resumed := make(chan struct{}), make(chan struct{})
	s.begin(1, withUniqueNames(), kv.PartFunc(func(ctx context.Context, _ *kv.Node) error {
		close(built)
		select {
		case <-resumed:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}))
	<-built
	return func() { close(resumed) }
}

func TestAStartWhoseIndexWasTakenBackPassesTheNextTime(t *testing.T) {
	testkit.Slow(t)
	old := withoutIndex()
	inService(t, 1, []kv.Part{old}, func(s *service) {
		store(s, 0, old, numbered(3)...)
		resume := s.beginTrial()
		s.hosts.DeadLink(0, 1)
		s.hosts.DeadLink(1, 0)
		time.Sleep(2 * deploy.SilenceLimit)
		s.serves(0, old, "user0 Ann user2")
		s.hosts.Heal()
		resume()
		isRefused(s.T, s.await(1), "was taken back", "start it again")

		next := withUniqueNames()
		s.deploy(1, next)
		s.refusesDuplicates(1, next)
		s.serves(1, next, "user0 Ann user2")
	})
}

func TestARollbackWaitsOutAStartThatHasDiedWithAUniqueIndex(t *testing.T) {
	testkit.Slow(t)
	inService(t, 2, nil, func(s *service) {
		old := withoutIndex()
		s.deploy(1, old)
		store(s, 1, old, numbered(3)...)
		s.beginTrial()
		s.hosts.Kill(1)
		began := time.Now()
		s.deploy(2, old)
		took := time.Since(began)
		if took < deploy.SilenceLimit/2 || took > deploy.SilenceLimit+2*deploy.LookEvery {
			s.Errorf("the start took %v", took)
		}
		store(s, 2, old, Session{ID: 3, Name: "Ann"})
		s.serves(2, old, "user0 Ann user2 Ann")
	})
}

// expiring declares the users with a version of Expires that keeps them for some days, or for ever.
func expiring(version, days int) *kvtable.Table[Session] {
	o := kvtable.Options[Session]{ExpiresVersion: version}
	if days > 0 {
		o.Expires = func(v Session) time.Time { return v.At.AddDate(0, 0, days) }
	}
	return kvtable.New("users", sessionID, o)
}

// expiryError returns the error at which the migration Expires.N stands, if the status says that a
// migration fails.
func (s *service) expiryError(users *kvtable.Table[Session]) string {
	report, err := kvhttp.Survey(s.Context(), s.hosts.Node(0))
	must(s.T, err)
	if !strings.Contains(fmt.Sprint(report.Problems), "migration_fails") {
		return ""
	}
	state, err := format.Layout{Prefix: string(users.Prefix())}.ReadExpiryState(s.reader(0))
	must(s.T, err)
	return state.Pass.Error
}

func TestTheRemediesForExpiringARecordThatIsReferredToWork(t *testing.T) {
	testkit.Slow(t)
	logins := func(parent *kvtable.Table[Session]) *kvtable.Table[Session] {
		child := kvtable.New("logins", sessionID)
		if parent != nil {
			kvtable.Refer(child, "user", parent, sessionID, kvtable.Restrict)
		}
		return child
	}
	for remedy, next := range map[string]*kvtable.Table[Session]{
		"roll back":     expiring(0, 0),
		"remove":        expiring(2, 0),
		"DropReference": expiring(1, 30),
	} {
		t.Run(remedy, func(t *testing.T) {
			old := withoutIndex()
			child := logins(old)
			inService(t, 0, []kv.Part{old, child}, func(s *service) {
				ann := Session{ID: 1, Name: "Ann", At: time.Now().UTC().Truncate(time.Second)}
				store(s, 0, old, ann)
				store(s, 0, child, ann)
				child = logins(nil)
				s.deploy(0, expiring(1, 30), child)
				time.Sleep(5 * time.Second)
				const advice = "roll back, or remove Options.Expires and raise " +
					"Options.ExpiresVersion again, which is safe; only if"
				if text := s.expiryError(old); !strings.Contains(text, advice) {
					s.Fatalf("the migration fails with %q", text)
				}

				var want time.Time
				if remedy == "DropReference" {
					must(s.T, child.DropReference(s.Context(), s.hosts.Node(0), "user"))
					want = ann.At.AddDate(0, 0, 30)
				} else {
					s.deploy(0, next, logins(next))
				}
				time.Sleep(time.Minute + 5*time.Second)
				if text := s.expiryError(old); text != "" {
					s.Errorf("the migration still fails with %q", text)
				}
				it, err := s.reader(0).Lookup(fmt.Appendf(next.Prefix(), "r/%s", sessionID(ann)))
				must(s.T, err)
				if !it.Exists() || !it.ExpiresAt.Equal(want) {
					s.Errorf("got %+v, want the expiry %v", it, want)
				}
				s.serves(0, next, "Ann")
				_, err = child.Get(s.reader(0), sessionID(ann))
				must(s.T, err)
			})
		})
	}
}
