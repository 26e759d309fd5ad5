//go:build heavy

package deployments

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/internal/testing/testseed"
	"github.com/hessonite/kv/kvtable"
)

// The first four tests are an ordinary day: no start or write is refused or waits for a rival, and
// no expiry changes.

var first = release{Program: "serv", Build: "first", Days: 30}

func TestFiftyRebuildsOnALaptop(t *testing.T) {
	testkit.RealTime(t)
	laptop, s, r := newLaptop(t), newSessions(), first
	for i := range 50 {
		r.Build = fmt.Sprint(i)
		laptop.start(r)
		s.expireAs(t, first, s.add(laptop))
	}
}

func TestRollingDeploymentsAndRollbacksThatOnlyAdd(t *testing.T) {
	testkit.RealTime(t)
	peers, s := newCluster(t), newSessions()
	hosts := []*machine{newHost(t, "a", peers), newHost(t, "b", peers)}
	roll := func(r release) {
		for _, next := range hosts {
			next.start(r)
			for _, m := range hosts {
				if m.cmd != nil {
					s.expireAs(t, first, s.add(m))
				}
			}
		}
	}
	field, index, migration := first, first, first
	field.Build, field.HasField = "field", true
	index.Build, index.HasIndex = "index", true
	migration.Build, migration.HasMigration = "migration", true
	for _, r := range []release{first, field, first, index, first, migration} {
		roll(r)
	}
	hosts[0].do(request{Await: "rewrite"})
	if a := hosts[0].start(first); !a.Done["rewrite"] {
		t.Error("the migration is not done, although the rollback has not written")
	}
	roll(first)
	if a := hosts[0].start(migration); a.Done["rewrite"] {
		t.Error("the migration is still done after a rollback has written")
	}
	hosts[1].start(migration)
	hosts[0].do(request{Await: "rewrite"})
}

func TestAWebServerAndAWorkerShareATable(t *testing.T) {
	testkit.RealTime(t)
	peers, s := newCluster(t), newSessions()
	web, worker := newHost(t, "web", peers), newMachine(t, place{Peers: peers})
	for i := range 3 {
		r := first
		r.Build, r.HasField = fmt.Sprint(i), i > 0
		web.start(r)
		s.add(web)
		r.Program = "work"
		worker.start(r) // it has a new ID, so its earlier processes stay in the roster
		s.add(worker)
		s.expireAs(t, first, s.add(web))
	}
}

func TestAToolWithTwoFieldsReadsATableThatExpires(t *testing.T) {
	testkit.RealTime(t)
	peers, s := newCluster(t), newSessions()
	service, tool := newHost(t, "a", peers), newMachine(t, place{Peers: peers})
	for i := range 2 {
		r := first
		r.Build = fmt.Sprint(i)
		service.start(r)
		s.add(service)
		s.expireAs(t, first, tool.start(release{Program: "tool", Build: r.Build}))
		s.expireAs(t, first, tool.do(request{Check: true}))
		a := tool.ask(request{Put: &Session{ID: 1}})
		if !strings.Contains(a.Error, "Options.Expires") {
			t.Errorf("the tool's write got %q, want a refusal", a.Error)
		}
		s.expireAs(t, first, s.add(service))
	}
}

// TestRandomReleases deploys changed functions, slips, tools, rollbacks and reverts. No rollback is
// refused or shortens anything, and after each start the index and the expiries are right. A
// rollback lengthens only after five minutes, which package expirydiff tests in virtual time.
func TestRandomReleases(t *testing.T) {
	testkit.RealTime(t)
	m := &model{machine: newLaptop(t), sessions: newSessions(),
		Rand: rand.New(rand.NewPCG(testseed.For(t), 0))}
	m.deploy(release{Program: "serv", Days: 30 * m.IntN(2)})
	for range testkit.BySize(12, 40, 200) {
		m.step()
	}
}

type model struct {
	*machine
	*sessions
	*rand.Rand
	builds   int
	accepted []release
	latest   release // the last new build with the highest ExpiresVersion
	expiries map[int]time.Time
}

func (m *model) step() {
	next, earlier := m.latest, m.accepted[m.IntN(len(m.accepted))]
	otherDays := (next.Days + 30 + 30*m.IntN(2)) % 90
	switch m.IntN(7) {
	case 0:
		next.Folds, next.HasField = !next.Folds, true
		m.deploy(next)
	case 1, 2:
		next.Days = otherDays
		next.ExpiresVersion++
		m.deploy(next)
	case 3:
		m.run(m.latest) // so that its version is applied
		next.Days = otherDays
		m.slip(next)
	case 4:
		m.run(earlier)
	case 5:
		if earlier.ExpiresVersion < m.latest.ExpiresVersion {
			m.run(m.rebuilt(earlier))
		} else {
			m.deploy(earlier)
		}
	case 6:
		m.start(m.rebuilt(release{Program: "tool"}))
		m.noneIsEarlier(m.do(request{Check: true}))
	}
}

func (m *model) rebuilt(r release) release {
	m.builds++
	r.Build = fmt.Sprint(m.builds)
	return r
}

// slip starts another function at the same version. Only an added one is refused, and none shortens
// anything.
func (m *model) slip(r release) {
	r = m.rebuilt(r)
	if m.latest.Days == 0 {
		const says = "set Options.ExpiresVersion"
		if a := m.try(r); !strings.Contains(a.Error, says) {
			m.Fatalf("%+v got %q, want a refusal with %q", r, a.Error, says)
		}
		return
	}
	m.start(r)
	m.noneIsEarlier(m.do(request{Check: true}))
	next := m.latest // a higher version takes back what the slip has lengthened
	next.ExpiresVersion++
	m.deploy(next)
}

func (m *model) deploy(r release) {
	m.latest = m.rebuilt(r)
	m.accepted = append(m.accepted, m.latest)
	m.run(m.latest)
}

// run starts a build that must pass. Check stands for the background check, which takes a minute.
func (m *model) run(r release) {
	m.Logf("start %+v", r)
	m.start(r)
	m.add(m.machine)
	if r.ExpiresVersion > 0 {
		m.do(request{Await: fmt.Sprint("Expires.", r.ExpiresVersion)})
	}
	a := m.do(request{Check: true})
	if a.Report != (kvtable.Report{Records: m.count, Expiries: a.Report.Expiries}) {
		m.Fatalf("the start has left %+v", a.Report)
	}
	if r.ExpiresVersion == m.latest.ExpiresVersion {
		m.expireAs(m.T, r, a)
		m.expiries = a.Expiries
		return
	}
	m.noneIsEarlier(a)
}

func (m *model) noneIsEarlier(a answer) {
	for id, before := range m.expiries {
		if at, found := a.Expiries[id]; !found || isEarlier(at, before) {
			m.Fatalf("session %d: found %t, with the expiry %v; it had %v", id, found, at, before)
		}
	}
	m.expiries = a.Expiries
}

// isEarlier compares two expiries, of which zero means never.
func isEarlier(a, b time.Time) bool { return !a.IsZero() && (b.IsZero() || a.Before(b)) }
