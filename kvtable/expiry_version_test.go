//go:build heavy

package kvtable

import (
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/table/deploy"
	"github.com/hessonite/kv/internal/table/steps"
	"github.com/hessonite/kv/internal/table/trial"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvtest"
)

// checkedWithin is how long a test waits for the background check of a build that is alone.
const checkedWithin = deploy.SilenceLimit + deploy.SettleFor + 3*deploy.LookEvery

// savedWithin is how long a test waits for the check of a build that a higher rank has preceded.
const savedWithin = deploy.SilenceLimit + deploy.OutrankedFor + 3*deploy.LookEvery

// retention is a service whose visits all have the time of the test's beginning.
type retention struct {
	service
	began time.Time
	log   *migrationLog
}

func withRetention(t *testing.T, f func(retention), opts ...kvtest.Option) {
	var log migrationLog
	inService(t, func(s service) {
		f(retention{s, s.group.Node(0).Now().Truncate(time.Second), &log})
	}, append(opts, log.option())...)
}

// says checks that the status has some texts.
func (r retention) says(texts ...string) {
	r.Helper()
	hasTexts(r.T, migrationTexts(r.T, r.group.Node(1)), texts...)
}

// isSilentAbout checks that the status lacks a text.
func (r retention) isSilentAbout(text string) {
	r.Helper()
	if status := migrationTexts(r.T, r.group.Node(1)); strings.Contains(status, text) {
		r.Fatalf("the status has %q:\n%s", text, status)
	}
}

// try kills the process on a node, and starts an executable there.
func (r retention) try(node int, executable string, visits *Table[visit]) error {
	r.group.Kill(node)
	r.group.Restart(node)
	n := r.group.Node(node)
	runAs(n, executable)
	return visits.Prepare(r.Context(), n)
}

// keep starts a release of the service, which has no Expires if d is 0.
func (r retention) keep(node, version int, d time.Duration) *Table[visit] {
	r.Helper()
	visits := visitsWith(version, nil)
	if d > 0 {
		visits = visitsWith(version, keepFor(d))
	}
	must(r, r.try(node, fmt.Sprint(version, d), visits))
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

func TestAtOneVersionALongerTimeReachesRecordsAndAShorterOneWarns(t *testing.T) {
	testkit.Slow(t)
	withRetention(t, func(r retention) {
		r.insert(r.keep(1, 0, 30*aDay), 1, 2)
		r.keep(1, 0, time.Minute) // a slip
		hasTexts(r.T, r.log.String(), "set Options.ExpiresVersion to 1", "expires 2000-01-31",
			"2 of the 2 records read differ, and 2 would have only 24 hours left")
		time.Sleep(checkedWithin)
		r.keeps(1, 30*aDay)
		r.says("table_expiries", "keeps 2 records more than a day longer", "Doing nothing is safe")

		r.keep(1, 0, aYear)
		time.Sleep(checkedWithin)
		r.keeps(1, aYear)
		r.isSilentAbout("table_expiries")

		r.keep(1, 0, 9*aDay)
		must(r, r.try(1, "an unrelated release", visitsWith(0, keepFor(9*aDay))))
		time.Sleep(checkedWithin)
		r.says("table_expiries")
		r.keep(1, 1, 9*aDay) // as the warning and the status say
		time.Sleep(checkedWithin)
		r.keeps(1, 9*aDay)
		r.keeps(2, 9*aDay)
		r.isSilentAbout("table_expiries")
	})
}

func TestAHigherVersionAppliesAnyChange(t *testing.T) {
	testkit.Slow(t)
	withRetention(t, func(r retention) {
		r.insert(r.keep(1, 0, 30*aDay), 1)
		for version, d := range []time.Duration{aYear, 9 * aDay, 0, 3 * aDay} {
			r.keep(1, version+1, d)
			time.Sleep(time.Second)
			r.keeps(1, d)
			r.says(fmt.Sprintf("Expires.%d of the table visits is done", version+1))
		}
	})
}

func TestAddingExpiresNeedsAHigherVersion(t *testing.T) {
	testkit.Slow(t)
	withRetention(t, func(r retention) {
		r.insert(r.keep(1, 0, 0), 1)
		doesNotFit(r.T, r.try(1, "adds", visitsWith(0, keepFor(aYear))),
			`the stored record "!a1#" would get an expiry; set Options.ExpiresVersion to 1`)
		r.insert(r.keep(1, 0, 0), 2) // the release before is as it was
		r.keep(1, 1, aYear)
		time.Sleep(time.Second)
		r.keeps(1, aYear)
		r.keeps(2, aYear)
	})
}

func TestARollbackLeavesWhatExpiresHasWrittenAtTheSameVersion(t *testing.T) {
	testkit.Slow(t)
	withRetention(t, func(r retention) {
		r.keep(1, 0, 0)
		r.insert(r.keep(1, 0, aYear), 1) // the table is empty
		r.insert(r.keep(1, 0, 0), 2)
		hasTexts(r.T, r.log.String(), "to save those records, set Options.ExpiresVersion to 1")
		time.Sleep(savedWithin)
		r.keeps(1, aYear)
		r.keep(1, 1, 0)
		time.Sleep(time.Second)
		r.keeps(1, 0)
		r.keeps(2, 0)
	})
}

func TestRemovingExpiresNeedsAHigherVersionToWrite(t *testing.T) {
	testkit.Slow(t)
	withRetention(t, func(r retention) {
		r.insert(r.keep(1, 2, aYear), 1)
		removes := r.keep(1, 2, 0)
		doesNotFit(r.T, put(r, r.group.Node(1), removes, visit{ID: 2}), "set Options.ExpiresVersion to 3")
		r.insert(r.keep(1, 3, 0), 2)
		time.Sleep(time.Second)
		r.keeps(1, 0)
	})
}

func TestATokenThatLacksANewFieldStillExpires(t *testing.T) {
	testkit.Slow(t)
	type token struct {
		visit
		Until time.Time
	}
	tokensWith := func(version int) *Table[token] {
		tokens := New("visits", func(v token) Key { return K(v.ID) },
			Options[token]{ExpiresVersion: version, Expires: func(v token) time.Time { return v.Until }})
		tokens.Unique("number", func(v token) Key { return K(v.ID) })
		return tokens
	}
	withRetention(t, func(r retention) {
		r.insert(r.keep(1, 0, aYear), 1)
		restart := func(version int) {
			r.group.Kill(1)
			r.group.Restart(1)
			must(r, tokensWith(version).Prepare(r.Context(), r.group.Node(1)))
			time.Sleep(checkedWithin)
		}
		restart(0)
		r.keeps(1, aYear)
		r.says("table_expiries", "lets 1 record expire", "deploy a higher Options.ExpiresVersion")
		restart(1)
		r.keeps(1, 0)
		r.isSilentAbout("table_expiries")
	})
}

func TestABranchWithAHigherVersionLocksNobodyOut(t *testing.T) {
	testkit.Slow(t)
	withRetention(t, func(r retention) {
		r.keep(1, 0, 90*aDay)
		r.keep(1, 1, 30*aDay)
		main := visitsWith(0, keepFor(90*aDay))
		must(r, r.try(1, "main, a commit later", main))
		r.insert(main, 1)
		r.keeps(1, 90*aDay)
	})
}

func TestAnOutdatedToolUndoesNothingAndRefusesNobody(t *testing.T) {
	testkit.Slow(t)
	withRetention(t, func(r retention) {
		r.insert(r.keep(1, 0, 90*aDay), 1)
		r.keep(1, 1, 30*aDay)
		time.Sleep(time.Second)
		for _, id := range []int{2, 3} { // two nights
			tool := r.keep(2, 0, 90*aDay)
			r.insert(tool, id)
			time.Sleep(savedWithin)
			must(r, second(tool.Check(r.Context(), r.group.Node(2))))
			r.keeps(1, 30*aDay)
			r.keeps(id, 90*aDay)
			r.says("Expires.1 of the table visits waits while a program without " +
				"Options.ExpiresVersion 1 runs on n3")
			r.group.Kill(2)
			time.Sleep(checkedWithin)
			r.keeps(id, 30*aDay)
		}
		must(r, r.try(1, "monday", visitsWith(1, keepFor(30*aDay))))
	})
}

// Such a tool has the very declaration of the release before Expires.
func TestTheStatusNamesAToolThatRunsAloneAndRemovesExpiries(t *testing.T) {
	testkit.Slow(t)
	withRetention(t, func(r retention) {
		r.insert(r.keep(1, 0, 0), 1)
		r.keep(1, 1, aYear)
		time.Sleep(time.Second)
		r.keep(1, 0, 0)
		time.Sleep(deploy.OutrankedFor - time.Second)
		r.keeps(1, aYear)
		time.Sleep(3 * deploy.LookEvery)
		r.keeps(1, 0)
		r.keep(1, 1, aYear)
		r.keep(2, 1, aYear) // the tool, as the status wants it
		time.Sleep(time.Second)
		r.says("table_lengthened", "on n2 has lengthened or removed the expiries of 1 record")
		r.keeps(1, aYear)
	})
}

func TestAWriteOfALowerVersionBehindThePassMakesItRunAgain(t *testing.T) {
	testkit.Slow(t)
	bubble(t, func(t *testing.T, n *kv.Node) {
		old, now := visitsWith(0, keepFor(aYear)), n.Now()
		must(t, old.Prepare(t.Context(), n))
		all := make([]visit, 2*steps.Size)
		for i := range all {
			all[i] = visit{ID: i + 1, At: now}
		}
		must(t, put(t, n, old, all...))
		var isSlow atomic.Bool
		visits := visitsWith(1, func(v visit) time.Time {
			if v.ID == len(all) && isSlow.CompareAndSwap(true, false) {
				time.Sleep(time.Second)
			}
			return v.At.Add(30 * aDay)
		})
		ctx, start := trial.Begin(t.Context(), n)
		must(t, visits.Prepare(ctx, n))
		isSlow.Store(true)
		must(t, start.Accept(ctx))
		time.Sleep(time.Second / 2)
		expiresAt(t, n, 1, now.Add(30*aDay))
		must(t, put(t, n, old, visit{ID: 0, At: now})) // a process that is in no roster
		time.Sleep(2 * deploy.LookEvery)
		expiresAt(t, n, 0, now.Add(30*aDay))
	})
}

func TestManyTablesWithExpiresStartTogether(t *testing.T) {
	testkit.Slow(t)
	bubble(t, func(t *testing.T, n *kv.Node) {
		ctx, start := trial.Begin(t.Context(), n)
		id := func(v visit) Key { return K(v.ID) }
		const count = 40 // the copies of their schemas do not fit into one transaction
		for i := range count {
			must(t, New(fmt.Sprint("t", i), id, Options[visit]{Expires: keepFor(aDay)}).Prepare(ctx, n))
		}
		must(t, start.Accept(ctx))
		doesNotFit(t, put(t, n, New(fmt.Sprint("t", count-1), id), visit{ID: 1}), "only read")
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
			must(r, r.try(1, "slip", slip))
			time.Sleep(5 * time.Second)
			if done, err := backfill.Done(r.group.Node(0).Reader(r.Context())); !done {
				r.Fatalf("the backfill is not done: %v", err)
			}
			r.keeps(1, aDay)

			revert := visitsWith(0, nil)
			if before > 0 {
				revert = visitsWith(0, keepFor(before))
			}
			must(r, r.try(1, "revert", revert)) // a new build does as well as the old one
			time.Sleep(savedWithin)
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
			time.Sleep(savedWithin)
			r.keeps(2, before) // the old release has saved what the canary wrote, without a restart

			r.keep(2, 1, 2*aDay)
			r.keep(1, 1, 2*aDay)
			time.Sleep(5 * time.Second)
			r.keeps(1, 2*aDay)
		})
	}
}

func TestARollbackLengthensOnceTheHigherVersionHasEnded(t *testing.T) {
	testkit.Slow(t)
	withRetention(t, func(r retention) {
		r.insert(r.keep(1, 1, aYear), 1)
		r.keep(1, 2, time.Hour)
		r.keep(2, 2, time.Hour)
		time.Sleep(5 * time.Second)
		r.keeps(1, aDay)
		r.keep(1, 1, aYear)
		hasTexts(r.T, r.log.String(), "counts as a rollback")
		time.Sleep(savedWithin)
		r.keeps(1, aDay)
		must(r, r.try(2, "a worker", visitsWith(1, keepFor(aYear))))
		time.Sleep(savedWithin)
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
		must(r, r.try(1, "slip", slip))
		time.Sleep(5 * time.Second)
		r.keeps(1, aDay)
		r.keep(1, 0, aYear)
		time.Sleep(savedWithin)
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
		time.Sleep(savedWithin)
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
		must(r, r.try(1, "the same", visits))
		r.insert(visits, 1)
		for _, d := range []time.Duration{aYear, 2 * aDay} {
			time.Sleep(checkedWithin)
			must(r, r.try(1, "the same", visitsWith(0, keepFor(d))))
			time.Sleep(checkedWithin)
			r.keeps(1, aYear)
		}
	})
}

func TestALongerSettingReachesARecordThatTheSampleMisses(t *testing.T) {
	testkit.Slow(t)
	bubble(t, func(t *testing.T, n *kv.Node) {
		now, all := n.Now(), make([]visit, 3*deploy.KnownSample)
		for i := range all {
			all[i] = visit{ID: i, At: now}
		}
		rare := len(all) / 2
		restart := func(setting time.Duration) *Table[visit] {
			visits := visitsWith(0, func(v visit) time.Time {
				if v.ID == rare {
					return v.At.Add(setting)
				}
				return v.At.Add(aYear)
			})
			runAs(n, "the same")
			must(t, visits.Prepare(t.Context(), n))
			return visits
		}
		must(t, put(t, n, restart(9*aDay), all...))
		time.Sleep(deploy.CheckAfter + checkedWithin) // the audit has run too
		restart(30 * aDay)
		time.Sleep(deploy.RestartCheckEvery)
		expiresAt(t, n, rare, now.Add(30*aDay))
	})
}

func TestAToolWithoutExpiresOnlyReadsAndDeletes(t *testing.T) {
	testkit.Slow(t)
	withRetention(t, func(r retention) {
		r.insert(r.keep(1, 1, aYear), 1, 2)
		for range 2 { // a new build, and its restart
			tool := visitsWith(0, nil)
			must(r, r.try(2, "tool", tool))
			n := r.group.Node(2)
			must(r, second(tool.Get(n.Reader(r.Context()), K(1))))
			doesNotFit(r.T, put(r, n, tool, visit{ID: 3}), "can only read and delete")
			is(r, editVisit(r.T, n, tool, 1, func(v *visit) { v.Page = "/" }), ErrSchema)
			must(r, n.Transact(r.Context(), func(tx *kv.Tx) error { return tool.Delete(tx, K(2)) }))
			must(r, second(tool.Check(r.Context(), n)))
			r.keeps(1, aYear)
		}
		r.keep(1, 2, 30*aDay) // the tool still runs
		time.Sleep(5 * time.Second)
		r.keeps(1, 30*aDay)
		r.insert(r.keep(2, 2, 30*aDay), 3) // the tool, as its error wants it
		r.keeps(3, 30*aDay)
	})
}

func TestAProgramFromBeforeExpiresClearsOnlyWhatItChanges(t *testing.T) {
	testkit.Slow(t)
	withRetention(t, func(r retention) {
		must(r, r.try(2, "worker", visitsWith(0, nil)))
		r.insert(r.keep(1, 1, aYear), 1, 2)
		worker := visitsWith(0, nil)
		must(r, r.try(2, "worker", worker))
		n := r.group.Node(2)
		must(r, editVisit(r.T, n, worker, 1, func(v *visit) { v.Page = "/" }))
		must(r, editVisit(r.T, n, worker, 2, func(*visit) {}))
		must(r, second(worker.Check(r.Context(), n)))
		r.keeps(1, 0)
		r.keeps(2, aYear)
	})
}

func TestAVersionGivesNoExpiryToARecordThatIsReferredTo(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		old, users, now := visitsWith(0, nil), New("users", userID), n.Now()
		Refer(users, "visit", old, func(u user) Key { return K(u.Age) }, Restrict)
		must(t, old.Prepare(t.Context(), n))
		must(t, users.Prepare(t.Context(), n))
		must(t, put(t, n, old, visit{ID: 1, At: now}))
		must(t, put(t, n, users, user{ID: "ann", Age: 1}))
		must(t, visitsWith(1, keepFor(aYear)).Prepare(t.Context(), n))
		time.Sleep(5 * time.Second)
		expiresAt(t, n, 1, time.Time{})
		hasTexts(t, migrationTexts(t, n), "migration_fails", "Expires.1", "at a record")

		must(t, n.Transact(t.Context(), func(tx *kv.Tx) error { return users.Delete(tx, K("ann")) }))
		time.Sleep(time.Minute)
		expiresAt(t, n, 1, now.Add(aYear))
	})
}
