//go:build heavy && linux

package badger

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv/internal/storage/badger/guard"
	"github.com/hessonite/kv/internal/testing/testkit"
)

// Compactions wait, too: without a file they would lose what they compact.
func TestCompactionsWaitForFiles(t *testing.T) {
	testkit.Slow(t)
	synctest.Test(t, testCompactionsWaitForFiles)
}

func testCompactionsWaitForFiles(t *testing.T) {
	e, c := compacted(t)
	defer e.Close()
	more := fewFiles(t, guard.SpareFiles/2)
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = c.db.Flatten(1)
	}()
	for !e.files.Scarce.Load() {
		time.Sleep(guard.FilesEvery)
	}
	more()
	<-done
	check(t, e.queue.Err())
	check(t, e.Close())
	e, err := openCheap(t.Context(), e.o) // counts
	check(t, err)
	check(t, e.Close())
}
