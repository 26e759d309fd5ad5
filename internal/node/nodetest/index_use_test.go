//go:build heavy

package nodetest

import (
	"sync/atomic"
	"testing"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/record"
	tc "github.com/hessonite/kv/internal/testing/testcluster"
	"github.com/hessonite/kv/kvtest"
)

type foreseer struct {
	storage.Engine
	records *atomic.Int64
}

func (e foreseer) Foresee(recs []record.Record) { e.records.Add(int64(len(recs))) }

// The wrapper that notes scans hides an engine's optional interfaces. Without this one a replica
// would only be slower, and no other test would fail.
func TestReplicaLetsItsEngineForesee(t *testing.T) {
	kvtest.Bubble(t, func(t *testing.T) {
		var records atomic.Int64
		c := kvtest.NewGroup(t, 2, kvtest.WithOptions(func(i int, o *kv.Options) {
			if i == 1 {
				tc.Hooks(o).Engine = func(e storage.Engine) storage.Engine {
					return foreseer{e, &records}
				}
			}
		}))
		tc.Fill(t, c.Node(0), "k", 1, 1)
		if records.Load() == 0 {
			t.Error("the engine was shown no record in advance")
		}
	})
}
