package kvprom

import (
	"testing"

	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/prometheus/common/expfmt"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
)

// whileDraining returns the metrics of a view in which each of them is 1.
func whileDraining(t *testing.T) (text string) {
	c := newCollector(ofAPrimary, nil)
	c.view = func() cluster.View {
		return cluster.View{
			Placement: cluster.Placement{Copies: 1, Paused: true},
			Hosts:     map[string]cluster.HostInfo{"a": {Draining: true}, "b": {Trouble: "full"}},
			Groups: map[cluster.GroupID]cluster.Group{{1}: {}, {2}: {
				Slots: cluster.AllSlots(), Move: cluster.Move{To: []cluster.NodeID{"b"}},
				Members: []cluster.Member{{MemberID: cluster.MemberID{Node: "a#2"}}},
			}},
		}
	}
	for _, f := range viewFamilies {
		b, err := testutil.CollectAndFormat(c, expfmt.TypeTextPlain, f.Name)
		if err != nil || f.value(c.view()) != 1 {
			t.Errorf("%s, %v", b, err)
		}
		text += string(b)
	}
	return text
}

func TestNodesThatComeAndGo(t *testing.T) {
	var nodes []*kv.Node
	c := NewHost(func() []*kv.Node { return nodes })
	for _, id := range []string{"a", "a#2"} {
		n, err := kv.Open(t.Context(), kv.Options{ID: id})
		if err != nil {
			t.Fatal(err)
		}
		defer n.Close()
		nodes = append(nodes, n)
		if got := testutil.CollectAndCount(c, "hessonite_can_read"); got != len(nodes) {
			t.Errorf("%d of %d nodes are shown", got, len(nodes))
		}
	}
}
