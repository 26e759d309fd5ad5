//go:build heavy

package kvhttp

import (
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/survey"
	"github.com/hessonite/kv/kvhttp/internal/diagnose"
	"github.com/hessonite/kv/replica"
)

func TestMovesAreShown(t *testing.T) {
	n := in(replica.Row{State: replica.Primary})
	g := n.v.Groups[n.s.Group]
	g.Move = cluster.Move{To: []cluster.NodeID{g.Primary.Node, "d#2"}, Slots: cluster.Slots(0, 63),
		Reason: "<too large>"}
	n.v.Groups[g.ID], n.v.Placement = g, cluster.Placement{Copies: 2, Paused: true}
	n.v.Hosts = map[string]cluster.HostInfo{n.s.ID: {ID: n.s.ID, Draining: true}}
	n.found = diagnose.ClusterReport(survey.Result{View: n.v})
	for path, words := range map[string][]string{
		"/":        {"Work in progress", "&lt;too large&gt;", "Moves are paused", "n2 drains"},
		"/cluster": {"&lt;too large&gt;", "Moves are paused", "draining"},
		"/status.json": {`"slots": 64`, `"d#2"`, `"copied": 1`,
			`"draining": true`, `"copies": 1`},
	} {
		w := httptest.NewRecorder()
		newStatus(n).ServeHTTP(w, httptest.NewRequest("GET", path, nil))
		for _, word := range words {
			if !strings.Contains(w.Body.String(), word) {
				t.Errorf("%s lacks %q", path, word)
			}
		}
	}
}
