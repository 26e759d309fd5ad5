//go:build heavy

package migrations

import (
	"encoding/base64"
	"fmt"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/table/deploy"
	"github.com/hessonite/kv/internal/table/format"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvtable"
)

// These tests store the keys that v0.9 would have left. Package compat opens its real stores.

const levelOfV09 = 11

func (s *shop) set(key []byte, value string) {
	s.Helper()
	must(s, s.n.Set(s.Context(), key, []byte(value)))
}

// startV09 rewrites the accepted declarations as a start of v0.9 does that requires some names.
func (s *shop) startV09(requires ...string) {
	s.Helper()
	value, err := s.n.Get(s.Context(), layout.Accepted())
	must(s, err)
	a, err := format.DecodeAccepted(value)
	must(s, err)
	a.KnowsMarkers = false
	a.Required = map[string]time.Time{}
	for _, name := range requires {
		a.Required[name] = time.Now()
	}
	s.set(layout.Accepted(), string(a.Encode()))
}

func (s *shop) raiseLevel() {
	s.Helper()
	_, err := s.group.Coordinator.Propose(s.Context(), cluster.SetLevel{Level: cluster.MaxLevel})
	must(s, err)
	time.Sleep(deploy.LookEvery + 3*time.Second)
}

// halfDone returns the list of a pass that has met Ann, and ends with Bob.
func halfDone(more string) string {
	encode := base64.StdEncoding.EncodeToString
	return fmt.Sprintf(`[{"name":"bonus","after":%q,"last":%q,"records":1%s}]`,
		encode([]byte("ann#")), encode([]byte("bob#")), more)
}

func TestNoMigrationBeginsUntilTheLevelHasRisen(t *testing.T) {
	testkit.Slow(t)
	inCluster(t, levelOfV09, func(s *shop) {
		bonus := plain().withBonus()
		s.deploy(bonus)
		time.Sleep(time.Minute)
		s.holds(bonus.Table, "[{ann Elm 0} {bob Oak 0}]")
		s.says(s.status(), "State:waiting WaitsFor:level", "migration_held", "kvctl level max")
		s.says(s.logged(), "waits for the feature level")
		s.raiseLevel()
		s.holds(bonus.Table, "[{ann Elm 10} {bob Oak 10}]")
	})
}

func TestBelowTheLevelAPassGoesOnAndARollbackOutdatesIt(t *testing.T) {
	testkit.Slow(t)
	inCluster(t, levelOfV09, func(s *shop) {
		s.save(client{"ann", "Elm", 10})
		s.set(layout.BegunMigrations(), halfDone(""))
		bonus := plain().withBonus()
		s.deploy(bonus)
		s.isDone(bonus, true)

		s.deploy(plain())
		must(s, s.write(func(tx *kv.Tx) error { // v0.9 drops the hash
			return layout.EditSchema(tx, func(schema *format.Schema) { schema.Tracked = "" })
		}))
		s.save(client{ID: "cy"})
		s.hasMarkers(0)
		if m := s.stored().Named("bonus"); !m.Outdated {
			s.Fatalf("v0.9 would read %+v", m)
		}
		s.deploy(bonus)
		s.says(s.status(), "WaitsFor:level")
		s.raiseLevel()
		s.says(s.status(), "WaitsFor:decision", "Undecided:3")
		must(s, s.kvctl(admin.AcceptMigration, "bonus"))
		s.deploy(requiring("bonus"))
		s.holds(bonus.Table, "[{ann Elm 10} {bob Oak 10} {cy  0}]")
	})
}

func TestAnOutdatedPassMarksWhatItWillNotMeet(t *testing.T) {
	alone(t, func(s *shop) {
		s.save(client{"ann", "Elm", 10}, client{ID: "cy"})
		s.set(layout.BegunMigrations(), halfDone(`,"outdated":true,"outdatedBy":"f00"`))
		s.fails(s.kvctl(admin.RepeatMigration, "bonus"), "not marked yet", "run a release that declares")
		bonus := plain().withBonus()
		s.deploy(bonus)
		s.holds(bonus.Table, "[{ann Elm 10} {bob Oak 10} {cy  0}]")
		s.says(s.status(), "WaitsFor:decision", "Undecided:2")
		must(s, s.kvctl(admin.RepeatMigration, "bonus"))
		s.holds(bonus.Table, "[{ann Elm 20} {bob Oak 10} {cy  10}]")
		s.isDone(bonus, true)
	})
}

func TestAnOutdatedMigrationThatWasRequiredNeverRunsAgain(t *testing.T) {
	alone(t, func(s *shop) {
		must(s, s.saveAs(release{Table: addresses}, client{ID: "ann", Street: "Elm"}))
		s.save(client{ID: "ann"}) // the street has been cleared
		s.set(layout.DoneMigrations(), `[{"name":"copy","outdated":true,"outdatedBy":"f00"}]`)
		s.startV09("copy")
		second := plain().withCopy(kvtable.Repeatable())
		s.deploy(second)
		s.isDone(second, true)
		third := requiring("copy").withClear()
		s.deploy(third)
		time.Sleep(time.Minute)
		s.isDone(third, false)
		s.hasMarkers(0)
		s.says(s.status(), "migration_outdated", "a rollback's writes were not migrated",
			"kvctl migration accept clients copy", "waits for the migration copy")
		s.fails(s.kvctl(admin.RepeatMigration, "copy"), "could erase data", "kvctl migration accept")
		must(s, s.kvctl(admin.AcceptMigration, "copy"))
		s.isDone(third, true)
		s.holds(addresses, "[{ann Elm 0}]")
	})
}

// The second service lacks a name that v0.9, or this release below the level, has required.
func TestRunningProgramsCanRestartThroughTheUpgrade(t *testing.T) {
	testkit.Slow(t)
	for _, requiredByV09 := range [][]string{{"copy"}, nil} {
		inCluster(t, levelOfV09, func(s *shop) {
			s.set(layout.DoneMigrations(), `[{"name":"copy"},{"name":"dropped"}]`)
			s.startV09(requiredByV09...)
			restartBoth := func() {
				s.deploy(requiring("copy"))
				second := plain()
				n, err := s.beside(1, second)
				must(s, err)
				must(s, n.Transact(s.Context(), func(tx *kv.Tx) error {
					return second.Put(tx, client{ID: time.Now().String()})
				}))
			}
			restartBoth()
			s.raiseLevel()
			restartBoth()
			restartBoth()
			s.hasMarkers(0)
			if all := s.stored(); !all.IsDone("copy") || !all.IsDone("dropped") {
				s.Errorf("the migrations are %+v", all)
			}
		})
	}
}

func TestAMigrationOfV09IsTrackedFromTheFirstStartThatDeclaresIt(t *testing.T) {
	alone(t, func(s *shop) {
		s.set(layout.DoneMigrations(), `[{"name":"bonus"}]`)
		s.deploy(plain())
		s.save(client{ID: "cy"})
		s.hasMarkers(0)
		s.deploy(plain().withBonus())
		s.deploy(plain())
		s.save(client{ID: "dan"})
		s.hasMarkers(1)
	})
}

func TestAStandaloneNodeCanGoBackToV09(t *testing.T) {
	alone(t, func(s *shop) {
		second := plain().withCopy(kvtable.Repeatable())
		s.deploy(second)
		s.deploy(plain())
		s.save(client{ID: "cy", Street: "Fir"})
		if !s.stored().Named("copy").Outdated {
			s.Fatal("v0.9 would rely on a migration with markers")
		}
		s.deploy(second)
		if s.stored().Named("copy").Outdated {
			s.Fatal("the flag outlasts the markers")
		}

		// v0.9 starts without the name, and writes without a marker.
		s.deploy(plain())
		s.startV09()
		s.set(layout.Record("ann#"), `1 0 $ {"ID":"ann","Street":"Ash"}`)
		s.deploy(second)
		s.isDone(second, true)
		s.holds(addresses, "[{ann Ash 0} {bob Oak 0} {cy Fir 0}]")
	})
}

func TestTheMarkingStartsAgainAfterAReturnToV09(t *testing.T) {
	alone(t, func(s *shop) {
		// It had passed Ann, whom v0.9 has then written without a marker.
		s.set(layout.DoneMigrations(), `[{"name":"copy","outdated":true}]`)
		s.set(layout.TrackedMigrations(), `[{"name":"copy","marked":true}]`)
		s.set(layout.BegunMigrations(), fmt.Sprintf(`[{"name":"copy","catchUp":true,"cursor":%q}]`,
			base64.StdEncoding.EncodeToString([]byte("ann#"))))
		s.startV09()
		s.deploy(plain().withCopy(kvtable.Repeatable()))
		s.holds(addresses, "[{ann Elm 0} {bob Oak 0}]")
	})
}
