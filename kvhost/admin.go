package kvhost

import (
	"context"
	"maps"
	"net/http"
	"slices"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/kvbalance"
	"github.com/hessonite/kv/internal/private"
	"github.com/hessonite/kv/kvhttp"
)

// Admin returns the handler that kvctl talks to, as kvhttp.Admin does for a node. It takes orders
// for all nodes of the host, and those about placement, such as plan and drain.
//
// If the options have no Token, no ReadToken and no ClientCertificate, the handler admits a kvctl
// that has one of the host's secrets (Options.Secret), and nobody else.
func (h *Host) Admin(o kvhttp.AdminOptions) http.Handler {
	*private.Of(&o) = h.cfg.secretList
	return h.asHost(kvhttp.Admin(h.node, o))
}

// asHost lets a handler of kvhttp.Admin take the orders for the whole host.
func (h *Host) asHost(handler http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		handler.ServeHTTP(w, r.WithContext(admin.WithHost(r.Context(), administered{h})))
	})
}

// administered implements admin.Host.
type administered struct{ *Host }

func (h administered) CheckCopies(copies int) error { return h.cfg.checkCopies(copies) }

func (h administered) Plan(ctx context.Context, v cluster.View) (p admin.Plan) {
	if open := h.openChange(); open != "" {
		p.Steps = append(p.Steps, open)
	}
	for _, step := range h.planAfresh(ctx, v) {
		p.Steps = append(p.Steps, describeStep(v, step))
	}
	if len(p.Steps) == 0 {
		hosts, sizes := h.lastHeard(v)
		p.Idle = kvbalance.Explain(v, hosts, sizes)
	}
	for _, id := range slices.Sorted(maps.Keys(v.Hosts)) {
		s := h.hostStatus(v, id)
		p.Loads = append(p.Loads, admin.Load{
			HostInfo: s.HostInfo, Answers: s.SilentSince.IsZero(),
			Leads: s.Leads, Holds: s.Holds, Room: s.Room,
		})
	}
	return p
}
