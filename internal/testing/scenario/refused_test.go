//go:build heavy

package scenario

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/kvtest"
)

// The in-sync set is smaller than MinInSync. Writes are refused before anything is applied, and
// reads go on.
func TestScenario38(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCluster(t, 3, kvtest.WithOptions(func(_ int, o *kv.Options) { o.MinInSync = 2 }))
		p := primary(t, c, 0)
		ctx := within(t, time.Hour)
		synctest.Wait()
		refused := func(when string) {
			t.Helper()
			lsn := p.Status().LSN
			for i := range c.Len() {
				if i == 1 {
					continue
				}
				n := c.Node(i)
				var v kv.Version
				err := n.Set(ctx, []byte("k"), []byte("2"), kv.WriteVersion(&v))
				if !errors.Is(err, kv.ErrNotEnoughReplicas) || errors.Is(err, kv.ErrUnconfirmed) || !v.IsZero() {
					t.Fatalf("%s, through %s: %v, version %v", when, kvtest.ID(i), err, v)
				}
				if err := n.Delete(ctx, []byte("k"), kv.AckLocal()); !errors.Is(err, kv.ErrNotEnoughReplicas) {
					t.Fatalf("%s, AckLocal through %s: %v", when, kvtest.ID(i), err)
				}
			}
			if got := p.Status().LSN; got != lsn {
				t.Fatalf("%s: the log went from %d to %d", when, lsn, got)
			}
		}
		refused("alone")
		r := follow(t, c, 1, 0)
		must(t, p.Set(ctx, []byte("k"), []byte("1")))
		must(t, r.Close())
		if err := p.Wait(ctx, func(kv.Status) bool { g, _ := p.View().GroupOf("n1"); return len(g.InSync()) == 1 }); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		refused("after the replica left")
		for _, i := range []int{0, 2} { // reads go on
			for _, opts := range [][]kv.ReadOption{nil, {kv.Linearizable()}} {
				if got, err := c.Node(i).Get(ctx, []byte("k"), opts...); err != nil || string(got) != "1" {
					t.Fatalf("through %s: %q, %v", kvtest.ID(i), got, err)
				}
			}
		}
		c.Restart(1)
		follow(t, c, 1, 0)
		synctest.Wait()
		must(t, p.Set(ctx, []byte("k"), []byte("2")))
	})
}
