//go:build heavy

package kvtable

import (
	"strings"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/table/deploy"
	"github.com/hessonite/kv/internal/testing/testkit"
)

func TestARollbackUndoesASlipInTheFieldThatABackfillSets(t *testing.T) {
	testkit.Slow(t)
	for _, before := range []time.Duration{0, 90 * aDay} {
		withRetention(t, func(r retention) {
			r.insert(r.keep(1, 0, before), 1)
			slip := visitsWith(1, func(v visit) time.Time { return v.LastSeen })
			NewMigration("last-seen", slip, func(tx *kv.Tx, v visit) error {
				v.LastSeen = v.At.Add(-aYear)
				return slip.Put(tx, v)
			})
			must(r, r.try(1, "slip", slip))
			time.Sleep(5 * time.Second)
			r.keeps(1, aDay)

			r.keep(1, 0, before)
			time.Sleep(savedWithin)
			r.keeps(1, before)
		})
	}
}

func TestOnlyTheWritesOfAMigrationGetTheGrace(t *testing.T) {
	testkit.Slow(t)
	bubble(t, func(t *testing.T, n *kv.Node) {
		now := n.Now()
		old, visits := visitsWith(0, keepFor(time.Hour)), visitsWith(0, keepFor(time.Hour))
		must(t, old.Prepare(t.Context(), n))
		must(t, put(t, n, old, visit{ID: 1, At: now}, visit{ID: 2, At: now.Add(aYear)}))
		NewMigration("earlier", visits, func(tx *kv.Tx, v visit) error {
			v.At = now.Add(-aYear)
			if v.ID == 2 {
				v.At = now.Add(9 * aDay)
			}
			return visits.Put(tx, v)
		})
		must(t, visits.Prepare(t.Context(), n))
		time.Sleep(5 * time.Second)
		expiresAt(t, n, 1, now.Add(time.Hour)) // the grace lengthens nothing
		expiresAt(t, n, 2, now.Add(9*aDay+time.Hour))

		must(t, editVisit(t, n, visits, 2, func(v *visit) { v.At = now }))
		expiresAt(t, n, 2, now.Add(time.Hour))
	})
}

func TestAVersionThatIsAppliedShortensNothingForAnotherFunction(t *testing.T) {
	testkit.Slow(t)
	withRetention(t, func(r retention) {
		r.insert(r.keep(1, 0, aYear), 1)
		r.keep(1, 1, 90*aDay)
		r.insert(r.keep(2, 0, aYear), 2) // a host comes back with the old release
		r.group.Kill(2)
		time.Sleep(checkedWithin)
		r.keep(1, 1, time.Hour)
		hasTexts(r.T, r.log.String(), "set Options.ExpiresVersion to 2")
		time.Sleep(checkedWithin)
		r.keeps(1, 90*aDay)
		r.keeps(2, 90*aDay)
	})
}

func TestALookThatKeepsFailingIsLoggedOnce(t *testing.T) {
	testkit.Slow(t)
	var log migrationLog
	inService(t, func(s service) {
		n, visits := s.group.Node(0), visitsWith(0, nil)
		must(s, visits.Prepare(s.Context(), n))
		keys := visits.core.Keys
		must(s, n.Set(s.Context(), keys.SchemaBeside(keys.Roster()), []byte("garbled")))
		time.Sleep(4 * deploy.LookEvery)
		if count := strings.Count(log.String(), "cannot report that it runs"); count != 1 {
			s.Fatalf("got %d such lines in\n%s", count, log.String())
		}
	}, log.option())
}
