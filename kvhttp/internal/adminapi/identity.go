package adminapi

import (
	"net/http"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/hook"
)

func (a *Handler) serveIdentity(w http.ResponseWriter, r *http.Request) (err error) {
	var id admin.Identity
	if id.Cluster, err = a.clusterName(r); err != nil {
		return err
	}
	if c, ok := a.node.Coordinator().(interface{ Generation() cluster.ID }); ok {
		id.Generation = c.Generation()
	}
	respond(w, r, http.StatusOK, id)
	return nil
}

// clusterName avoids a survey where it can. That is slow while a node hangs, and kvctl waits only
// a second.
func (a *Handler) clusterName(r *http.Request) (string, error) {
	if h := admin.HostOf(r.Context()); h != nil {
		return h.ClusterName(), nil
	}
	if name := a.name.Load(); name != nil {
		return *name, nil
	}
	found, err := hook.NodeOf(a.node).Survey(r.Context())
	if err == nil {
		a.name.Store(new(found.Cluster))
	}
	return found.Cluster, err
}
