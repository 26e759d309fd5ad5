//go:build heavy

package diagnose

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/survey"
	"github.com/hessonite/kv/kvhttp/report"
)

// clusterCase is a healthy group of the primary a and the replica b, for a test to spoil.
type clusterCase struct {
	survey.Result
	g    cluster.Group
	a, b survey.Answer
}

func newClusterCase() *clusterCase {
	a, b := cluster.MemberID{Node: "a"}, cluster.MemberID{Node: "b", Store: cluster.StoreID{2}}
	c := &clusterCase{g: cluster.Group{ID: cluster.GroupID{1}, Primary: a,
		Slots:   cluster.AllSlots(),
		Members: []cluster.Member{{MemberID: a, InSync: true}, {MemberID: b, InSync: true}}}}
	c.Result = survey.Result{At: time.Now(), By: "a", Answers: map[cluster.NodeID]survey.Answer{},
		Quorum: &cluster.Quorum{Leader: "a"}}
	for _, id := range []string{"a", "b", "c"} {
		c.Quorum.Voters = append(c.Quorum.Voters, cluster.Voter{ID: id, Answers: true, Votes: true})
	}
	c.a.Node = survey.Node{State: "Primary", Group: c.g.ID, Reads: c.g.Slots, Writes: c.g.Slots,
		Replicas: []survey.Replica{{Store: b.Store, InSync: true, Linked: true}}}
	c.b.Node = survey.Node{State: "Following", Group: c.g.ID, Linked: true}
	return c
}

func (c *clusterCase) report() report.ClusterReport { return c.builder().build() }

func (c *clusterCase) builder() *reportBuilder {
	c.Answers["a"], c.Answers["b"] = c.a, c.b
	c.View.Groups = map[cluster.GroupID]cluster.Group{c.g.ID: c.g}
	return newReportBuilder(c.Result)
}

// losePower has both members come back unsure of their last writes. b has more of them.
func (c *clusterCase) losePower() {
	c.g.Primary = cluster.MemberID{}
	for i := range c.g.Members {
		c.g.Members[i].InSync, c.g.Members[i].Unsure = false, true
	}
	c.a.Holds, c.b.Holds, c.b.LSN = c.g.ID, c.g.ID, 1
}

// These states are too short, or too rare, to be caught in a running cluster.
func TestProblemsOfRareStates(t *testing.T) {
	type c = *clusterCase
	half := cluster.Slots(0, 8191)
	for want, spoil := range map[string]func(c){
		"Verdict:ok.*Settled:true":          func(c) {},
		"InSync:false H.*not_in_sync":       func(c c) { c.a.Replicas[0].Linked = false },
		"InSync:false H.*unknown_node":      func(c c) { c.b.Incarnation++ },
		"InSync:false H.*voter_short":       func(c c) { c.Quorum.Voters[2].Votes = false },
		"InSync:false H.*no_leader":         func(c c) { c.Quorum.Leader = "" },
		"InSync:false H.*few_copies":        func(c c) { c.View.Placement.Copies = 3 },
		"InSync:false H.*Kind:handover":     func(c c) { c.g.Transition.Kind = cluster.HandOver },
		"Serving:false.*writes_held":        func(c c) { c.a.Writes = half },
		"Healthy:true.*cert_expiring.* 1 h": func(c c) { c.b.CertExpires = c.At.Add(time.Hour) },
		"Healthy:false.*cert_expired":       func(c c) { c.b.CertExpires = c.At },
		"Settled:false.*next: why":          func(c c) { c.b.Plan.Next = "why" },
		`\[{Kind:no_answer[^}]*2 of 3 vote[^}]*-wait healthy[^}]*} {Kind:no_replica`: func(c c) {
			c.b, c.Quorum.Voters[1] = survey.Answer{Err: os.ErrClosed}, cluster.Voter{ID: "b"}
		},
		"voter_short.*kvctl status -wait healthy": func(c c) {
			c.Quorum.Voters[2] = cluster.Voter{ID: "c"}
		},
		"voter_short.*kvctl voters remove c": func(c c) {
			c.Quorum.Voters[2], c.Away = cluster.Voter{ID: "c"}, map[cluster.NodeID]bool{"c": true}
		},
		"failover_waits.*directory of b is a copy.*kvctl failover -force b": func(c c) {
			c.g.Primary, c.g.Members = cluster.MemberID{}, c.g.Members[1:]
			m := &c.g.Members[0]
			m.InSync, m.Unsure, m.Store = false, true, cluster.NewCopyID(m.Store, 0)
		},
		"failover_waits.*of power.* a and b.*All members run.*-force b.*BestCopy:b": c.losePower,
		"failover_waits.*loss of power.*Start b, so.*-force a.*BestCopy:a": func(c c) {
			c.losePower()
			c.b = survey.Answer{Err: os.ErrClosed}
		},
		`Verdict:busy.*Healthy:false Settled:false Problems:\[\].*Kind:parts Text:b is not ready: x`: func(c c) {
			c.b.Plan.PartPending = "x"
		},
		"Verdict:watch.*Healthy:false.*part_failed.*on host b. Cause: x": func(c c) {
			c.b.Plan.PartFailed = "x"
		},
		"Verdict:act.*part_failed.*No other host is ready": func(c c) {
			c.a.Plan.PartPending, c.b.Plan.PartFailed = "x", "x"
		},
		"few_voters":         func(c c) { c.Quorum.Voters = c.Quorum.Voters[:2] },
		"move_failed":        func(c c) { c.b.Plan.Err = "why" },
		"low_level":          func(c c) { c.a.MaxLevel, c.b.MaxLevel = 1, 1 },
		"Host:b Addr: URL: ": func(c c) { c.b.URL = "javascript:alert(1)" },
		`With RaiseLevelAfter, it waits\. To raise it now`: func(c c) {
			c.a.MaxLevel, c.b.MaxLevel, c.b.Plan.Upgrade = 1, 1, "it waits"
		},
		`Verdict:ok.*Problems:\[\].*unprotected Text:a is open. Not protected either: b\.`: func(c c) {
			c.a.Unprotected, c.b.Unprotected = "is open", "is open"
			c.Answers["b#2"] = survey.Answer{Node: survey.Node{Unprotected: "is open"}}
		},
		`Settled:true Problems:\[\].*starved.* b \(1900 ms\) and a \(150 ms\)\.`: func(c c) {
			c.a.Starved, c.a.Delay = true, 150*time.Millisecond
			c.b.Starved, c.b.Delay = true, 1900*time.Millisecond
		},
		"SchedulingDelaySeconds:0.05 .*Notices:\\[\\]": func(c c) {
			c.a.Delay = 50 * time.Millisecond
		},
		"Verdict:busy.*Healthy:true Settled:false.*Index:building.*" +
			"Kind:index Text:b builds its key index Group.*Percent:42": func(c c) {
			c.b.Index, c.b.IndexPercent = "building", 42
		},
		"b builds its key index; a hand-over or split to it waits": func(c c) {
			c.b.Index, c.a.Replicas[0].IndexAwaited = "none", true
		},
		"archive_late.*backup in the archive main is 11 min.* old.*disk full": func(c c) {
			c.a.Archive = &survey.Archive{Name: "main", Age: time.Second, WarnAfter: time.Minute}
			c.b.Archive = &survey.Archive{Name: "main", LastCut: time.Unix(1, 0),
				Age: 11 * time.Minute, WarnAfter: time.Minute, Failure: "disk full"}
		},
		"Healthy:true.*not_encrypted.*encrypted on a, but lies in plain text on b": func(c c) {
			c.a.KeyID, c.b.KeyID = "0123456789abcdef", survey.NoKey
		},
		`Problems:\[\].*KeyID:k1.*KeyID:k2`: func(c c) { c.a.KeyID, c.b.KeyID = "k1", "k2" },
		`Problems:\[\].*KeyID:k3`:           func(c c) { c.a.KeyID = "k3" }, // b is older
		"archive_late.*no room": func(c c) { // only the holder knows
			a := survey.Archive{Name: "main", LastCut: time.Unix(1, 0), Age: time.Hour}
			c.a.Archive = new(a)
			a.Age, a.Failure = time.Minute, "no room"
			c.b.Archive = &a
		},
		"archive_late.*archive far has got no backup in": func(c c) {
			c.a.Archive = &survey.Archive{Name: "main", Age: time.Second, WarnAfter: time.Minute}
			c.b.Archive = &survey.Archive{Name: "far", Age: time.Hour, WarnAfter: time.Minute}
		},
		`Problems:\[\].*Archive:0x`: func(c c) { // a is cut off from the news
			c.a.Archive = &survey.Archive{Name: "main", Age: time.Hour, WarnAfter: time.Minute}
			c.b.Archive = &survey.Archive{Name: "main", LastCut: time.Now(), WarnAfter: time.Minute}
		},
		"stuck_intent.*on a for 11 s.*slot 9000, in group.*primary, a,": func(c c) {
			c.a.Transactions = intentOf(11 * time.Second)
		},
		"stuck_intent.*slot 9000, which no group holds.*assign -adopt": func(c c) {
			c.a.Transactions, c.g.Slots = intentOf(time.Hour), half
		},
		"stuck_intent.*which has no primary.*-wait serving": func(c c) {
			c.b.Transactions, c.g.Primary = intentOf(time.Hour), cluster.MemberID{}
		},
		`Problems:\[\].*Transactions:0x`: func(c c) {
			c.a.Transactions = intentOf(9 * time.Second)
		},
		`Problems:\[\].*SchedulingDelaySeconds:1 `: func(c c) {
			c.a.Transactions = intentOf(11 * time.Second)
			c.b.Delay = time.Second
		},
		"kvctl release a 0-8191.*Dead:8192": func(c c) {
			c.a.Reads, c.a.GivenAway = c.g.Slots.Minus(half), half
		},
		"Kind:dead_slots.*has just started": func(c c) { // and no advice to restore a backup
			c.a.Incarnation, c.b.Incarnation = 1, 1
			c.a.Node, c.b.State = survey.Node{Incarnation: 1}, "Opening"
		},
		"Kind:split.*8,192 slots to b.*Percent:100": func(c c) {
			c.g.Splitting = cluster.SplitPlan{Slots: half, To: []cluster.NodeID{"b"}}
		},
		"voter_lost.*kvctl voters remove -- '-yes; x'": func(c c) {
			c.Quorum.Voters[2] = cluster.Voter{ID: "-yes; x", Answers: true, Emptied: true}
		},
		"InSync:false H.*few_copies.*has 2 of 3 copies": func(c c) { // one has lost its disk
			m := cluster.MemberID{Node: "b#2", Store: cluster.StoreID{3}}
			c.g.Members = append(c.g.Members, cluster.Member{MemberID: m, InSync: true})
			c.a.Replicas = append(c.a.Replicas, c.a.Replicas[0])
			c.a.Replicas[1].Store, c.Answers[m.Node], c.View.Placement.Copies = m.Store, c.b, 3
		},
		"majority_lost.*stop a and b.*highest term": func(c c) { // a longer log may be older
			c.Quorum.Leader, c.Quorum.Lost = "", os.ErrNotExist
			c.Quorum.Voters[0].Last, c.Quorum.Voters[1].Last = 9, 8
		},
		"InSync:false H.*gave_up.*And 196 more": func(c c) {
			for i := range 200 {
				id := cluster.NodeID(fmt.Sprint(i))
				c.Answers[id] = survey.Answer{Node: survey.Node{GaveUp: true}}
			}
		},
	} {
		state := newClusterCase()
		spoil(state)
		if got := fmt.Sprintf("%+v", state.report()); !regexp.MustCompile(want).MatchString(got) {
			t.Errorf("%q is missing in %.2000s", want, got)
		}
	}
}

func intentOf(age time.Duration) *survey.Transactions {
	return &survey.Transactions{Intents: 1, OldestIntent: age, OldestHome: 9000}
}

func TestTransactionsAddUp(t *testing.T) {
	c := newClusterCase()
	if r := c.report(); r.Transactions != nil || r.Nodes[0].Transactions != nil {
		t.Errorf("nodes of an earlier release have transactions: %+v", r.Transactions)
	}
	c.a.Transactions = &survey.Transactions{Calls: 1, Conflicts: 2, Retries: 3, Runs: 4, Intents: 5,
		Decisions: 6, OldestIntent: 7 * time.Second, OldestHome: 8}
	c.b.Transactions = &survey.Transactions{Calls: 10, Conflicts: 20, Retries: 30, Runs: 40,
		Intents: 50, Decisions: 60, OldestIntent: time.Second, OldestHome: 80}
	c.Answers["c"] = survey.Answer{Err: survey.ErrForeign}
	want := report.TransactionReport{Calls: 11, Conflicts: 22, Retries: 33, Runs: 44, Intents: 55,
		Decisions: 66, OldestIntentSeconds: 7, OldestIntentHome: 8}
	if got := c.report().Transactions; got == nil || *got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestProblemsAreDocumented(t *testing.T) {
	doc, err := os.ReadFile("../../../docs/tasks/troubleshooting.md")
	files, _ := filepath.Glob("problem_*s.go")
	if err != nil || len(files) == 0 {
		t.Fatal(files, err)
	}
	kinds := regexp.MustCompile(`(?:problem\(report.Verdict\w+,|Kind =) "(\w+)"`)
	for _, file := range files {
		code, _ := os.ReadFile(file)
		for _, m := range kinds.FindAllStringSubmatch(string(code), -1) {
			if !strings.Contains(string(doc), "| `"+m[1]+"` |") {
				t.Errorf("docs/tasks/troubleshooting.md lacks %s", m[1])
			}
		}
	}
}

// Whatever a primary answers, the slots add up, and none is unserved without a problem.
func FuzzSurveyAnswer(f *testing.F) {
	f.Add(survey.Encode(newClusterCase().a.Node))
	f.Add([]byte(`{"Reads":"0-99","Lacks":-1,"Sync":{},"Changes":[{"Took":5}]}`))
	f.Add([]byte(`{"Reads":"0-16383","DiskFull":true}`))
	f.Add([]byte(`{"Transactions":{"OldestIntent":99000000000,"OldestHome":65535}}`))
	f.Fuzz(func(t *testing.T, b []byte) {
		c := newClusterCase()
		c.a.Node, c.a.Err = survey.Decode[survey.Node](b)
		r := c.report()
		s := r.Slots
		if s.Served+s.ReadOnly+s.Dead != s.Total || s.Dead > 0 && r.Verdict != report.VerdictAct ||
			!r.Serving && len(r.Problems) == 0 {
			t.Errorf("%+v", r)
		}
		for _, p := range r.Problems {
			if p.Text == "" || p.Remedy == "" || !strings.HasPrefix(p.Command, "kvctl ") {
				t.Errorf("%+v", p)
			}
		}
	})
}
