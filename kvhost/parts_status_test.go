//go:build heavy

package kvhost

import (
	"context"
	"testing"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/testing/testkit"
)

// The part is not what the operator has to wait for.
func TestStatusSaysThatPartsWaitForASecondCopy(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(c *hosts) {
		prepared := make(chan struct{})
		defer close(prepared)
		c.adjust = func(o *Options) {
			o.Node.MinInSync = 3
			if o.ID == "a" {
				wait := func(context.Context, *kv.Node) error { <-prepared; return nil }
				o.Parts = []kv.Part{kv.PartFunc(wait)}
			}
		}
		c.open(c.options("a"))
		c.start("b", "c")
		c.finds("b", "a is not ready: part 1 of 1 is being prepared")
		c.kill("c")
		c.finds("b", "a is not ready: its parts wait for the store: [^}]*2 of 3")
	})
}
