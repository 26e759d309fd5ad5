//go:build heavy

package badger

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/badger/layout"
	"github.com/hessonite/kv/internal/testing/testkit"
)

// The index of v0.6 has an entry for each key. It answers at once, and after a kill at each step of
// its conversion. Keys are born and die meanwhile.
func TestKillAtEachStepOfTidying(t *testing.T) {
	testkit.Slow(t)
	synctest.Test(t, func(t *testing.T) {
		var g tidyGate
		o := beforePowerLoss(t)
		o.Hooks.Step = g.hook
		e := openTest(t, o)
		commitKeys(t, e, false, numbered("{x}%05d", 0, 5*tidyStep/2)...)
		check(t, e.do(func(c *content) error {
			c.index.flag = layout.RunIndexedKeys
			b := c.begin()
			defer b.discard()
			return b.commitBase(c.base.LSN)
		}))
		for steps := int64(1); len(indexEntries(e)) > 1; steps++ {
			if e = restarted(t, e, true); e.Index().State != storage.IndexReady || steps > 9 {
				t.Fatalf("after %d kills the index is %+v", steps, e.Index())
			}
			synctest.Wait()
			commitKeys(t, e, false, fmt.Sprintf("{x}%05d+", steps))
			g.steps.Store(steps)
			time.Sleep(2 * indexRetry)
			commitKeys(t, e, true, fmt.Sprintf("{x}%05d", steps),
				fmt.Sprintf("{x}%05d", 9000+steps))
			checkIndexed(t, e)
		}
		c := e.cur.Load()
		txn := c.read(latest)
		defer txn.Discard()
		run, err := txn.Get(layout.RingKey(c.run))
		check(t, err)
		if flag := run.UserMeta(); flag == layout.RunIndexedKeys || flag == layout.RunIndexingKeys {
			t.Error("v0.6 would trust an index with a cover")
		}
	})
}
