package kvtable

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/testing/testsize"
)

const aDay, aYear = 24 * time.Hour, 365 * 24 * time.Hour

// retention is a service whose users expire some time after the test's beginning.
type retention struct {
	service
	began time.Time
	runs  int
}

func withRetention(t *testing.T, f func(*retention)) {
	inService(t, func(s service) {
		f(&retention{service: s, began: s.group.Node(0).Now().Truncate(time.Second)})
	})
}

// keep deploys a new executable that keeps records for some time: 0 is a function that returns the
// zero time, and -1 no function.
func (r *retention) keep(node int, d time.Duration) *Table[user] {
	var o Options[user]
	if d >= 0 {
		o.Expires = func(user) (end time.Time) {
			if d > 0 {
				end = r.began.Add(d)
			}
			return end
		}
	}
	return r.deployWith(node, o)
}

func (r *retention) deployWith(node int, o Options[user]) *Table[user] {
	r.Helper()
	r.group.Kill(node)
	r.group.Restart(node)
	r.runs++
	runAs(r.group.Node(node), fmt.Sprint("build ", r.runs))
	users := New("users", userID, o)
	users.Unique("email", email)
	must(r, users.Prepare(r.Context(), r.group.Node(node)))
	return users
}

func (r *retention) fill(users *Table[user]) {
	must(r, put(r, r.group.Node(0), users, manyUsers(3)...))
}

// expiresAfter lets two looks pass, and checks for how long records and entries are kept.
func (r *retention) expiresAfter(want time.Duration) {
	r.Helper()
	time.Sleep(2 * lookEvery)
	l := New("users", userID).core.keys
	for _, key := range [][]byte{l.Record("u00001#"), l.Entry("email", "1@x#", "u00001#"),
		l.Claim("email", "1@x#")} {
		it, err := r.group.Node(0).Reader(r.Context(), kv.Linearizable()).Lookup(key)
		must(r, err)
		var got time.Duration
		if !it.ExpiresAt.IsZero() {
			got = it.ExpiresAt.Sub(r.began)
		}
		if got < want || got > want+5*time.Minute {
			r.Fatalf("%s is kept for %v, want %v", key, got, want)
		}
	}
}

func TestALongerExpiresReachesRecordsAndARollbackLeavesThem(t *testing.T) {
	testsize.Slow(t)
	withRetention(t, func(r *retention) {
		r.fill(r.keep(1, time.Hour))
		r.keep(1, aYear)
		r.expiresAfter(aYear)
		users := r.keep(1, time.Hour)
		time.Sleep(checkAfter + time.Minute)
		_, err := users.Check(r.Context(), r.group.Node(1))
		must(r, err)
		r.expiresAfter(aYear)
		r.keep(1, 0)
		r.expiresAfter(0)
	})
}

func TestRecordsOutlastALongRollback(t *testing.T) {
	testsize.Slow(t)
	bubble(t, func(t *testing.T, n *kv.Node) {
		began := n.Now()
		var users *Table[user]
		for i, keep := range []time.Duration{time.Hour, aYear, time.Hour} {
			users = New("users", userID,
				Options[user]{Expires: func(user) time.Time { return began.Add(keep) }})
			must(t, users.Prepare(t.Context(), n))
			must(t, put(t, n, users, user{ID: fmt.Sprint(i)}))
			time.Sleep(time.Minute)
		}
		time.Sleep(testsize.Pick(time.Hour, time.Hour, 2*aDay))
		lists(t, n, users, Query{}, "0", "1")
	})
}

func TestAShorterExpiresLeavesADayToUndoIt(t *testing.T) {
	testsize.Slow(t)
	withRetention(t, func(r *retention) {
		r.fill(r.keep(1, aYear))
		r.keep(1, 30*aDay)
		r.expiresAfter(30 * aDay)
		r.keep(1, time.Second) // a slip
		r.expiresAfter(aDay)
		r.keep(1, 30*aDay)
		r.expiresAfter(30 * aDay)
	})
}

func TestAnAddedExpiresReachesRecordsAndAToolLeavesThem(t *testing.T) {
	testsize.Slow(t)
	withRetention(t, func(r *retention) {
		r.fill(r.keep(1, -1))
		r.keep(1, aYear)
		r.expiresAfter(aYear)
		tool := r.keep(2, -1)
		r.fill(tool)
		_, err := tool.Check(r.Context(), r.group.Node(2))
		must(r, err)
		r.expiresAfter(aYear)
	})
}

func TestTheFirstExpiresOfATableShortensNothing(t *testing.T) {
	testsize.Slow(t)
	withRetention(t, func(r *retention) {
		users := r.keep(1, aYear)
		r.fill(users)
		must(r, r.group.Node(0).Delete(r.Context(), users.core.keys.Accepted())) // as under v0.7
		r.keep(1, time.Hour)
		r.expiresAfter(aYear)
	})
}

func TestACanaryShortensNothing(t *testing.T) {
	testsize.Slow(t)
	withRetention(t, func(r *retention) {
		r.fill(r.keep(1, aYear))
		canary := r.keep(2, 2*aDay)
		time.Sleep(2 * silenceLimit)
		r.expiresAfter(aYear)

		r.fill(canary)
		r.group.Kill(2)
		time.Sleep(silenceLimit + lookEvery)
		r.expiresAfter(aYear) // the old release has lengthened what the canary wrote

		r.keep(2, 3*aDay)
		r.expiresAfter(aYear)
		r.keep(1, 3*aDay) // the update is complete
		r.expiresAfter(3 * aDay)
	})
}

// A rewind brings records back with the expiries of their time, and then asks for a check.
func TestTheCheckAfterARewindLengthens(t *testing.T) {
	testsize.Slow(t)
	withRetention(t, func(r *retention) {
		old := r.keep(1, time.Hour)
		users := r.keep(1, aYear)
		time.Sleep(2 * lookEvery)
		r.fill(old)
		if failure := answerTo(r.T, r.group.Node(0), users); failure != "" {
			r.Fatal(failure)
		}
		r.expiresAfter(aYear)

		r.fill(old)
		if report, err := users.Check(r.Context(), r.group.Node(1)); report.Expiries != 3 {
			r.Errorf("got %+v, %v; want three expiries", report, err)
		}
		r.fill(old) // as by a function that differs only for real values
		time.Sleep(checkAfter + time.Minute)
		r.expiresAfter(aYear)
	})
}

func TestAnExpiresThatReadsTheClockChangesNoRecord(t *testing.T) {
	testsize.Slow(t)
	withRetention(t, func(r *retention) {
		r.fill(r.keep(1, 2*aDay))
		for _, d := range []time.Duration{aYear, time.Minute} {
			users := r.deployWith(1,
				Options[user]{Expires: func(user) time.Time { return time.Now().Add(d) }})
			_, err := users.Check(r.Context(), r.group.Node(1))
			must(r, err)
			r.expiresAfter(2 * aDay)
		}
	})
}

func TestNothingIsShortenedBesideV07(t *testing.T) {
	all := notes{roster: roster{Shortens: "f", Programs: []rosterEntry{{Expires: "f"}}}}
	if !all.mayShorten("f") {
		t.Error("a new function that runs alone may not shorten")
	}
	if all.besideV07 = true; all.mayShorten("f") {
		t.Error("it may shorten while hosts may run that the roster lacks")
	}
}

func TestEmptiedCountersGoWithinADay(t *testing.T) {
	testsize.Slow(t)
	bubble(t, func(t *testing.T, n *kv.Node) {
		ctx, users := t.Context(), New("users", userID)
		users.Sum("ages", agesOfTenant)
		must(t, errors.Join(users.Prepare(ctx, n), put(t, n, users, manyUsers(2)...)))
		time.Sleep(checkAfter + time.Minute)
		must(t, n.Transact(ctx, func(tx *kv.Tx) error { return users.Delete(tx, K("u00000")) }))
		must(t, users.core.editNotes(ctx, n, func(_ *kv.Tx, all *notes) { // it spares the wait
			all.roster.Tidied = all.roster.Tidied.Add(-tidyEvery)
		}))
		time.Sleep(2 * lookEvery)
		if got := countKeys(t, n, "kvtable/users/c/"); got != 2 {
			t.Errorf("got %d counters, want those of the record that is left", got)
		}
	})
}
