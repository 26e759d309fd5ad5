// The migrations that the last release has left, through a rolling update, a rollback and the next
// level. Each running program must be able to restart at each step.

package main

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/kvhost"
	"github.com/hessonite/kv/kvtable"
)

func init() {
	story("migrations", upgradeWithMigrations)
	orders["deploy-grants"] = deployGrants
	orders["grant"] = storeGrant
	orders["grants-are"] = awaitGrants
	orders["grants-done"] = awaitGrantsDone
}

// Each host has a table of its own, because a migration that waits holds up the others of its host.
//
//	halves    on a. Its migration is half done, and a raised ExpiresVersion is due behind that.
//	outdated  on b. A rollback has written since its migration was done.
//	required  on c. A worker shares it, and lacks the name that c requires.
func upgradeWithMigrations(s *site) {
	s.found(old, old, old)
	s.do("a", "deploy-grants halves plain", "grant halves 1 0", "grant halves 2 0",
		"deploy-grants halves stuck", "grants-are halves 10/2y 0/2y")
	s.do("b", "deploy-grants outdated plain", "grant outdated 1 0", "deploy-grants outdated bonus",
		"grants-done outdated", "deploy-grants outdated plain", "grant outdated 2 0")
	s.do("c", "deploy-grants required requires")

	releases := map[string]string{"a": "halves stuck", "b": "outdated bonus", "c": "required requires"}
	roll := func(program string) {
		for _, id := range peerIDs {
			s.replace(id, program)
			s.do(id, "deploy-grants "+releases[id])
		}
		s.start(worker, program)
		s.do(worker, "ready", "deploy-grants required plain", fmt.Sprint("grant required 1 ", s.counted))
		s.stop(worker)
	}
	roll(today)
	roll(old)
	releases["a"] = "halves bonus"
	roll(today)
	s.do("a", "grants-done halves", "grants-are halves 10/2y 10/2y")
	s.do("b", "warned a migration waits for the feature level")

	s.raise()
	s.do("a", "grants-are halves 10/1y 10/1y")
	s.do("b", "warned a migration waits for a decision", "grants-are outdated 10 0")
	roll(today)
	s.do("b", "grant outdated 2 10", "grants-done outdated", "grants-are outdated 10 10")
	s.do("c", fmt.Sprint("grants-are required ", s.counted))
}

type grant struct{ No, Credit int }

// grantsBegin is the time from which the halves expire.
var grantsBegin = time.Date(2200, 1, 1, 0, 0, 0, 0, time.UTC)

// These are of the last order deploy-grants of this process.
var (
	grants      *kvtable.Table[grant]
	grantsBonus *kvtable.Migration
)

// deployGrants takes a table's name and a release: plain, bonus, stuck or requires.
func deployGrants(ctx context.Context, h *kvhost.Host, arg string) (any, error) {
	name, release, _ := strings.Cut(arg, " ")
	var o kvtable.Options[grant]
	if release == "requires" {
		o.Requires = []string{"bonus"}
	}
	if name == "halves" {
		years := 2
		if release != "plain" {
			years, o.ExpiresVersion = 1, 1
		}
		o.Expires = func(grant) time.Time { return grantsBegin.AddDate(years, 0, 0) }
	}
	table := kvtable.New(name, func(g grant) key { return k(g.No) }, o)
	grants = table
	if release == "bonus" || release == "stuck" {
		grantsBonus = kvtable.NewMigration("bonus", table, func(tx *kv.Tx, g grant) error {
			if release == "stuck" && g.No == 2 {
				return errors.New("this release is stuck at the second record")
			}
			if name == "halves" || g.Credit == 0 { // a second call shows in the halves
				g.Credit += 10
			}
			return table.Put(tx, g)
		})
	}
	return nil, table.Prepare(ctx, h.Node())
}

// storeGrant takes a table's name, a number and a credit.
func storeGrant(ctx context.Context, h *kvhost.Host, arg string) (any, error) {
	var name string
	var g grant
	if _, err := fmt.Sscan(arg, &name, &g.No, &g.Credit); err != nil {
		return nil, err
	}
	return nil, h.Node().Transact(ctx, func(tx *kv.Tx) error { return grants.Put(tx, g) })
}

// awaitGrants takes a table's name and the credits that it must come to hold. One that expires has
// its years too, as in 10/2y.
func awaitGrants(ctx context.Context, h *kvhost.Host, want string) (any, error) {
	name, _, _ := strings.Cut(want, " ")
	r := h.Node().Reader(ctx, kv.Linearizable())
	for got := ""; got != want; time.Sleep(50 * time.Millisecond) {
		all, err := kv.Collect(grants.All(r, kvtable.Query{}))
		if err != nil {
			return nil, fmt.Errorf("the last answer was %q: %w", got, err)
		}
		got = name
		for _, g := range all {
			it, err := r.Lookup(fmt.Appendf(grants.Prefix(), "r/%s", k(g.No)))
			if err != nil {
				return nil, err
			}
			got += " " + strconv.Itoa(g.Credit)
			if !it.ExpiresAt.IsZero() {
				got += fmt.Sprintf("/%dy", it.ExpiresAt.UTC().Year()-grantsBegin.Year())
			}
		}
	}
	return nil, nil
}

func awaitGrantsDone(ctx context.Context, h *kvhost.Host, _ string) (any, error) {
	for ; ; time.Sleep(50 * time.Millisecond) {
		done, err := grantsBonus.Done(h.Node().Reader(ctx))
		if done || err != nil {
			return nil, err
		}
	}
}
