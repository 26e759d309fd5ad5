package diagnose

import (
	"errors"
	"testing"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/survey"
	"github.com/hessonite/kv/kvhttp/report"
)

func TestASilentReplicaCountsOnlyWhileItKeepsUpWithItsPrimary(t *testing.T) {
	primary := cluster.MemberID{Node: "a", Store: cluster.StoreID{1}}
	silent := cluster.MemberID{Node: "b", Store: cluster.StoreID{2}}
	g := cluster.Group{Primary: primary, Members: []cluster.Member{
		{MemberID: primary, InSync: true}, {MemberID: silent, InSync: true}}}
	for name, tt := range map[string]struct {
		need int
		link survey.Replica
		want int
	}{
		"it has died":                   {2, survey.Replica{}, 1},
		"writes wait for it":            {2, survey.Replica{Linked: true, LagTime: 2 * time.Second}, 1},
		"only the reporter is cut off":  {2, survey.Replica{Linked: true}, 0},
		"the primary is enough":         {1, survey.Replica{}, 0},
		"the primary's release is v0.9": {0, survey.Replica{}, 0},
	} {
		tt.link.Store, tt.link.InSync = silent.Store, true
		c := newReportBuilder(survey.Result{Answers: map[cluster.NodeID]survey.Answer{
			"a": {Node: survey.Node{Need: tt.need, Replicas: []survey.Replica{tt.link}}},
			"b": {Err: errors.New("refused")},
		}})
		if got := c.lacksInSync(g); got != tt.want {
			t.Errorf("%s: got %d missing members, want %d", name, got, tt.want)
		}
	}
}

func TestOnlyTheSoundStartOfALoneHostIsExcused(t *testing.T) {
	for name, tt := range map[string]struct {
		addr      string
		node      survey.Node
		isExcused bool
	}{
		"sound":            {survey.LoneAddr, survey.Node{JustOpened: true}, true},
		"it takes long":    {survey.LoneAddr, survey.Node{}, false},
		"its disk is full": {survey.LoneAddr, survey.Node{JustOpened: true, DiskFull: true}, false},
		"it has peers":     {"n1:7000", survey.Node{JustOpened: true}, false},
	} {
		r := ClusterReport(survey.Result{By: "n1",
			Answers: map[cluster.NodeID]survey.Answer{"n1": {Node: tt.node}},
			Quorum: &cluster.Quorum{Voters: []cluster.Voter{
				{ID: "n1", Addr: tt.addr, Answers: true, Votes: true}}}})
		want := report.VerdictAct
		if tt.isExcused {
			want = report.VerdictBusy
		}
		if r.Verdict != want || r.Serving || r.Healthy {
			t.Errorf("%s: got %s, %q and %+v, want %s", name, r.Verdict, r.Text, r.Problems, want)
		}
	}
}
