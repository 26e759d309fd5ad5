//go:build heavy

package kvhttp

import (
	"encoding/json"
	"net/http"
	"strings"
	"testing"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/kvhttp/report"
	"github.com/hessonite/kv/replica"
)

func TestOverviewIsServedBesideTheNode(t *testing.T) {
	n, err := kv.Open(t.Context(), kv.Options{ID: "n1"})
	if err != nil {
		t.Fatal(err)
	}
	defer n.Close()
	h := Status(n)
	for _, prefix := range []string{"", "/kv", "/kv/"} {
		h := http.StripPrefix(prefix, h)
		for url, link := range map[string]string{"/kv/": "cluster", "/kv/cluster": "cluster.json"} {
			if !strings.Contains(get(t, h, url, 200).Body.String(), `href="`+link+`"`) {
				t.Errorf("%s has no link to %s", url, link)
			}
		}
		var r report.ClusterReport
		err := json.Unmarshal(get(t, h, "/kv/cluster.json", 200).Body.Bytes(), &r)
		if err != nil || r.By != "n1" || !r.Healthy {
			t.Errorf("%v: %+v", err, r)
		}
	}
	if err := n.Close(); err != nil {
		t.Fatal(err)
	}
	get(t, h, "/cluster.json", 503)
	page := wellFormed(t, get(t, h, "/cluster", 503).Body.String())
	if !strings.Contains(page, "n1 cannot ask the cluster") {
		t.Error(page)
	}
}

func TestOverviewRemembersTheLinkOfASilentNode(t *testing.T) {
	n := &fake{}
	h := newStatus(n)
	for _, b := range []report.ClusterNode{{Answers: true, URL: "http://b/"}, {}, {}} {
		b.ID, b.Host = "b", "b"
		n.found.Nodes = []report.ClusterNode{b}
		if !strings.Contains(get(t, h, "/cluster", 200).Body.String(), `href="http://b/"`) {
			t.Errorf("no link to %+v", b)
		}
	}
}

func TestOverviewKeepsTextAsText(t *testing.T) {
	const x = `'"><img src=x><script>1</script>`
	n := &fake{found: report.ClusterReport{Cluster: x, By: x, Text: x + "\u202e\x1b",
		Problems: []report.Problem{{Text: x, Remedy: x, Command: x}},
		Groups:   []report.ClusterGroup{{ID: x, Name: x, Members: []string{x}}},
		Nodes: []report.ClusterNode{{ID: x, Addr: x, Text: x, Error: x},
			{URL: "http://b/" + x}},
		Quorum: &report.ClusterQuorum{Leader: x,
			Voters: []report.ClusterVoter{{ID: x, Addr: x, Error: x}}},
		Work:   []report.ClusterWork{{Text: x}},
		Events: []report.ClusterEvent{{Text: x, Group: x}},
		Placement: &report.PlacementReport{Hosts: []report.HostReport{{ID: x, Zone: x,
			Trouble: x}}},
	}}
	html := get(t, newStatus(n), "/cluster", 200).Body.String()
	if strings.Count(html, "<script") != 1 || strings.Contains(html, "<img") ||
		strings.ContainsAny(html, "\u202e\x1b") || strings.Count(wellFormed(t, html), x) < 20 {
		t.Error(html)
	}
}

func TestSiblingsHavePages(t *testing.T) {
	n, other := in(replica.Row{State: replica.Following}), in(replica.Row{State: replica.Primary})
	other.s.ID, n.others = "n2#2", []subject{n, other}
	h := newStatus(n)
	html := get(t, h, "/?node=n2%232", 200).Body.String()
	if !strings.Contains(html, "n2#2 is primary") ||
		!strings.Contains(html, `href="status.json?node=n2%232"`) {
		t.Error("this is not the page of n2#2")
	}
	other.watch(replica.Transition{Cause: errPlain})
	if !strings.Contains(get(t, h, "/status.json?node=n2%232", 200).Body.String(), "it broke") {
		t.Error("its history is not kept")
	}
	moved := get(t, http.StripPrefix("/kv", h), "/kv?node=n2%232", 301)
	if to := moved.Header().Get("Location"); to != "./kv/?node=n2%232" {
		t.Errorf("the redirect leads to %s", to)
	}
	n.others = nil
	get(t, h, "/?node=n2", 200)
	get(t, h, "/?node=n2%232", 404)
	if len(h.siblings.known) != 0 {
		t.Error("the handler holds on to a node that has gone")
	}
}
