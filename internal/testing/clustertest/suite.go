package clustertest

import (
	"context"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv/cluster"
)

// Factory opens the coordinators that Run tests.
type Factory struct {
	// Open returns a new coordinator that knows no node and is ready now or soon. It must implement
	// cluster.Keeper. The suite closes it. Open releases anything else that it needs in t.Cleanup.
	Open func(t testing.TB, o cluster.Options) cluster.Coordinator
	// Virtual runs each case in a testing/synctest bubble, in virtual time.
	Virtual bool
	// Lease is the lease that the cases ask for. The default is 300 ms. In real time it must be
	// long enough for the machine that runs the suite.
	Lease time.Duration
}

// patience limits every wait of the suite. Only a failing case takes that long.
const patience = 30 * time.Second

// Run runs the suite, with one subtest for each rule.
func Run(t *testing.T, f Factory) {
	if f.Lease == 0 {
		f.Lease = 300 * time.Millisecond
	}
	for _, c := range []struct {
		name string
		run  func(*bench)
	}{
		{"FirstView", firstView},
		{"Refuses", refuses},
		{"Repeats", repeats},
		{"Concurrent", concurrent},
		{"WatchLatest", watchLatest},
		{"WatchEnds", watchEnds},
		{"Context", contextEnds},
		{"CloseEndsAll", closeEndsAll},
		{"Grants", grants},
		{"SecondProcess", secondProcess},
		{"Goodbye", goodbye},
		{"ForgetTheLiving", forgetTheLiving},
		{"FailoverWaitsForTheLease", failoverWaits},
		{"WaitLeaseOver", waitLeaseOver},
		{"Liveness", liveness},
		{"Overtaken", overtaken},
		{"FailoverTakesTheBest", failoverBest},
		{"FailoverStaysOpen", failoverStaysOpen},
		{"AutoFailover", autoFailover},
		{"HandOver", handOver},
		{"RestartedPrimary", restartedPrimary},
		{"Split", split},
	} {
		t.Run(c.name, func(t *testing.T) {
			if f.Virtual {
				synctest.Test(t, func(t *testing.T) { f.one(t, c.run) })
				return
			}
			before := runtime.NumGoroutine()
			t.Cleanup(func() { settle(t, before) }) // runs after the clean-ups of Open
			f.one(t, c.run)
		})
	}
}

func (f Factory) one(t *testing.T, run func(*bench)) {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	b := &bench{t: t, ctx: ctx, open: func(auto bool) cluster.Coordinator {
		// Use a long grace period, so that a slow machine does not affect who is promoted.
		return f.Open(t, cluster.Options{Lease: f.Lease, Grace: 2 * f.Lease, AutoFailover: auto})
	}}
	run(b)
	if b.c == nil {
		return
	}
	for range 2 {
		if err := b.c.Close(); err != nil {
			t.Errorf("Close: %v", err)
		}
	}
}

// settle waits until no more goroutines are left than before. In a synctest bubble it is not
// needed, because there the test fails by itself.
func settle(t *testing.T, before int) {
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	deadline := time.Now().Add(patience)
	for runtime.NumGoroutine() > before {
		if time.Now().After(deadline) {
			stacks := make([]byte, 1<<16)
			t.Errorf("%d goroutines, %d before:\n%s", runtime.NumGoroutine(), before, stacks[:runtime.Stack(stacks, true)])
			return
		}
		<-tick.C
	}
}
