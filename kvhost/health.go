package kvhost

import (
	"net/http"

	"github.com/hessonite/kv/kvhttp"
)

// Health returns the handler of the probes livez and readyz, as kvhttp.Health does for a node.
// readyz answers 200 only while Ready would return nil, so a rolling update can go by it.
func (h *Host) Health() http.Handler { return kvhttp.Health(h.node, kvhttp.Require(h.unready)) }
