//go:build heavy

package compat

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/table/rawtable"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvhost"
	"github.com/hessonite/kv/kvtable"
)

// v0.9 has required the migration of the prices, and a rollback has outdated it. The next release
// adds another one.
func TestALoneHostOfV09RaisesItsLevelOnlyForAPendingMigration(t *testing.T) {
	testkit.Slow(t)
	synctest.Test(t, func(t *testing.T) {
		const v09 = Release("5c345e8c")
		ctx, dir := t.Context(), t.TempDir()
		v09.Unpack(t, "lone-closed", dir)
		time.Sleep(time.Until(v09.State(t, "lone-closed").Written.Add(10 * time.Second)))
		requiring := func() *kvtable.Table[post] {
			return kvtable.New("prices", postID, kvtable.Options[post]{Requires: []string{"convert"}})
		}
		next := requiring()
		m := kvtable.NewMigration("next", next, func(*kv.Tx, post) error { return nil })
		run := func(prices kv.Part, raiseAfter time.Duration, level uint32, then func(*kv.Node)) {
			t.Helper()
			h, err := kvhost.Start(ctx, kvhost.Options{Dir: dir, RaiseLevelAfter: raiseAfter}, prices)
			must(t, err)
			defer func() { must(t, h.Close()) }()
			time.Sleep(3 * time.Second)
			n := h.Node()
			done, err := m.Done(n.Reader(ctx))
			if got := n.View().Level; got != level || done != (level == cluster.MaxLevel) {
				t.Fatalf("the level is %d, want %d; Done returns %t, %v", got, level, done, err)
			}
			hasPosts(t, n.Reader(ctx), next, []string{"convert"}, true)
			if then != nil {
				then(n)
			}
		}
		run(requiring(), 0, 11, nil)
		run(next, 0, 11, func(n *kv.Node) { // it waits for the decision, and not yet for the level
			accept := admin.MigrationCommand{Verb: admin.AcceptMigration, Table: "prices",
				Name: "convert"}
			_, err := rawtable.MigrationCommand{MigrationCommand: accept, Node: n}.Run(ctx)
			must(t, err)
		})
		run(next, -1, 11, nil)
		run(next, 0, cluster.MaxLevel, nil)
	})
}
