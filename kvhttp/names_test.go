//go:build heavy

package kvhttp

import (
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/kvhttp/internal/diagnose"
	"github.com/hessonite/kv/kvhttp/report"
	"github.com/hessonite/kv/replica"
)

// Names stay names: one that is written from right to left leaves the order of other words alone,
// and one with control characters is shown with escapes.
func TestNamesStandApart(t *testing.T) {
	for id, want := range map[string]struct{ page, text string }{
		"n1":           {"<bdi>n1</bdi>", "its primary, n1."},
		"שרת-1":        {"<bdi>שרת-1</bdi>", "its primary, \u2068שרת-1\u2069."},
		"n1\nn2 is ok": {`<bdi>&#34;n1\nn2 is ok&#34;</bdi>`, `its primary, "n1\nn2 is ok".`},
		"n1\u202egpj":  {`<bdi>&#34;n1\u202egpj&#34;</bdi>`, `its primary, "n1\u202egpj".`},
	} {
		f := in(replica.Row{State: replica.Following})
		f.s.Primary = id
		g := f.v.Groups[testGroup]
		g.Primary.Node, g.Members[0].Node = cluster.NodeID(id), cluster.NodeID(id)
		slices.SortFunc(g.Members, func(a,
			b cluster.Member) int {
			return strings.Compare(string(a.Node), string(b.Node))
		})
		f.v.Groups[testGroup] = g
		f.found.Nodes = []report.ClusterNode{{ID: id}}
		f.found.Groups = []report.ClusterGroup{{Members: []string{id}}}
		body := get(t, newStatus(f), "/", http.StatusOK).Body.String()
		if n := strings.Count(body, want.page); n < 2 ||
			strings.Count(body, ">"+id+"<") != strings.Count(body, "<bdi>"+id+"</bdi>") {
			t.Errorf("%q: the page shows %q %d times", id, want.page, n)
		}
		if got := diagnose.Summarize(f.picture()).Text; !strings.HasSuffix(got, want.text) {
			t.Errorf("%q: %q, want %q at its end", id, got, want.text)
		}
		if _, why := answers(f.picture()); !strings.HasSuffix(why,
			strings.TrimSuffix(strings.TrimPrefix(want.text, "its"), ".")) {
			t.Errorf("%q: %q", id, why)
		}
	}
}
