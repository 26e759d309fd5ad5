//go:build heavy

package health

import (
	"slices"
	"testing"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/testing/testkit"
)

// The only successor seals too late, so each failover promotes the sick primary again. The group
// takes no writes during a failover, and slow writes are better than none.
func TestAPrimaryThatDeclinesInVainServesMostOfTheTime(t *testing.T) {
	testkit.Slow(t)
	const lasts, failover = 20 * time.Minute, 2 * time.Second
	for name, sicken := range map[string]func(*Signs){
		"starved":   func(s *Signs) { s.Self.Delay = 600 * ms },
		"slow disk": func(s *Signs) { s.Self.Pace = Pace{Lag: 400 * ms, Busy: Period} },
	} {
		var memory Memory
		var served, ends, servesFrom, lastTry time.Duration
		epoch := cluster.Epoch(1)
		for at := time.Duration(0); at < lasts; at += Period {
			s := signsAt(at, nil)
			sicken(&s)
			if at < ends {
				s.Group.Transition.Kind, s.Self.Health = cluster.Failover, cluster.Health{Declines: true}
			} else if at == ends && at > 0 {
				epoch++
			}
			s.Group.Epoch, s.Serves, s.Leased = epoch, at >= servesFrom, at >= servesFrom
			if s.Serves {
				served += Period
			}
			var v Verdict
			v, memory = Judge(memory, s)
			if at >= ends && (v.Declines || v.HandOver != "") {
				ends, servesFrom, lastTry = at+failover, at+failover+time.Second, at
			}
		}
		if served < lasts*9/10 || lastTry < lasts/2 {
			t.Errorf("%s: of %v it has served for %v, and has last given way after %v",
				name, lasts, served, lastTry)
		}
	}
}

// Each host is sick only while it leads. The role must come to rest, or nearly so.
func TestSickHostsPassTheRoleOnEverMoreRarely(t *testing.T) {
	testkit.Slow(t)
	memories, declines := map[cluster.NodeID]Memory{}, map[cluster.NodeID]bool{}
	primary, epoch := cluster.NodeID("P"), cluster.Epoch(1)
	var changes []time.Duration
	for at := time.Duration(0); at < 40*time.Minute; at += IdlePeriod {
		next := primary
		for i := range 3 {
			s := signsAt(at, nil)
			all := append([]Member{s.Self}, s.Others...)
			for j := range all {
				all[j].Health.Declines = declines[all[j].Node]
			}
			s.Self, s.Others = all[i], slices.Delete(slices.Clone(all), i, i+1)
			s.Group.Primary.Node, s.Group.Epoch = primary, epoch
			if s.Serves = s.Self.Node == primary; s.Serves {
				s.Self.Pace = Pace{Lag: 100 * ms, Busy: IdlePeriod}
			}
			var v Verdict
			v, memories[s.Self.Node] = Judge(memories[s.Self.Node], s)
			if declines[s.Self.Node] = v.Declines; v.HandOver != "" {
				next = v.HandOver
			}
		}
		if next != primary {
			primary, epoch, changes = next, epoch+1, append(changes, at.Round(time.Minute))
		}
	}
	if n := len(changes); n < 8 || n > 24 || changes[n-5] > 16*time.Minute {
		t.Errorf("the role has changed %d times: %v", len(changes), changes)
	}
}
