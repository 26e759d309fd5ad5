package compat

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/kvtable"
)

// post is a record of the tables "posts" and "drafts", which have ten each. It expires at Until.
type post struct {
	ID     int
	Until  time.Time
	Passed []string // the migrations that have passed it
}

// checkMigrations finishes those that the release has left. Each is named after its state.
func (s *State) checkMigrations(ctx context.Context, t testing.TB, n *kv.Node) {
	t.Helper()
	if !s.Migrations {
		return
	}
	migrates(ctx, t, n, "posts", "done", "half-done", "waiting")
	migrates(ctx, t, n, "drafts", "waiting")
}

// migrates checks that each migration passes each record once, and that the expiries stay.
func migrates(ctx context.Context, t testing.TB, n *kv.Node, table string, names ...string) {
	t.Helper()
	posts := kvtable.New(table, func(p post) kvtable.Key { return kvtable.K(p.ID) },
		kvtable.Options[post]{Expires: func(p post) time.Time { return p.Until }})
	var last *kvtable.Migration
	for _, name := range names {
		last = kvtable.NewMigration(name, posts, func(tx *kv.Tx, p post) error {
			p.Passed = append(p.Passed, name)
			return posts.Put(tx, p)
		})
	}
	must(t, posts.Prepare(ctx, n))
	r := n.Reader(ctx, kv.Linearizable())
	for ; ; time.Sleep(time.Second) {
		done, err := last.Done(r)
		must(t, err) // also when ctx has ended
		if done {
			break
		}
	}

	all, err := kv.Collect(posts.All(r, kvtable.Query{}))
	if len(all) != 10 || err != nil {
		t.Fatalf("there are %d %s: %v", len(all), table, err)
	}
	for _, p := range all {
		it, err := r.Lookup([]byte("kvtable/" + table + "/r/" + kvtable.K(p.ID).String()))
		if err != nil || !it.ExpiresAt.Equal(p.Until) || !slices.Equal(p.Passed, names) {
			t.Errorf("%+v of the %s expires at %v: %v", p, table, it.ExpiresAt, err)
		}
	}
}
