//go:build heavy

package kvhost_test

import (
	"testing"
	"time"

	"github.com/hessonite/kv/internal/testing/testkit"
)

// The two hosts that are left need the slow disk for each vote, and either may win the election.
func TestVotersElectALeaderBesideASlowDisk(t *testing.T) {
	testkit.Slow(t)
	const ms = time.Millisecond
	for _, flush := range []time.Duration{150 * ms, 400 * ms, 900 * ms} {
		inWard(t, nil, func(t *testing.T, w ward) {
			primary, leader, slow := w.apart()
			w.SlowDisk(slow, flush)
			w.write(primary, 4*time.Second)
			w.Kill(leader)
			// It usually takes about 25 flushes, but the two may depose each other at first.
			died, limit := time.Now(), 20*time.Second+100*flush
			time.Sleep(2 * time.Second) // the primary's lease ends
			for w.Node(primary).Set(t.Context(), sickKey, nil) != nil {
				if time.Sleep(100 * ms); time.Since(died) > limit {
					t.Fatalf("with flushes of %v, no write has succeeded for %v: %v",
						flush, limit, w.Host(primary).Coordinator().Status())
				}
			}
			term := w.Host(primary).Coordinator().Status().Term
			w.write(primary, 6*time.Second)
			if now := w.Host(primary).Coordinator().Status().Term; now != term {
				t.Errorf("with flushes of %v, term %d has become %d", flush, term, now)
			}
		})
	}
}
