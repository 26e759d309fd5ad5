package compat

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/kvtable"
)

// With State.Deployments, three builds of a service have run one after the other, and then the first
// one again. The first has written the posts 0 to 9 into each of these tables. Where it says so, the
// rollback has overwritten post 3 and inserted post 10.
//
//	visits   ExpiresVersion 1 has shortened the expiries from two years after Until to one.
//	logins   That version is due. It waits behind the migration "convert", which has failed.
//	tokens   That version was applied, and is due again after the writes of the rollback.
//	labels   The migration "convert" is done, and a later build has required it.
//	streets  It is done, and the writes of the rollback have outdated it.
//	prices   It is done and was required, and then the writes of the rollback have outdated it.

// RaiseLevel brings a cluster to the highest feature level, as an operator does after an upgrade.
func RaiseLevel(ctx context.Context, t testing.TB, n *kv.Node) {
	t.Helper()
	for n.View().Level < cluster.MaxLevel {
		_, err := n.Coordinator().Propose(ctx, cluster.SetLevel{Level: cluster.MaxLevel})
		if ctx.Err() != nil {
			t.Fatalf("the feature level does not rise: %v", err)
		}
		time.Sleep(time.Second) // the nodes report their levels
	}
}

// checkDeployments deploys the build that the rollback has replaced.
func (s *State) checkDeployments(ctx context.Context, t testing.TB, n *kv.Node) {
	t.Helper()
	if !s.Deployments {
		return
	}
	shortensExpiries(ctx, t, n)
	keepsRequiredMigration(ctx, t, n)
	repeatsNoMigration(ctx, t, n) // last, because other migrations may wait behind these
}

func postID(p post) kvtable.Key { return kvtable.K(p.ID) }

// convert declares the migration of that name. A second call for a record would show.
func convert(posts *kvtable.Table[post]) *kvtable.Migration {
	return kvtable.NewMigration("convert", posts, func(tx *kv.Tx, p post) error {
		p.Passed = append(p.Passed, "convert")
		return posts.Put(tx, p)
	})
}

// shortensExpiries checks that each record ends up with the expiry of ExpiresVersion 1.
func shortensExpiries(ctx context.Context, t testing.TB, n *kv.Node) {
	t.Helper()
	aYearLater := func(p post) time.Time { return p.Until.AddDate(1, 0, 0) }
	options := kvtable.Options[post]{Expires: aYearLater, ExpiresVersion: 1}
	visits := kvtable.New("visits", postID, options)
	logins := kvtable.New("logins", postID, options)
	tokens := kvtable.New("tokens", postID, options)
	convert(logins)
	r := n.Reader(ctx, kv.Linearizable())
	isShortened := func(posts *kvtable.Table[post]) bool {
		for p, err := range posts.All(r, kvtable.Query{}) {
			must(t, err) // also when ctx has ended
			if !expiryOf(t, r, posts.Prefix(), postID(p)).Equal(aYearLater(p)) {
				return false
			}
		}
		return true
	}
	if !isShortened(visits) || isShortened(logins) || isShortened(tokens) {
		t.Error("before the start, only the visits should have the expiries of version 1")
	}

	all := []*kvtable.Table[post]{visits, logins, tokens}
	for _, posts := range all {
		must(t, posts.Prepare(ctx, n))
	}
	for _, posts := range all {
		for !isShortened(posts) {
			time.Sleep(5 * time.Second)
		}
	}
	hasPosts(t, r, visits, nil, false)
	hasPosts(t, r, logins, []string{"convert"}, false)
	hasPosts(t, r, tokens, nil, true)
}

// keepsRequiredMigration starts a build that relies on a migration, and writes with it.
func keepsRequiredMigration(ctx context.Context, t testing.TB, n *kv.Node) {
	t.Helper()
	labels := kvtable.New("labels", postID, kvtable.Options[post]{Requires: []string{"convert"}})
	must(t, labels.Prepare(ctx, n))
	hasPosts(t, n.Reader(ctx, kv.Linearizable()), labels, []string{"convert"}, false)
	must(t, n.Transact(ctx, func(tx *kv.Tx) error { return labels.Insert(tx, post{ID: 10}) }))
}

// repeatsNoMigration checks that an outdated migration changes no record without an operator, and
// that no build can begin to rely on it.
func repeatsNoMigration(ctx context.Context, t testing.TB, n *kv.Node) {
	t.Helper()
	streets, prices := kvtable.New("streets", postID), kvtable.New("prices", postID)
	outdated := convert(streets)
	convert(prices)
	must(t, streets.Prepare(ctx, n))
	must(t, prices.Prepare(ctx, n))
	time.Sleep(80 * time.Second) // by then, the rollback no longer counts as running

	r := n.Reader(ctx, kv.Linearizable())
	hasPosts(t, r, streets, []string{"convert"}, true)
	hasPosts(t, r, prices, []string{"convert"}, true)
	done, err := outdated.Done(r)
	if done || err != nil {
		t.Errorf("the outdated migration is done: %t, %v", done, err)
	}
	next := kvtable.New("streets", postID, kvtable.Options[post]{Requires: []string{"convert"}})
	err = next.Prepare(ctx, n)
	if !errors.Is(err, kvtable.ErrSchema) {
		t.Errorf("a build that requires the outdated migration: got %v, want ErrSchema", err)
	}
}

// hasPosts checks that a table has all its records, and which migrations have passed each.
func hasPosts(
	t testing.TB, r kv.Reader, posts *kvtable.Table[post], passed []string, isRolledBack bool,
) {
	t.Helper()
	first := time.Date(2200, 1, 1, 0, 0, 0, 0, time.UTC)
	var want []post
	for id := range 10 {
		want = append(want, post{id, first.AddDate(0, 0, id), passed})
	}
	if isRolledBack {
		want[3].Passed = []string{"rollback"}
		want = append(want, post{10, first.AddDate(0, 0, 10), []string{"rollback"}})
	}
	yields(t, posts.All(r, kvtable.Query{}), want...)
}
