//go:build heavy

package kvhost_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvtest"
)

// Writers that are as fast as the links form a queue, and all of it waits at the slowest replica.
// To leave that one out is worth a copy only if the others are clearly faster.
func TestImportSidelinesOnlyAClearlySlowerReplica(t *testing.T) {
	testkit.Slow(t)
	for _, c := range []struct {
		percent int64 // of the other link's rate
		sick    bool
	}{{95, false}, {80, false}, {40, true}} {
		inWard(t, nil, func(t *testing.T, w ward) {
			primary, other, slower := w.apart()
			id := func(i int) cluster.NodeID { return cluster.NodeID(kvtest.ID(i)) }
			w.Network.Rate(id(primary), id(other), 400_000)
			w.Network.Rate(id(primary), id(slower), 4000*c.percent)
			writers := newBackground(t)
			defer writers.stop()
			for i := range 16 {
				writers.loop(func() {
					_ = w.Node(primary).Set(writers.ctx, fmt.Append(nil, i), make([]byte, 10_000))
					writers.sleep(time.Millisecond)
				})
			}
			sick := false
			for began := time.Now(); !sick && time.Since(began) < 12*time.Second; {
				time.Sleep(200 * time.Millisecond)
				sick = len(w.Node(primary).Status().Sick) > 0
			}
			if sick != c.sick {
				t.Errorf("with %d %% of the rate, sick is %v: %v", c.percent, sick, w.group(primary))
			}
		})
	}
}

// The others are never idle, but a replica that adds a long delay is sick all the same.
func TestSteadyLoadHidesNoSickReplica(t *testing.T) {
	testkit.Slow(t)
	for cause, harm := range map[cluster.Ailment]func(w ward, primary, sick int){
		cluster.SlowDisk: func(w ward, _, i int) { w.SlowDisk(i, 200*time.Millisecond) },
		cluster.SlowLink: func(w ward, p, i int) { w.SlowLink(p, i, 200*time.Millisecond) },
	} {
		inWard(t, nil, func(t *testing.T, w ward) {
			primary, _, sick := w.apart()
			for i := range 3 {
				w.SlowDisk(i, 20*time.Millisecond)
			}
			writers := newBackground(t)
			defer writers.stop()
			writers.loop(func() {
				writers.all.Go(func() { _ = w.Node(primary).Set(writers.ctx, sickKey, nil) })
				writers.sleep(15 * time.Millisecond)
			})
			time.Sleep(2 * time.Second)
			harm(w, primary, sick)
			time.Sleep(5 * time.Second)
			w.has(sick, cause)
		})
	}
}
