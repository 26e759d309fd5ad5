//go:build heavy

package scenario

import (
	"testing"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/testing/testcluster"
	"github.com/hessonite/kv/kvtest"
)

// Whoever takes over from a primary that is scanned has a key index, before any scan reaches it.
func TestSuccessorsHaveTheirKeyIndexes(t *testing.T) {
	for name, opts := range map[string][]kvtest.Option{"memory": nil, "disk": {kvtest.OnDisk()}} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				c := kvtest.NewCluster(t, 3, opts...)
				first := testcluster.Primary(t, c, 0)
				testcluster.Fill(t, first, "k", 200, 8)
				testcluster.Follow(t, c, 1, 0)
				for _, err := range first.Scan(t.Context(), []byte("k-00001"), kv.Sorted()) {
					testcluster.Must(t, err)
				}
				c.WaitStatus(1, "indexed for a failover",
					func(s kv.Status) bool { return s.Index.State == kv.IndexReady })

				late := testcluster.Follow(t, c, 2, 0) // its full sync brings no index
				testcluster.InSync(t, c, 2)
				testcluster.Must(t, first.HandOver(t.Context(), "n3"))
				if index := late.Status().Index; index.State != kv.IndexReady {
					t.Errorf("the new primary has the index %+v", index)
				}
			})
		})
	}
}
