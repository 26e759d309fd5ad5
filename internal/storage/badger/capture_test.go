//go:build heavy

package badger

import (
	"errors"
	"io"
	"testing"

	"github.com/hessonite/kv/internal/storage"
)

// A delta of a large shard may have nothing to send for a long time.
func TestCaptureReportsProgressWithoutABlock(t *testing.T) {
	e := openTest(t, Options{})
	setAll(t, e, numbered("{q}%d", 0, 3*progressKeys), "unchanged")
	p, err := e.Capture(gapSlot.Shard(), storage.CaptureRequest{Above: e.Base().LSN})
	check(t, err)
	defer p.Close()
	reports := 0
	p.(storage.SlowCapture).OnProgress(func() { reports++ })
	if _, err := p.Next(); !errors.Is(err, io.EOF) || reports < 3 {
		t.Errorf("got %v after %d reports", err, reports)
	}
}
