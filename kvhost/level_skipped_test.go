//go:build heavy

package kvhost

import (
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/testing/compat"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvtable"
)

// A cluster of v0.8 cannot go back to v0.9, so a migration need not wait an hour for the level.
func TestAClusterThatSkipsAReleaseRaisesItsLevelForAMigration(t *testing.T) {
	testkit.Slow(t)
	const v08, v09 = compat.Release("3797848a"), compat.Release("5c345e8c")
	for name, test := range map[string]struct {
		release    compat.Release
		raiseAfter time.Duration
		rises      bool
	}{
		"from v0.8":            {v08, time.Hour, true},
		"from v0.8, forbidden": {v08, -1, false},
		"from v0.9":            {v09, time.Hour, false},
	} {
		t.Run(name, func(t *testing.T) {
			withHosts(t, func(c *hosts) {
				test.release.Unpack(c.T, "closed", c.dir)
				was := test.release.State(c.T, "closed")
				first := newCounts()
				bonus := kvtable.NewMigration("bonus", first, func(*kv.Tx, int) error { return nil })
				c.startStored(was, func(o *Options) {
					o.Parts = []kv.Part{first}
					o.RaiseLevelAfter = test.raiseAfter
				})
				time.Sleep(time.Minute)
				n := c.up["b"].Node()
				ctx := c.within(time.Minute)
				isDone, err := bonus.Done(n.Reader(ctx))
				must(c.T, err)
				level := n.View().Level
				if isDone != test.rises || (level == cluster.MaxLevel) != test.rises {
					c.Fatalf("the level is %d, and Done returns %t", level, isDone)
				}
				was.CheckReceipts(ctx, c.T, n)
			})
		})
	}
}

func newCounts() *kvtable.Table[int] {
	return kvtable.New("counts", func(i int) kvtable.Key { return kvtable.K(i) })
}
