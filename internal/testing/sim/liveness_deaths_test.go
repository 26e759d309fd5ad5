//go:build heavy

package sim

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/testing/rig"
)

// A host with a slow disk is still a voter and a copy. If another host dies, the cluster must go on
// with it, at its speed. So a liveness run with that one fault ends with each other host's death.

const (
	// From silentFlush on, a voter counts as silent while it writes.
	silentFlush = time.Second
	// flushesToRecover is for some elections, a failover and a recall, each of several writes.
	flushesToRecover = 100
)

// loseEachOther kills the hosts of the core, one at a time.
func (s *sickness) loseEachOther() error {
	w, slow := s.w, s.sick[0]
	if len(w.plan.live.ailments) > 1 || slow.flush == 0 || slow.flush >= silentFlush {
		return nil
	}
	for k, victim := range s.core {
		if isWorker(victim) {
			continue
		}
		left := slices.Delete(slices.Clone(s.core), k, k+1)
		w.await(200*time.Millisecond, func() error {
			if w.fleet.Lags(s.core) {
				return fmt.Errorf("a healthy member is not in sync beside a slow disk [%v]", s)
			}
			return w.fleet.Suffices(s.core)
		})
		if err := w.fleet.Suffices(append(slices.Clone(left), slow.i)); err != nil {
			w.trace.add("%s is needed: %v", nodeID(victim), err)
			continue
		}
		w.trace.add("%s dies beside the slow disk; %s", nodeID(victim), w.roles(left))
		total.events.Add("death beside a slow disk")
		w.fleet.Bury(victim)
		err := s.servesAgain(left, grace+flushesToRecover*slow.flush)
		if w.fleet.Cure(victim); err != nil {
			return fmt.Errorf("second fault: without %s, %w", nodeID(victim), err)
		}
	}
	return nil
}

// servesAgain waits until each probe's group takes a write that no earlier lease can have allowed.
func (s *sickness) servesAgain(hosts rig.Core, limit time.Duration) error {
	died := time.Now()
	ctx, cancel := context.WithTimeout(s.w.t.Context(), limit)
	defer cancel()
	s.w.schedule.Pass(cluster.MaxFittedLease)
	for _, p := range s.probes.all {
		for turn := 0; ; turn++ {
			err := p.write(ctx, s.w.fleet.Node(hosts[turn%len(hosts)]))
			if err == nil {
				break
			}
			if ctx.Err() != nil {
				return fmt.Errorf("no write of %s has succeeded within %v: %w", p.key, limit, err)
			}
			s.w.schedule.Pass(probePause)
		}
	}
	s.w.trace.add("writes succeed after %v", time.Since(died))
	return nil
}
