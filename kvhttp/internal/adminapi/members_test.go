//go:build heavy

package adminapi

import (
	"strings"
	"testing"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/survey"
	"github.com/hessonite/kv/kvhttp/internal/diagnose"
)

// A process that has restarted may be empty, while the view still counts its former self.
func TestOrdersCountOnlyCopiesThatRun(t *testing.T) {
	for want, spoil := range map[string]func(*survey.Answer){
		"In sync after that: b": func(*survey.Answer) {},
		"NO OTHER MEMBER":       func(b *survey.Answer) { b.Incarnation++ },
		"may have the last":     func(b *survey.Answer) { b.State = "Closed" },
	} {
		a, b := cluster.MemberID{Node: "a"}, cluster.MemberID{Node: "b", Store: cluster.StoreID{2}}
		g := cluster.Group{ID: cluster.GroupID{1}, Primary: a, Slots: cluster.AllSlots(),
			Members: []cluster.Member{{MemberID: a, InSync: true}, {MemberID: b, InSync: true}}}
		primary := survey.Answer{Node: survey.Node{State: "Primary", Group: g.ID, Reads: g.Slots,
			Writes:   g.Slots,
			Replicas: []survey.Replica{{Store: b.Store, InSync: true, Linked: true}}}}
		replica := survey.Answer{Node: survey.Node{State: "Following", Group: g.ID, Linked: true}}
		spoil(&replica)
		found := survey.Result{By: "a",
			View:    cluster.View{Groups: map[cluster.GroupID]cluster.Group{g.ID: g}},
			Answers: map[cluster.NodeID]survey.Answer{"a": primary, "b": replica}}
		o := &order{found: diagnose.ClusterReport(found), view: found.View}
		if o.warnOfLeaving("a"); !strings.Contains(o.text[0], want) {
			t.Errorf("%q is missing in %q", want, o.text)
		}
	}
}
