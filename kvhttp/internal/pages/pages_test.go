//go:build heavy

package pages

import (
	"fmt"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/kvhttp/report"
)

func TestOverviewLinks(t *testing.T) {
	o := makeOverview(Service{
		Report: report.ClusterReport{By: "a", Placement: &report.PlacementReport{}}})
	for _, c := range []struct{ id, url, want string }{
		{"a", "http://a/s/", "./"},
		{"a#2", "", "./?node=a%232"},
		{"b", "https://b/s/", "https://b/s/"},
		{"b#3", "http://[::1]:80/s/?x=1", "http://[::1]:80/s/?node=b%233&x=1"},
		{"b#3", "", ""},
		{"b", "javascript:alert(1)", ""},
	} {
		if got := o.link(report.ClusterNode{ID: c.id, Host: c.id[:1], URL: c.url}); got != c.want {
			t.Errorf("%+v: %q", c, got)
		}
	}
}

// Slots that are scattered make a bar of bounded length.
func TestSlotBar(t *testing.T) {
	got := spans(cluster.Slots(5, 9).Union(cluster.Slots(100, 100)))
	if !slices.Equal(got, []slotSpan{{5, 5}, {100, 1}}) {
		t.Errorf("%v", got)
	}
	var odd cluster.SlotSet
	for i := range cluster.Slot(500) {
		odd = odd.Union(cluster.Slots(2*i+1, 2*i+1))
	}
	odd = odd.Union(cluster.Slots(16383, 16383))
	if got := spans(odd); !slices.Equal(got, []slotSpan{{0, 1024}, {16320, 64}}) {
		t.Errorf("%v", got)
	}
	if got := spans(cluster.SlotSet{}); len(got) != 0 {
		t.Errorf("%v", got)
	}
}

func TestOverviewShowsTheWorstFirst(t *testing.T) {
	var found report.ClusterReport
	for i := 1000; i > 0; i-- {
		id := fmt.Sprint("kv-", i)
		found.Nodes = append(found.Nodes,
			report.ClusterNode{ID: id, Host: id, Verdict: report.VerdictOK})
	}
	found.Nodes[1].Verdict = report.VerdictAct
	for i, want := range []string{"kv-999", "kv-1", "kv-2"} {
		if got := makeOverview(Service{Report: found}).Nodes.First[i].ID; got != want {
			t.Errorf("row %d is %s, not %s", i, got, want)
		}
	}
	w := httptest.NewRecorder()
	NewRenderer().Cluster(w, httptest.NewRequest("GET", "/cluster", nil), Service{Report: found})
	if !strings.Contains(w.Body.String(), "500 more are in cluster.json") {
		t.Error("the page is not bounded")
	}
}
