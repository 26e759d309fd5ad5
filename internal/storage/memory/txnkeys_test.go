package memory

import (
	"testing"

	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/testing/storagetest"
)

func TestLargestTransactions(t *testing.T) {
	storagetest.RunLargestTransactions(t, func(t testing.TB, _ int64) storage.Engine {
		e := New(Options{})
		t.Cleanup(func() { e.Close() })
		return e
	})
}
