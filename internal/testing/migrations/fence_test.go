//go:build heavy

package migrations

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/table/deploy"
	"github.com/hessonite/kv/internal/table/trial"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvtable"
)

// startTogether prepares some parts as a host does, so that all are accepted or none.
func startTogether(s *shop, parts ...kv.Part) error {
	ctx, trials := trial.Begin(s.Context(), s.n)
	defer trials.TakeBack(ctx)
	for _, part := range parts {
		if err := part.Prepare(ctx, s.n); err != nil {
			return err
		}
	}
	return trials.Accept(ctx)
}

var fenceError = []string{`has required the migration "copy"`, "deploy a release that names it",
	"only if", "Options.Requires or Options.Allows"}

func TestAFenceKeepsOlderReleasesOut(t *testing.T) {
	alone(t, func(s *shop) {
		first, second := s.running, plain().withCopy(kvtable.Repeatable())
		s.deploy(second)
		s.deploy(requiring("copy").withClear())
		s.refuses(s.start(first), fenceError...)
		s.refuses(s.start(requiring("clear")), fenceError...) // no name implies another
		s.refuses(s.saveAs(first, client{ID: "cy"}), fenceError...)
		s.refuses(s.saveAs(plain(), client{ID: "ann", Street: "Ash"}), fenceError...)

		for _, r := range []release{allowing("copy"), second, requiring("copy").withClear(),
			requiring("copy", "clear")} {
			s.deploy(r)
			s.save(client{ID: "ann", Credit: len(s.logged())})
			s.isDone(second, true)
		}
		s.holds(addresses, "[{ann Elm 0} {bob Oak 0}]")

		_, err := first.DeleteAll(s.Context(), s.n, kvtable.Query{Prefix: kvtable.K("ann")})
		must(s, err)
		must(s, s.write(func(tx *kv.Tx) error { return first.Delete(tx, kvtable.K("bob")) }))
		s.refuses(s.start(first), "has required the migration")
	})
}

func TestOnlyAnAcceptedStartSetsAFence(t *testing.T) {
	alone(t, func(s *shop) {
		s.deploy(plain().withCopy())
		s.fails(startTogether(s, requiring("copy"), kv.PartFunc(func(context.Context, *kv.Node) error {
			return errors.New("a later part fails")
		})), "a later part fails")
		s.deploy(plain())

		// A tool writes between the two judgements.
		s.refuses(startTogether(s, requiring("copy"), kv.PartFunc(func(context.Context, *kv.Node) error {
			return s.saveAs(plain(), client{ID: "cy"})
		})), "has written since")
	})
}

// One transaction accepts all tables, and could not write the copies of so many schemas.
func TestManyTablesGetTheirFencesInOneStart(t *testing.T) {
	alone(t, func(s *shop) {
		var tables []kv.Part
		for i := range 40 {
			tables = append(tables, kvtable.New(fmt.Sprint(i), clientID, options{Requires: []string{"m"}}))
		}
		must(s, startTogether(s, tables...))
		s.refuses(kvtable.New("39", clientID).Prepare(s.Context(), s.n), "has required")
	})
}

func TestAFenceWaitsForADeadProcessAndIsRefusedBesideALiveOne(t *testing.T) {
	testkit.Slow(t)
	inCluster(t, cluster.MaxLevel, func(s *shop) {
		s.deploy(plain().withCopy())
		_, err := s.beside(1, plain())
		must(s, err)
		s.refuses(s.start(requiring("copy")), `does not name it runs on ["n2"]`, "stop that program",
			"only if", "Options.Allows")

		_, err = s.beside(1, allowing("copy"))
		must(s, err)
		_, err = s.beside(2, plain())
		must(s, err)
		s.group.Kill(2)
		began := time.Now()
		s.deploy(requiring("copy"))
		if took := time.Since(began); took < deploy.SilenceLimit/2 || took > 2*deploy.SilenceLimit {
			s.Errorf("the start has taken %v", took)
		}
		s.says(s.logged(), "newly required, and the start waits")
		_, err = s.beside(2, plain())
		s.refuses(err, fenceError...)
		_, err = s.beside(1, allowing("copy"))
		must(s, err)
	})
}

func TestAStartWithoutTheNameIsRefusedIfAFenceOvertakesIt(t *testing.T) {
	alone(t, func(s *shop) {
		s.deploy(plain().withCopy())
		s.refuses(startTogether(s, plain(), kv.PartFunc(func(context.Context, *kv.Node) error {
			return s.start(requiring("copy"))
		})), fenceError...)
	})
}

func TestUnfenceLetsAnOlderReleaseMarkAgain(t *testing.T) {
	alone(t, func(s *shop) {
		bonus := plain().withBonus()
		s.deploy(bonus)
		s.fails(s.kvctl(admin.UnfenceMigration, "bonus"), "has no fence")
		s.deploy(requiring("bonus"))
		s.fails(s.kvctl(admin.UnfenceMigration, "bonus"), "a program that requires",
			"deploy a release that does not")
		s.deploy(bonus)
		must(s, s.kvctl(admin.UnfenceMigration, "bonus"))
		s.deploy(plain())
		s.save(client{ID: "cy"})
		s.deploy(bonus)
		s.deploy(requiring("bonus"))
		s.holds(bonus.Table, "[{ann Elm 10} {bob Oak 10} {cy  10}]")
		s.refuses(s.start(plain()), "has required")
	})
}

// A program that is alone in a roster does not renew its entry, so its end does not show.
func TestUnfencePassesAMinuteAfterTheLastProgramHasEnded(t *testing.T) {
	testkit.Slow(t)
	inCluster(t, cluster.MaxLevel, func(s *shop) {
		s.deploy(plain().withCopy())
		s.group.Kill(0)
		s.group.Restart(0)
		s.n = s.group.Node(0)
		_, err := s.beside(1, requiring("copy"))
		must(s, err)
		for range 2 {
			time.Sleep(2 * deploy.SilenceLimit)
			s.fails(s.kvctl(admin.UnfenceMigration, "copy"), `runs on ["n2"]`, "try again in a minute")
		}
		time.Sleep(2 * deploy.SilenceLimit)
		s.group.Kill(1)
		s.fails(s.kvctl(admin.UnfenceMigration, "copy"), "try again in a minute")
		time.Sleep(deploy.SilenceLimit + time.Second)
		must(s, s.kvctl(admin.UnfenceMigration, "copy"))
		s.deploy(plain())
	})
}
