package kvhost

import (
	"net/http"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/kvhttp"
	"github.com/hessonite/kv/replica"
)

// Health returns the handler of the probes livez and readyz, as kvhttp.Health does for a node.
// readyz answers 200 only while Ready would return nil, so a rolling update can go by it.
// livez fails if the storage of any node has failed.
func (h *Host) Health() http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		kvhttp.Health(h.telling(), kvhttp.Require(h.unready)).ServeHTTP(w, r)
	})
}

// telling returns the node whose state says most about the host: one that has failed, or else the
// first. While a copy moves into the first, one that holds a copy speaks for the host.
func (h *Host) telling() *kv.Node {
	best, joins := h.node, h.node.Status().State == replica.Joining
	for _, n := range h.Nodes() {
		switch s := n.Status(); {
		case s.State == replica.Failed:
			return n
		case joins && (s.CanRead || s.State == replica.Following):
			best = n
		}
	}
	return best
}
