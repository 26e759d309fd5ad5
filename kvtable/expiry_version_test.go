//go:build heavy

package kvtable

import (
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/table/deploy"
	"github.com/hessonite/kv/internal/table/format"
	"github.com/hessonite/kv/internal/table/steps"
	"github.com/hessonite/kv/internal/table/trial"
	"github.com/hessonite/kv/internal/testing/testkit"
)

// checkedWithin is how long a test waits for the background check of a build that is alone.
const checkedWithin = deploy.SilenceLimit + deploy.SettleFor + 3*deploy.LookEvery

// retention is a service whose visits all have the time of the test's beginning.
type retention struct {
	service
	began time.Time
}

func withRetention(t *testing.T, f func(retention)) {
	inService(t, func(s service) { f(retention{s, s.group.Node(0).Now().Truncate(time.Second)}) })
}

// try kills the process on a node, and starts an executable of a program there.
func (r retention) try(node int, program, executable string, visits *Table[visit]) error {
	r.group.Kill(node)
	r.group.Restart(node)
	n := r.group.Node(node)
	runAs(n, executable)
	deploy.UpkeepOf(n).ProgramName = program
	return visits.Prepare(r.Context(), n)
}

// keep starts a release of the service, which has no Expires if d is 0.
func (r retention) keep(node, version int, d time.Duration) *Table[visit] {
	r.Helper()
	visits := visitsWith(version, nil)
	if d > 0 {
		visits = visitsWith(version, keepFor(d))
	}
	must(r, r.try(node, "service", fmt.Sprint(version, d), visits))
	return visits
}

func (r retention) insert(visits *Table[visit], ids ...int) {
	r.Helper()
	for _, id := range ids {
		must(r, put(r, r.group.Node(0), visits, visit{ID: id, At: r.began}))
	}
}

// keeps checks how long after the beginning a visit expires, give or take the test's own time.
func (r retention) keeps(id int, want time.Duration) {
	r.Helper()
	var got time.Duration
	if at := storedExpiry(r.T, r.group.Node(0), id); !at.IsZero() {
		got = at.Sub(r.began)
	}
	if got < want || got > want+time.Since(r.began) {
		r.Fatalf("visit %d is kept for %v, want %v", id, got, want)
	}
}

func TestAChangedExpiresNeedsAHigherVersion(t *testing.T) {
	testkit.Slow(t)
	withRetention(t, func(r retention) {
		r.insert(r.keep(1, 0, 30*aDay), 1, 2)
		for name, c := range map[string]struct {
			expires func(visit) time.Time
			says    string
		}{
			"longer":  {keepFor(aYear), "2 of the 2 records read differ, and 0 would have only"},
			"shorter": {keepFor(9 * aDay), `record "!a1#" of table "visits" expires 2000-01-31`},
			"a slip":  {keepFor(time.Minute), "and 2 would have only 24 hours left"},
			"removed": {nil, "Options.Expires never"},
			"a field that the records lack": {func(v visit) time.Time { return v.LastSeen },
				"set Options.ExpiresVersion to 1"},
		} {
			doesNotFit(r.T, r.try(1, "service", name, visitsWith(0, c.expires)), c.says)
		}
		r.keep(1, 0, 30*aDay)
		time.Sleep(checkedWithin)
		r.keeps(1, 30*aDay)

		for version, d := range []time.Duration{aYear, 9 * aDay, 0, 3 * aDay} {
			r.keep(1, version+1, d)
			time.Sleep(time.Second)
			r.keeps(1, d)
		}
		doesNotFit(r.T, r.try(1, "service", "again", visitsWith(4, keepFor(aYear))), "Version to 5")
	})
}

func TestARollbackUndoesASlipBesideABackfill(t *testing.T) {
	testkit.Slow(t)
	for _, before := range []time.Duration{90 * aDay, 0} {
		withRetention(t, func(r retention) {
			r.insert(r.keep(1, 0, before), 1, 2)
			time.Sleep(2 * time.Second)
			slip := visitsWith(1, keepFor(time.Second))
			backfill := NewMigration("page", slip, func(tx *kv.Tx, v visit) error {
				v.Page = "/"
				return slip.Put(tx, v)
			})
			must(r, r.try(1, "service", "slip", slip))
			time.Sleep(5 * time.Second)
			if done, err := backfill.Done(r.group.Node(0).Reader(r.Context())); !done {
				r.Fatalf("the backfill is not done: %v", err)
			}
			r.keeps(1, aDay)

			revert := visitsWith(0, nil)
			if before > 0 {
				revert = visitsWith(0, keepFor(before))
			}
			doesNotFit(r.T, r.try(1, "service", "revert", revert),
				"the old function with the version 2, before 2000-01-02T00:00:0")
			r.keep(1, 0, before)
			time.Sleep(checkedWithin)
			r.keeps(1, before)
		})
	}
}

func TestACanaryShortensNothing(t *testing.T) {
	testkit.Slow(t)
	for _, before := range []time.Duration{aYear, 0} {
		withRetention(t, func(r retention) {
			r.insert(r.keep(1, 0, before), 1)
			time.Sleep(checkedWithin)
			r.insert(r.keep(2, 1, 2*aDay), 2)
			time.Sleep(2 * deploy.SilenceLimit)
			r.keeps(1, before)
			r.keeps(2, 2*aDay)
			r.group.Kill(2)
			time.Sleep(checkedWithin)
			r.keeps(2, before) // the old release has saved what the canary wrote, without a restart

			r.keep(2, 1, 2*aDay)
			r.keep(1, 1, 2*aDay)
			time.Sleep(5 * time.Second)
			r.keeps(1, 2*aDay)
		})
	}
}

// The other build holds up the migration and the repair of keys, but not this.
func TestARollbackLengthensBesideAnotherBuild(t *testing.T) {
	testkit.Slow(t)
	withRetention(t, func(r retention) {
		r.insert(r.keep(1, 1, aYear), 1)
		r.keep(1, 2, time.Hour)
		r.keep(2, 2, time.Hour)
		time.Sleep(5 * time.Second)
		r.keeps(1, aDay)
		r.keep(1, 1, aYear)
		time.Sleep(checkedWithin)
		r.keeps(1, aYear)
	})
}

func TestARollbackSavesRecordsOfAHigherVersion(t *testing.T) {
	testkit.Slow(t)
	withRetention(t, func(r retention) {
		r.insert(r.keep(1, 0, aYear), 1)
		slip := visitsWith(1, keepFor(time.Hour))
		slip.core.Options.Version = 1
		NewMigration("rewrite", slip, slip.Put)
		must(r, r.try(1, "service", "slip", slip))
		time.Sleep(5 * time.Second)
		r.keeps(1, aDay)
		r.keep(1, 0, aYear)
		time.Sleep(checkedWithin)
		r.keeps(1, aYear)
	})
}

// The next build goes on from where the slip has left the migration.
func TestACorrectionWithTheSameVersionSavesWhatASlipHasReached(t *testing.T) {
	testkit.Slow(t)
	bubble(t, func(t *testing.T, n *kv.Node) {
		now, all := n.Now(), make([]visit, 10)
		for i := range all {
			all[i] = visit{ID: i, At: now}
		}
		must(t, visitsWith(0, keepFor(aYear)).Prepare(t.Context(), n))
		must(t, put(t, n, visitsWith(0, keepFor(aYear)), all...))
		var isSlow atomic.Bool
		slip := visitsWith(1, func(v visit) time.Time {
			if isSlow.Load() {
				time.Sleep(time.Second)
			}
			return v.At
		})
		ctx, start := trial.Begin(t.Context(), n)
		must(t, slip.Prepare(ctx, n))
		isSlow.Store(true)
		must(t, start.Accept(ctx))
		for storedExpiry(t, n, 0).After(now.Add(2 * aDay)) {
			time.Sleep(steps.Pause)
		}

		corrected := visitsWith(1, keepFor(90*aDay))
		// The check and the audit come while this holds up the migration for the expiries.
		NewMigration("slow", corrected, func(*kv.Tx, visit) error {
			if time.Since(now) < deploy.CheckAfter+deploy.LookEvery*3 {
				return errors.New("not yet")
			}
			return nil
		})
		must(t, corrected.Prepare(t.Context(), n))
		time.Sleep(2*deploy.CheckAfter + checkedWithin)
		for id := range all {
			expiresAt(t, n, id, now.Add(90*aDay))
		}
	})
}

func TestALongRollbackShortensNothing(t *testing.T) {
	testkit.Slow(t)
	bubble(t, func(t *testing.T, n *kv.Node) {
		now := n.Now()
		short, long := visitsWith(1, keepFor(time.Hour)), visitsWith(2, keepFor(aYear))
		for id, visits := range []*Table[visit]{short, long, short} {
			must(t, visits.Prepare(t.Context(), n))
			must(t, put(t, n, visits, visit{ID: id, At: now}))
			time.Sleep(time.Minute)
		}
		must(t, editVisit(t, n, short, 1, func(v *visit) { v.Page = "/" }))
		time.Sleep(testkit.BySize(time.Hour, time.Hour, 2*aDay))
		expiresAt(t, n, 0, now.Add(aYear))
		expiresAt(t, n, 1, now.Add(aYear))
		is(t, second(short.Get(n.Reader(t.Context()), K(2))), kv.ErrNotFound)
	})
}

func TestTheSecondTryOfAVersionAppliesAgain(t *testing.T) {
	testkit.Slow(t)
	withRetention(t, func(r retention) {
		r.insert(r.keep(1, 0, 0), 1)
		r.keep(1, 1, 30*aDay)
		time.Sleep(5 * time.Second)
		r.insert(r.keep(1, 0, 0), 2)
		time.Sleep(checkedWithin)
		r.keeps(1, 0)
		r.keep(1, 1, 30*aDay)
		time.Sleep(5 * time.Second)
		r.keeps(1, 30*aDay)
		r.keeps(2, 30*aDay)
	})
}

func TestARetentionFromASettingOnlyLengthens(t *testing.T) {
	testkit.Slow(t)
	withRetention(t, func(r retention) {
		visits := visitsWith(0, keepFor(30*aDay))
		must(r, r.try(1, "service", "the same", visits))
		r.insert(visits, 1)
		for _, d := range []time.Duration{aYear, 2 * aDay} {
			time.Sleep(checkedWithin)
			must(r, r.try(1, "service", "the same", visitsWith(0, keepFor(d))))
			time.Sleep(checkedWithin)
			r.keeps(1, aYear)
		}
	})
}

func TestAToolWithoutExpiresOnlyReadsAndDeletes(t *testing.T) {
	testkit.Slow(t)
	withRetention(t, func(r retention) {
		r.insert(r.keep(1, 1, aYear), 1, 2)
		for range 2 { // a new build, and its restart
			tool := visitsWith(0, nil)
			must(r, r.try(2, "tool", "tool", tool))
			n := r.group.Node(2)
			must(r, second(tool.Get(n.Reader(r.Context()), K(1))))
			doesNotFit(r.T, put(r, n, tool, visit{ID: 3}), "lacks Options.Expires")
			is(r, editVisit(r.T, n, tool, 1, func(v *visit) { v.Page = "/" }), ErrSchema)
			must(r, n.Transact(r.Context(), func(tx *kv.Tx) error { return tool.Delete(tx, K(2)) }))
			must(r, second(tool.Check(r.Context(), n)))
			r.keeps(1, aYear)
		}
		r.keep(1, 2, 30*aDay) // the tool still runs
		time.Sleep(5 * time.Second)
		r.keeps(1, 30*aDay)
	})
}

func TestAProgramFromBeforeExpiresClearsOnlyWhatItChanges(t *testing.T) {
	testkit.Slow(t)
	withRetention(t, func(r retention) {
		must(r, r.try(2, "worker", "worker", visitsWith(0, nil)))
		r.insert(r.keep(1, 1, aYear), 1, 2)
		worker := visitsWith(0, nil)
		must(r, r.try(2, "worker", "worker", worker))
		n := r.group.Node(2)
		must(r, editVisit(r.T, n, worker, 1, func(v *visit) { v.Page = "/" }))
		must(r, editVisit(r.T, n, worker, 2, func(*visit) {}))
		must(r, second(worker.Check(r.Context(), n)))
		r.keeps(1, 0)
		r.keeps(2, aYear)
	})
}

// v0.8 has no history of expiries, and only a hash of its function in the roster.
func TestAToolStartsBesideAServiceOfV08(t *testing.T) {
	testkit.Slow(t)
	withRetention(t, func(r retention) {
		visits, n := r.keep(1, 0, aYear), r.group.Node(0)
		r.insert(visits, 1)
		r.group.Kill(1)
		must(r, n.Delete(r.Context(), visits.core.Keys.Accepted()))
		doesNotFit(r.T, r.try(2, "tool", "tool", visitsWith(0, nil)), "Options.Expires never")

		v08 := format.Roster{Programs: []format.Program{{Executable: "v0.8", Expires: "0123456789abcdef",
			Nodes: []string{"other"}}}}
		must(r, n.Set(r.Context(), visits.core.Keys.Roster(), v08.Encode()))
		tool := visitsWith(0, nil)
		must(r, r.try(2, "tool", "tool", tool))
		is(r, put(r, n, tool, visit{ID: 2}), ErrSchema)
		r.keep(1, 0, aYear)
		r.keeps(1, aYear)
	})
}

func TestAVersionGivesNoExpiryToARecordThatIsReferredTo(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		old, users := visitsWith(0, nil), New("users", userID)
		Refer(users, "visit", old, func(u user) Key { return K(u.Age) }, Restrict)
		must(t, old.Prepare(t.Context(), n))
		must(t, users.Prepare(t.Context(), n))
		must(t, put(t, n, old, visit{ID: 1, At: n.Now()}))
		must(t, put(t, n, users, user{ID: "ann", Age: 1}))
		must(t, visitsWith(1, keepFor(aYear)).Prepare(t.Context(), n))
		time.Sleep(5 * time.Second)
		expiresAt(t, n, 1, time.Time{})
	})
}
