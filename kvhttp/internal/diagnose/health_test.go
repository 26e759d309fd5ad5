//go:build heavy

package diagnose

import (
	"fmt"
	"os"
	"regexp"
	"testing"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/survey"
	"github.com/hessonite/kv/replica"
)

// addThird adds the member c, which follows, and which the view keeps out for a cause.
func (c *clusterCase) addThird(cause cluster.Ailment) (*cluster.Member, *survey.Replica) {
	m := cluster.Member{MemberID: cluster.MemberID{Node: "c", Store: cluster.StoreID{3}},
		InSync: cause == cluster.Well, Health: cluster.Health{Sidelined: cause}}
	c.g.Members, c.Answers["c"] = append(c.g.Members, m), c.b
	c.a.Replicas = append(c.a.Replicas,
		survey.Replica{Store: m.Store, InSync: m.InSync, Linked: true})
	return &c.g.Members[2], &c.a.Replicas[1]
}

func TestReportNamesTheSickHost(t *testing.T) {
	type c = *clusterCase
	only := func(kind, text string) string {
		return `Problems:\[{Kind:` + kind + ` [^}]*` + text + `[^}]*}\] `
	}
	out := func(cause cluster.Ailment) func(c) { return func(c c) { c.addThird(cause) } }
	for want, spoil := range map[string]func(c){
		"Verdict:watch Text:Reads and writes work, but c is sick.*InSync:false.*" +
			"Text:sidelined, slow disk": out(cluster.SlowDisk),
		only("sick_disk", "disk hangs. It is sidelined"): out(cluster.HungDisk),
		only("sick_link", "its link is slow"):            out(cluster.SlowLink),
		only("sick_link", "its link to its group"):       out(cluster.Unreachable),
		only("sick_cpu", "processors are overload"):      out(cluster.Starved),
		only("sick_disk", "its disk is slow"): func(c c) { // before the view records it
			m, link := c.addThird(cluster.Well)
			m.InSync, link.InSync, link.Cause = false, false, cluster.SlowDisk
		},
		only("sick_cpu", "c is sick"): func(c c) { // its primary is of an earlier release
			m, link := c.addThird(cluster.Well)
			m.InSync, link.InSync, link.Sidelined = false, false, true
		},
		only("no_answer", "No answer from c"): func(c c) {
			c.addThird(cluster.Unreachable)
			c.Answers["c"] = survey.Answer{Err: os.ErrClosed}
		},
		only("disk_full", "writes go on without it"): func(c c) {
			c.addThird(cluster.FullDisk)
			full := c.b
			full.DiskFull, full.Trouble = true, cluster.FullDisk
			c.Answers["c"] = full
		},
		only("node_failed", "Its host then reopens it"): func(c c) {
			c.addThird(cluster.FailedStore)
			c.Answers["c"] = survey.Answer{Node: survey.Node{State: "Failed"}}
			c.View.Placement.Copies = 3
		},
		"Verdict:act Text:Reads work, but writes fail, because a is sick.*" +
			only("sick_disk", "hangs. It still leads"): func(c c) {
			c.a.Trouble = cluster.HungDisk
		},
		"primary_declines.*failover b.*dead_slots.*given up its role.*kvctl failover b": func(c c) {
			c.g.Members[0].Health = cluster.Health{Trouble: cluster.Unreachable, Declines: true}
			c.a.Reads, c.a.LSN = cluster.SlotSet{}, 9
		},
		`Verdict:ok.*Settled:true.*Kind:declines.*Nodes:\[b\]`: func(c c) {
			c.g.Members[1].Health.Declines = true
		},
		`Verdict:ok.*Settled:true Problems:\[\].*follows, far.*Kind:far.*150 ms`: func(c c) {
			_, link := c.addThird(cluster.Far)
			link.Distance = 150 * time.Millisecond
		},
		"InSync:false.*not_in_sync": func(c c) { // the view is out of date
			_, link := c.addThird(cluster.Far)
			link.Linked = false
		},
		"Verdict:ok.*Kind:distance.*c, with a round trip of 150 ms.*SidelineFar": func(c c) {
			_, link := c.addThird(cluster.Well)
			link.Distance, link.Far = 150*time.Millisecond, true
		},
		"Verdict:watch.*" + only("overloaded", `a is overloaded.*replica "b"`): func(c c) {
			c.a.Overload, c.a.OverloadPeer = "replica", "b"
		},
		only("slow_voters", "a waits 600 ms"): func(c c) {
			c.a.Renewal = 600 * time.Millisecond
		},
		"dead_slots[^}]*disks of the voters are too slow": func(c c) {
			c.a.Renewal, c.a.Reads = 5*time.Second, cluster.SlotSet{}
		},
		`Verdict:ok.*Problems:\[\]`: func(c c) { // the distance explains it
			c.a.Renewal, c.b.Took = 600*time.Millisecond, 300*time.Millisecond
		},
	} {
		state := newClusterCase()
		spoil(state)
		if got := fmt.Sprintf("%+v", state.report()); !regexp.MustCompile(want).MatchString(got) {
			t.Errorf("%q is missing in %.900s", want, got)
		}
	}
}

func TestSummaryNamesTheSickHost(t *testing.T) {
	type c = *clusterCase
	type s = *kv.Status
	third := func(r kv.ReplicaStatus) func(c, s) {
		return func(_ c, s s) {
			r.ID, r.Linked, r.Distance = "c", true, 150*time.Millisecond
			if s.Replicas = append(s.Replicas, r); r.Cause > cluster.Far {
				s.Sick = []kv.SickMember{{ID: "c", Ailment: r.Cause, Sidelined: true}}
			}
		}
	}
	follows := func(s s) { s.ID, s.State, s.Role = "b", replica.Following, replica.RoleReplica }
	for want, spoil := range map[string]func(c, s){
		"watch .*1 of 2 replicas.* c is sidelined: its link is slow.*Look at c": third(
			kv.ReplicaStatus{Sidelined: true, Cause: cluster.SlowLink}),
		`ok .*c is far away \(150 ms\)`: third(
			kv.ReplicaStatus{Sidelined: true, Cause: cluster.Far}),
		"ok .*Every write waits 150 ms for c": third(kv.ReplicaStatus{InSync: true, Far: true}),
		`watch b has caught up[^.]*\. c is sick: its disk hangs\. Look`: func(_ c, s s) {
			follows(s)
			s.Sick = []kv.SickMember{
				{ID: "c", Ailment: cluster.SlowDisk}, {ID: "c#2", Ailment: cluster.HungDisk}}
		},
		"ok b follows a from far away": func(c c, s s) {
			follows(s)
			c.g.Members[1].InSync, c.g.Members[1].Health.Sidelined = false, cluster.Far
		},
		"act a is primary, and its disk hangs": func(_ c, s s) { s.Trouble = cluster.HungDisk },
		"act a asks to be replaced.*its link.*manual": func(c c, _ s) {
			c.g.Members[0].Health = cluster.Health{Trouble: cluster.Unreachable, Declines: true}
		},
		"have taken 5000 ms.*disks are slow": func(_ c, s s) {
			s.State, s.Renewal = replica.Fenced, 5*time.Second
		},
	} {
		state := newClusterCase()
		status := kv.Status{ID: "a", State: replica.Primary, Role: replica.RolePrimary, Slots: 1,
			CanWrite: true, Group: state.g.ID, Primary: "a",
			Replicas: []kv.ReplicaStatus{{ID: "b", InSync: true, Linked: true}}}
		spoil(state, &status)
		v := cluster.View{Groups: map[cluster.GroupID]cluster.Group{state.g.ID: state.g}}
		got := fmt.Sprint(Summarize(Snapshot{Status: status, View: v}))
		if !regexp.MustCompile(want).MatchString(got) {
			t.Errorf("%q is missing in %s", want, got)
		}
	}
}
