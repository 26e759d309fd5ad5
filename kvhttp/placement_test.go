package kvhttp

import (
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/replica"
)

func TestMovesAreShown(t *testing.T) {
	n := in(replica.Row{State: replica.Primary})
	g := n.v.Groups[n.s.Group]
	g.Move = cluster.Move{To: []cluster.NodeID{g.Primary.Node, "d#2"}, Slots: cluster.Slots(0, 63),
		Reason: "<too large>"}
	n.v.Groups[g.ID], n.v.Placement = g, cluster.Placement{Copies: 2, Paused: true}
	n.v.Hosts = map[string]cluster.HostInfo{n.s.ID: {ID: n.s.ID, Draining: true}}
	for path, words := range map[string][]string{
		"/": {"64 slots", "d#2", "1 of 2 in sync", "&lt;too large&gt;", "paused",
			"draining"},
		"/status.json": {`"copied": 1`, `"draining": true`, `"copies": 1`},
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
