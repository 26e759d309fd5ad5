//go:build heavy

package badger

import (
	"testing"

	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/testing/storagetest"
	"github.com/hessonite/kv/internal/testing/testkit"
)

func TestLargestTransactions(t *testing.T) {
	testkit.Slow(t)
	storagetest.RunLargestTransactions(t, func(t testing.TB, _ int64) storage.Engine {
		return storagetest.Flushed(openTest(t, Options{Hooks: realSizes}))
	})
}
