//go:build heavy

package apitest

import (
	"errors"
	"testing"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/testing/testkit"
)

// A store in memory is full. A few keys are deleted here and there, and there is room for at
// least a third as many new ones.
func TestSomeDeletionsMakeRoom(t *testing.T) {
	testkit.Slow(t)
	ctx := within(t, time.Minute)
	n, err := kv.Open(ctx, kv.Options{MaxMemory: 32 << 20})
	must(t, err)
	defer n.Close()
	full := 0
	for ; ; full++ {
		if err = n.Set(ctx, key("k", full), value("v", full, 100)); err != nil {
			break
		}
	}
	if !errors.Is(err, kv.ErrFull) {
		t.Fatal(err)
	}
	const part = 20
	for i := 0; i < full; i += part {
		must(t, n.Delete(ctx, key("k", i)))
	}
	for i := range full / part / 3 {
		if err := n.Set(ctx, key("n", i), value("v", i, 100)); err != nil {
			t.Fatalf("%d of %d keys were deleted, and there is room for %d: %v", full/part, full, i, err)
		}
	}
}
