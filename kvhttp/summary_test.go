//go:build heavy

package kvhttp

import (
	"strings"
	"testing"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvhttp/internal/diagnose"
	"github.com/hessonite/kv/kvhttp/report"
	"github.com/hessonite/kv/replica"
)

// What a person is told depends on more than the state.
func TestSummaries(t *testing.T) {
	testkit.Slow(t)
	state := func(s replica.State, change func(n *fake)) *fake {
		n := in(replica.Row{State: s})
		change(n)
		return n
	}
	group := func(change func(g *cluster.Group)) func(n *fake) {
		return func(n *fake) {
			g := n.v.Groups[testGroup]
			change(&g)
			n.v.Groups[testGroup] = g
		}
	}
	replicas := func(r ...kv.ReplicaStatus) func(n *fake) {
		return func(n *fake) { n.s.Replicas = r }
	}
	good, out, away := kv.ReplicaStatus{ID: "n1", InSync: true, Linked: true},
		kv.ReplicaStatus{ID: "n3", Linked: true}, kv.ReplicaStatus{ID: "n4", InSync: true}
	joining := in(replica.Row{State: replica.Joining, Phase: replica.Waiting})
	joining.s.Sync.Err = wrapped(kv.ErrFull)
	for _, c := range []struct {
		name    string
		node    *fake
		verdict report.Verdict
		heals   report.Heals
		says    string // in the text or the advice
	}{
		{"primary, all well", state(replica.Primary, func(*fake) {}), report.VerdictOK,
			report.HealsNothing,
			"its replica is in sync"},
		{"primary, two", state(replica.Primary, replicas(good, good)), report.VerdictOK,
			report.HealsNothing,
			"both replicas are in sync"},
		{"primary, three", state(replica.Primary, replicas(good, good, good)), report.VerdictOK,
			report.HealsNothing, "all 3 replicas are in sync"},
		{"primary, alone", state(replica.Primary, replicas()), report.VerdictWatch, report.HealsNo,
			"no replica"},
		{"primary, one of two", state(replica.Primary, replicas(good, out)), report.VerdictWatch,
			report.HealsMaybe, "1 of 2 replicas are in sync"},
		{"primary, none of one", state(replica.Primary, replicas(out)), report.VerdictWatch,
			report.HealsMaybe,
			"nobody could take over"},
		{"primary, one away", state(replica.Primary, replicas(good, away)), report.VerdictWatch,
			report.HealsYes,
			"no link from n4"},
		{"primary, slowed", state(replica.Primary, func(n *fake) { n.s.WriteRate = 1000 }),
			report.VerdictBusy, report.HealsYes, "slows writers"},
		{"primary, no lease", state(replica.Primary, func(n *fake) { n.s.CanWrite = false }),
			report.VerdictWatch, report.HealsMaybe, "lease"},
		{"following, not in sync", state(replica.Following,
			group(func(g *cluster.Group) { g.Members[1].InSync = false })), report.VerdictBusy,
			report.HealsYes,
			"not count as in sync"},
		{"following, failover", state(replica.Following,
			group(func(g *cluster.Group) { g.Transition.Kind = cluster.Failover })),
			report.VerdictWatch,
			report.HealsMaybe, "changing its primary"},
		{"stale, no primary", state(replica.Stale, func(n *fake) { n.s.Primary = "" }),
			report.VerdictWatch, report.HealsMaybe, "no primary to follow"},
		{"fenced, just now", state(replica.Fenced, func(*fake) {}), report.VerdictWatch,
			report.HealsMaybe,
			"no lease"},
		{"fenced, for long", state(replica.Fenced,
			func(n *fake) { n.s.Since = testTime.Add(-time.Minute) }), report.VerdictAct,
			report.HealsMaybe,
			"coordinator"},
		{"fenced, failover", state(replica.Fenced,
			group(func(g *cluster.Group) { g.Transition.Kind = cluster.Failover })),
			report.VerdictWatch,
			report.HealsMaybe, "a failover of its group is under way"},
		{"fenced, hand-over", state(replica.Fenced,
			group(func(g *cluster.Group) { g.Transition.Kind = cluster.HandOver })),
			report.VerdictWatch,
			report.HealsMaybe, "hand-over"},
		{"unassigned, unknown", state(replica.Unassigned,
			func(n *fake) { delete(n.v.Nodes, "n2") }), report.VerdictWatch, report.HealsMaybe,
			"quorum"},
		{"unassigned, gave up", state(replica.Unassigned, func(n *fake) { n.s.Reason = errPlain }),
			report.VerdictAct, report.HealsNo, "Remove the cause"},
		{"unassigned, nobody leads", state(replica.Unassigned, func(n *fake) { n.v.Groups = nil }),
			report.VerdictWatch, report.HealsMaybe, "Bring back the nodes"},
		{"a full disk", joining, report.VerdictAct, report.HealsNo, "There is no space"},
		{"a broken disk", state(replica.Failed, func(n *fake) { n.s.Reason = wrapped(kv.ErrDisk) }),
			report.VerdictAct, report.HealsNo, "full, read-only or broken"},
		{"a damaged file", state(replica.Failed,
			func(n *fake) { n.s.Reason = wrapped(kv.ErrDamaged) }), report.VerdictAct,
			report.HealsNo,
			"restore a backup"},
		{"no quorum",
			state(replica.Stale, func(n *fake) { n.s.Sync.Err = wrapped(kv.ErrNoQuorum) }),
			report.VerdictWatch, report.HealsMaybe, "has no quorum"},
		{"a hint", state(replica.Stale, func(n *fake) {
			n.s.Sync.Err = wrapped(&kv.OpError{Op: "replicate", Err: errPlain,
				Hint: "turn it off and on", Heals: true})
		}), report.VerdictWatch, report.HealsYes, "Turn it off and on. See whether n1 runs"},
	} {
		t.Run(c.name, func(t *testing.T) {
			got := diagnose.Summarize(c.node.picture())
			if got.Verdict != c.verdict || got.Heals != c.heals ||
				!strings.Contains(got.Text+" "+got.Advice, c.says) {
				t.Errorf("%+v", got)
			}
			get(t, newStatus(c.node), "/", 200)
		})
	}
}
