//go:build heavy

package scenario

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/testing/testkit"
)

// countedContext ends after its Err method was called the given number of times.
type countedContext struct {
	context.Context
	left atomic.Int64
}

func (c *countedContext) Err() error {
	if c.left.Add(-1) < 0 {
		return context.Canceled
	}
	return nil
}

// If the context of Open ends, at whatever point, the error says so. It does not report a storage
// fault.
func TestOpenWhoseContextEnds(t *testing.T) {
	testkit.Slow(t)
	o := kv.Options{Dir: t.TempDir()}
	n, err := kv.Open(t.Context(), o)
	must(t, err)
	fill(t, n, "k", 100, 100)
	must(t, n.Close())
	ended := 0
	for looks := range int64(20) {
		ctx := &countedContext{Context: t.Context()}
		ctx.left.Store(looks)
		n, err := kv.Open(ctx, o)
		switch {
		case err == nil:
			must(t, n.Close())
		case !errors.Is(err, context.Canceled), errors.Is(err, kv.ErrStorage):
			t.Errorf("after %d checks of the context: %v, want only Canceled", looks, err)
		default:
			ended++
		}
	}
	if ended < 2 {
		t.Errorf("%d calls ended while they opened the directory, want at least 2", ended)
	}
}
