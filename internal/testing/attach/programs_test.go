//go:build heavy && linux

package attach

import (
	"context"
	"fmt"
	"slices"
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
