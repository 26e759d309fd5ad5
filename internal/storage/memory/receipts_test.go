package memory

import (
	"testing"

	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/testing/storagetest"
)

func TestReceipts(t *testing.T) {
	storagetest.RunReceipts(t, func(t testing.TB, _ int64) storage.Engine {
		return New(Options{})
	})
}
