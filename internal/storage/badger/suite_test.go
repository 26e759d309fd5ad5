//go:build heavy

package badger

import (
	"context"
	"testing"

	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/badger/cache"
	"github.com/hessonite/kv/internal/testing/storagetest"
	"github.com/hessonite/kv/internal/testing/testkit"
)

// openTest opens an engine, which is closed when the test ends.
func openTest(t testing.TB, o Options) *Engine {
	t.Helper()
	if o.Dir == "" && !o.InMemory {
		o.Dir = t.TempDir()
	}
	e, err := openCheap(context.Background(), o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := e.Close(); err != nil {
			t.Errorf("close: %v", err)
		}
	})
	return e
}

func TestSuite(t *testing.T) {
	t.Parallel()
	hooks := testkit.BySize(Hooks{}, Hooks{}, realSizes)
	runSuite(t, "large", hooks)
}

func TestSuiteWithOtherCaches(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	for _, size := range []string{"tiny", "off"} {
		t.Run(size, func(t *testing.T) { runSuite(t, size, Hooks{}) })
	}
}

func runSuite(t *testing.T, size string, hooks Hooks) {
	storagetest.Run(t, func(t testing.TB, maxBytes int64) storage.Engine {
		return storagetest.Flushed(openTest(t, Options{MaxBytes: maxBytes, Hooks: hooks,
			Cache: cache.NewBudget(cacheSizes[size])}))
	})
}
