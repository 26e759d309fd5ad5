//go:build heavy

package nodetest

import (
	"testing"

	kv "github.com/hessonite/kv"
	tc "github.com/hessonite/kv/internal/testing/testcluster"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvtest"
)

// All hosts stop, the primary last. The other two serve again without it.
func TestHostedReplicasServeAfterAllHaveStopped(t *testing.T) {
	testkit.Slow(t)
	tc.Bubble(t, func(t *testing.T) {
		c := kvtest.NewGroup(t, 3, kvtest.OnDisk(), kvtest.WithOptions(func(_ int, o *kv.Options) {
			tc.Hooks(o).Hosted = true
			o.MinInSync = 2
		}))
		tc.Must(t, c.Node(0).Set(t.Context(), []byte("k"), []byte("1")))
		for i := 2; i >= 0; i-- {
			tc.Must(t, c.Node(i).Close())
		}
		c.Restart(1)
		c.Restart(2)
		tc.Must(t, c.Node(2).CompareAndSet(t.Context(), []byte("k"), []byte("1"), []byte("2")))
	})
}
