//go:build heavy && linux

package attach

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/rawqueue"
	"github.com/hessonite/kv/internal/rawqueue/periodic"
	"github.com/hessonite/kv/internal/table/deploy"
	"github.com/hessonite/kv/internal/table/format"
	"github.com/hessonite/kv/internal/testing/compat"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvhost"
	"github.com/hessonite/kv/kvqueue"
	"github.com/hessonite/kv/kvtable"
)

// These tests check that an attached process counts as running, and only while it does.

var layout = format.Layout{Prefix: string(newUsers().Prefix())}

const day = 24 * time.Hour

func withFillPlan() (*kvtable.Table[user], *kvtable.Migration) {
	users := newUsers()
	return users, kvtable.NewMigration("fill-plan", users, func(tx *kv.Tx, u user) error {
		u.Plan = "free"
		return users.Put(tx, u)
	})
}

func withNameIndex(key func(string) string) (*kvtable.Table[user], *kvtable.Index[user]) {
	users := newUsers()
	return users, users.Index("name", func(u user) kvtable.Key { return kvtable.K(key(u.Name)) })
}

func expiringAt(at time.Time, version int) *kvtable.Table[user] {
	return usersWith(kvtable.Options[user]{
		Expires: func(user) time.Time { return at }, ExpiresVersion: version,
	})
}

func expiryOf(t *testing.T, h *kvhost.Host, id int) time.Time {
	t.Helper()
	it, err := h.Node().Reader(t.Context()).Lookup(layout.Record(kvtable.K(id).String()))
	must(t, err)
	return it.ExpiresAt
}

func rosterOf(t *testing.T, h *kvhost.Host) format.Roster {
	t.Helper()
	_, roster, err := layout.ReadMigrationsAndRoster(h.Node().Reader(t.Context(), kv.Linearizable()))
	must(t, err)
	return roster
}

// awaited returns the nodes for which the table's one migration waits, as the status shows them.
func awaited(t *testing.T, h *kvhost.Host) string {
	t.Helper()
	states, err := format.SiteOf(h.Node()).States(t.Context(), layout)
	must(t, err)
	if len(states) != 1 {
		t.Fatalf("the migrations are %+v, want one", states)
	}
	return strings.Join(states[0].Wait.Hosts, ",")
}

func isDone(t *testing.T, h *kvhost.Host, migration *kvtable.Migration) bool {
	t.Helper()
	done, err := migration.Done(h.Node().Reader(t.Context()))
	must(t, err)
	return done
}

func TestAMigrationWaitsForAnAttachedProcessUntilThatIsKilled(t *testing.T) {
	testkit.RealTime(t)
	m := newMachine(t)
	old := newUsers()
	service := m.start(old)
	put(t, service, old, user{ID: 1})
	tool := m.runReady(m.command("attach"))
	must(t, service.Close())

	users, fillPlan := withFillPlan()
	service = m.start(users)
	if nodes := awaited(t, service); !strings.HasPrefix(nodes, "attached-") {
		t.Fatalf("the migration waits for %q, want the attached process", nodes)
	}
	if isDone(t, service, fillPlan) || get(t, service, users, 1).Plan != "" {
		t.Fatal("the migration has run beside a program that does not name it")
	}
	tool.kill()
	if nodes := awaited(t, service); nodes != "" {
		t.Fatalf("the migration still waits for %q", nodes)
	}
	await(t, "the migration is done", func() bool { return isDone(t, service, fillPlan) })
	must(t, service.Close())
	m.hasNoSocketFolder()
}

func TestTheMigrationOfAnAttachedProcessWaitsForTheService(t *testing.T) {
	testkit.RealTime(t)
	m := newMachine(t)
	old := newUsers()
	put(t, m.start(old), old, user{ID: 1})
	users, _ := withFillPlan()
	if nodes := awaited(t, m.attach(users)); nodes != "n1" {
		t.Fatalf("the migration waits for %q, want the service", nodes)
	}
}

func TestAShorterExpiryWaitsForAnAttachedProcess(t *testing.T) {
	testkit.RealTime(t)
	m := newMachine(t)
	now := time.Now().Truncate(time.Second)
	late, early := now.Add(30*day), now.Add(10*day)
	old := expiringAt(late, 0)
	service := m.start(old)
	put(t, service, old, user{ID: 1})
	tool := m.attach(old)
	must(t, service.Close())

	service = m.start(expiringAt(early, 1))
	if nodes := awaited(t, service); nodes != tool.Node().Status().ID {
		t.Fatalf("Expires.1 waits for %q, want the attached process", nodes)
	}
	must(t, tool.Close())
	await(t, "the expiry is shorter", func() bool { return expiryOf(t, service, 1).Equal(early) })
}

// The attached process answers at its next look at the roster, which takes up to 15 s.
func TestAChangedIndexIsRefusedBesideAnAttachedProcess(t *testing.T) {
	testkit.RealTime(t)
	t.Parallel()
	m := newMachine(t)
	old, _ := withNameIndex(strings.ToUpper)
	service := m.start(old)
	put(t, service, old, user{ID: 1, Name: "Ann"})
	tool := m.attach(old)
	must(t, service.Close())

	users, byName := withNameIndex(strings.ToLower)
	m.refuses(kvhost.Start, kvtable.ErrSchema, tool.Node().Status().ID, users)
	must(t, tool.Close())
	service = m.start(users)
	found, err := byName.Count(service.Node().Reader(t.Context()),
		kvtable.Query{Prefix: kvtable.K("ann")})
	if found != 1 || err != nil {
		t.Errorf("the index finds %d records: %v", found, err)
	}
	if waits := strings.Count(m.log.String(), "the start waits"); waits != 1 {
		t.Errorf("%d starts have waited, want only the one beside the attached process", waits)
	}
}

func TestAScheduleRunsWhileAnAttachedProcessDeclaresIt(t *testing.T) {
	testkit.RealTime(t)
	t.Parallel()
	m := newMachine(t)
	ticks := kvqueue.New[string]("ticks", kvqueue.Options{})
	var runs atomic.Int64
	m.start(kvqueue.Worker(ticks, 1, func(context.Context, *kv.Node, *kvqueue.Job[string]) error {
		runs.Add(1)
		return nil
	}))
	m.attach(kvqueue.Periodic(ticks, "tick", kvqueue.Schedule{Every: time.Second}, ""))
	await(t, "the schedule has run twice", func() bool { return runs.Load() >= 2 })
}

// In a cluster, that rule waits for the feature level. No process of v0.9 can reach a lone host.
func TestAnAttachedProcessHoldsSchedulesAtTheLevelOfV09(t *testing.T) {
	testkit.RealTime(t)
	m := newMachine(t)
	compat.Release("5c345e8c").Unpack(t, "lone-closed", m.options.Dir)
	service := m.start()
	queue := rawqueue.Named("ticks")
	must(t, service.Node().Transact(t.Context(), func(tx *kv.Tx) error {
		periodic.Declaration{Program: "v0.9"}.Write(tx, queue.DeclarationKey("tick"))
		return nil
	}))
	n := m.attach().Node()
	declarations, err := queue.Declarations(n.Reader(t.Context()))
	must(t, err)
	if level := n.View().Level; level != 11 || !declarations["tick"].NeedsVoucher() {
		t.Errorf("at level %d, the declarations are %+v", level, declarations)
	}
}

func TestTheRosterDoesNotCollectEndedCommands(t *testing.T) {
	testkit.RealTime(t)
	m := newMachine(t)
	users := newUsers()
	service := m.start(users)
	other := newUsers()
	for range 3 {
		must(t, m.attach(other).Close())
		must(t, m.attach(users).Close())
	}
	// The last command of another build stays for a while. So the service notices it, and afterwards
	// makes its own type current again.
	var counts []int
	for _, p := range rosterOf(t, service).Programs {
		counts = append(counts, len(p.Nodes))
	}
	if !slices.Equal(counts, []int{2, 1}) {
		t.Errorf("the roster is %+v", rosterOf(t, service))
	}
}

// There are no sockets in virtual time, so this test stores what such a command would leave.
func TestTheServiceUndoesTheShorterExpiriesOfABriefCommand(t *testing.T) {
	testkit.Slow(t)
	synctest.Test(t, func(t *testing.T) {
		m := newMachine(t)
		late, early := time.Now().Add(30*day), time.Now().Add(10*day)
		newer := expiringAt(early, 1)
		must(t, m.start(newer).Close())
		service := m.start(expiringAt(late, 0))
		synctest.Sleep(deploy.CheckAfter + time.Minute) // the checks after its own start are over

		put(t, service, newer, user{ID: 1})
		roster := rosterOf(t, service)
		roster.Programs[0].Seen = time.Now()
		roster.Programs = append(roster.Programs, format.Program{
			Executable: "newer", Expires: format.DeclaresExpires, Seen: time.Now(),
			Migrations: []string{fmt.Sprint(format.ExpiresMigration, 1)},
			Nodes:      []string{"attached-ended"},
		})
		must(t, service.Node().Set(t.Context(), layout.Roster(), roster.Encode()))
		if at := expiryOf(t, service, 1); !at.Equal(early) {
			t.Fatalf("the command has written the expiry %v", at)
		}
		synctest.Sleep(9 * time.Minute)
		if at := expiryOf(t, service, 1); !at.Equal(late) {
			t.Errorf("the record expires at %v, want %v", at, late)
		}
	})
}
