package badger

import (
	"testing"

	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/storagetest"
)

func TestReceipts(t *testing.T) {
	storagetest.RunReceipts(t, func(t testing.TB, _ int64) storage.Engine {
		return storagetest.Flushed(openTest(t, Options{}))
	})
}
