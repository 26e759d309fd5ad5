package main

import (
	"context"
	"testing"
	"time"

	"github.com/hessonite/kv/examples/recipes/internal/failover"
	"github.com/hessonite/kv/kvtest"
)

func Example() {
	main()
	// Output:
	// dark-mode: true search: false
	// -- the primary is gone
	// dark-mode: false search: true
}

// One copy is whole when the primary dies. The other is being made, and has to begin again.
func TestFlagsWithAKilledPrimary(t *testing.T) { failover.Test(t, 10, killPrimary) }

func TestFlagsInASplitCluster(t *testing.T) { failover.Test(t, 3, killPrimary, kvtest.Split(2)) }

func killPrimary(ctx context.Context, t *testing.T, g *failover.Group) {
	failover.Check(t, Set(ctx, g.A, "steady", true))
	failover.Check(t, Set(ctx, g.A, "old", true))
	early, stop := follow(ctx, g.A)
	defer stop()
	time.Sleep(time.Second)
	late, stop := follow(ctx, g.B)
	defer stop()
	g.KillDuring(func() {
		failover.Check(t, Set(ctx, g.A, "new", true))
		failover.Check(t, Set(ctx, g.A, "old", false))
	}, func() {
		for range 4000 {
			if !early.On("steady") || late.Ready() && !late.On("steady") {
				t.Error("a flag that nobody has changed is off")
				return
			}
			time.Sleep(time.Millisecond)
		}
	})
	for _, f := range []*Flags{early, late} {
		if !f.On("steady") || !f.On("new") || f.On("old") {
			t.Errorf("the copy is %v", f.on.Load())
		}
	}
}
