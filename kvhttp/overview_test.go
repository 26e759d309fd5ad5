package kvhttp

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"

	kv "github.com/hessonite/kv"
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
		var r ClusterReport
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

func TestOverviewLinks(t *testing.T) {
	o := overview{Report: ClusterReport{By: "a", Placement: &PlacementReport{}}}
	for _, c := range []struct{ id, url, want string }{
		{"a", "http://a/s/", "./"},
		{"a#2", "", "./?node=a%232"},
		{"b", "https://b/s/", "https://b/s/"},
		{"b#3", "http://[::1]:80/s/?x=1", "http://[::1]:80/s/?node=b%233&x=1"},
		{"b#3", "", ""},
		{"b", "javascript:alert(1)", ""},
	} {
		if got := o.link(ClusterNode{ID: c.id, Host: c.id[:1], URL: c.url}); got != c.want {
			t.Errorf("%+v: %q", c, got)
		}
	}
}

func TestOverviewRemembersTheLinkOfASilentNode(t *testing.T) {
	n := &fake{}
	h := newStatus(n)
	for _, b := range []ClusterNode{{Answers: true, URL: "http://b/"}, {}, {}} {
		b.ID, b.Host = "b", "b"
		n.found.Nodes = []ClusterNode{b}
		if !strings.Contains(get(t, h, "/cluster", 200).Body.String(), `href="http://b/"`) {
			t.Errorf("no link to %+v", b)
		}
	}
}

func TestOverviewKeepsTextAsText(t *testing.T) {
	const x = `'"><img src=x><script>1</script>`
	n := &fake{found: ClusterReport{Cluster: x, By: x, Text: x + "\u202e\x1b",
		Problems:  []Problem{{Text: x, Remedy: x, Command: x}},
		Groups:    []ClusterGroup{{ID: x, Name: x, Members: []string{x}}},
		Nodes:     []ClusterNode{{ID: x, Addr: x, Text: x, Error: x}, {URL: "http://b/" + x}},
		Quorum:    &ClusterQuorum{Leader: x, Voters: []ClusterVoter{{ID: x, Addr: x, Error: x}}},
		Work:      []ClusterWork{{Text: x}},
		Events:    []ClusterEvent{{Text: x, Group: x}},
		Placement: &PlacementReport{Hosts: []HostReport{{ID: x, Zone: x, Trouble: x}}},
	}}
	html := get(t, newStatus(n), "/cluster", 200).Body.String()
	if strings.Count(html, "<script") != 1 || strings.Contains(html, "<img") ||
		strings.ContainsAny(html, "\u202e\x1b") || strings.Count(wellFormed(t, html), x) < 20 {
		t.Error(html)
	}
}

func TestOverviewShowsTheWorstFirst(t *testing.T) {
	n := &fake{}
	for i := 1000; i > 0; i-- {
		id := fmt.Sprint("kv-", i)
		n.found.Nodes = append(n.found.Nodes, ClusterNode{ID: id, Host: id, Verdict: VerdictOK})
	}
	n.found.Nodes[1].Verdict = VerdictAct
	for i, want := range []string{"kv-999", "kv-1", "kv-2"} {
		if got := makeOverview(n.found).Nodes.First[i].ID; got != want {
			t.Errorf("row %d is %s, not %s", i, got, want)
		}
	}
	if !strings.Contains(pageWords(t, n, "/cluster"), "500 more are in cluster.json") {
		t.Error("the page is not bounded")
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
